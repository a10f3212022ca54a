using System.Globalization;
using Storage.Wire;

namespace Storage.Cluster;

/// <summary>
/// Marks a pool that was removed and can still be restored. OSDs keep and heal its PGs as before. For everybody else it
/// does not exist (<see cref="ClusterMap.WithoutTrash"/>), and its name is free.
/// <code>removed i64, clock i64, PG copies i64, count i32, ids of the pools that it reads from, i64 each</code>
/// </summary>
/// <param name="RemovedUnixMilliseconds">When it was removed, for people to read.</param>
/// <param name="ClockMilliseconds">When its time began, by the clock that monitors keep in common.</param>
/// <param name="GroupCopies">The PG copies of the whole cluster at that time. The pool has to make way only for PGs
/// that came later.</param>
public sealed record TrashMark(long RemovedUnixMilliseconds, long ClockMilliseconds, long GroupCopies)
{
    /// <summary>How each <see cref="AliasOf"/> begins. No new pool gets such a name.</summary>
    public const string AliasPrefix = ".removed.";

    /// <summary>The ids of the pools from which its clones and moved volumes read. Those pools may be gone.</summary>
    public IReadOnlyList<long> ReadsFrom { get; init; } = [];

    /// <summary>What capabilities and clients of older releases call a removed pool in place of its name.</summary>
    /// <param name="pool">The pool's id.</param>
    public static string AliasOf(long pool) => AliasPrefix + pool.ToString(CultureInfo.InvariantCulture);

    /// <inheritdoc/>
    public bool Equals(TrashMark? other) =>
        other is not null
        && RemovedUnixMilliseconds == other.RemovedUnixMilliseconds
        && ClockMilliseconds == other.ClockMilliseconds
        && GroupCopies == other.GroupCopies
        && ReadsFrom.SequenceEqual(other.ReadsFrom);

    /// <inheritdoc/>
    public override int GetHashCode() => ClockMilliseconds.GetHashCode();

    internal static TrashMark Decode(ref WireReader reader)
    {
        var mark = new TrashMark(reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt64());
        long[] pools = new long[reader.ReadCount(sizeof(long))];
        for (int i = 0; i < pools.Length; i++)
        {
            pools[i] = reader.ReadInt64();
        }

        return mark with
        {
            ReadsFrom = pools,
        };
    }

    internal void Encode(WireWriter writer)
    {
        writer.WriteInt64(RemovedUnixMilliseconds);
        writer.WriteInt64(ClockMilliseconds);
        writer.WriteInt64(GroupCopies);
        writer.WriteInt32(ReadsFrom.Count);
        foreach (long pool in ReadsFrom)
        {
            writer.WriteInt64(pool);
        }
    }
}
