using Storage.Cluster;

namespace Storage.Client;

/// <summary>What a client has learnt about an erasure-coded PG while the PG had the same members. A member checks for
/// itself that it holds the bytes of a read, so a hint that is out of date only costs time.</summary>
/// <param name="layout">The pool's.</param>
/// <param name="members">The acting set.</param>
internal sealed class ShardHint(StripeLayout layout, OsdId[] members)
{
    // Most refusals are about a write under way, and say nothing against the hint.
    private static readonly TimeSpan s_askAgainAfter = TimeSpan.FromSeconds(1);

    private OsdId[] _holders = [];
    private TimeSpan _learntAt;

    public StripeLayout Layout => layout;

    /// <summary>Whether the next read at the primary is to ask who holds the shards.</summary>
    public bool IsWanted { get; private set; } = true;

    /// <summary>The newest write to the PG that was acknowledged to this client. Members hear only later that a write
    /// is committed, so a direct read tells them.</summary>
    public PgVersion Committed { get; private set; }

    public bool IsFor(OsdId[] acting) => acting.AsSpan().SequenceEqual(members);

    /// <summary>The member that holds a data shard, or <see cref="OsdId.None"/>.</summary>
    public OsdId HolderOf(int shard) => shard < _holders.Length ? _holders[shard] : OsdId.None;

    /// <summary>Takes the primary's answer. The primary may have a newer map, with other members.</summary>
    public void Learn(OsdId[] holders, TimeSpan now)
    {
        _holders = Array.ConvertAll(holders, osd => Array.IndexOf(members, osd) >= 0 ? osd : OsdId.None);
        (_learntAt, IsWanted) = (now, false);
    }

    /// <summary>A member has refused a read. It may hold another shard by now, for example on a new disk.</summary>
    public void OnRefused(TimeSpan now) => IsWanted |= now - _learntAt >= s_askAgainAfter;

    public void OnAcknowledged(PgVersion write) => Committed = write > Committed ? write : Committed;
}
