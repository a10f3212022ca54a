using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// How fast this OSD may give large writes to disks that commit them before they have written them
/// (<see cref="IStagingStore"/>). The commit no longer slows the writer down, so each member tells its backlog with
/// its answers, and the rate falls as the backlog rises. The backlog comes to rest where the rates of all primaries
/// add up to what the disk does.
/// </summary>
internal sealed class BacklogPace(OsdState state)
{
    // From the least backlog to the greatest, the rate halves nine times: to 2 MiB/s.
    private const double FastestBytesPerSecond = 1 << 30;
    private const double Halvings = 9;

    // A member tells nothing while it gets no writes, and one that is down must not hold any up.
    private static readonly TimeSpan s_valid = TimeSpan.FromSeconds(1);

    // Writes that wait are looked at every 10 ms, so the rate may catch up for that.
    private static readonly TimeSpan s_slack = TimeSpan.FromMilliseconds(20);

    private readonly IStagingStore? _store = state.Store as IStagingStore;
    private readonly Dictionary<OsdId, (byte Backlog, TimeSpan Until, TimeSpan NextAt)> _members = [];

    /// <summary>The backlog of this OSD's disk.</summary>
    public byte Own => _store?.Backlog ?? 0;

    /// <summary>For how long so many bytes use a disk with a backlog.</summary>
    public static TimeSpan TimeFor(long bytes, byte backlog) =>
        TimeSpan.FromSeconds(bytes * Math.Pow(2, Halvings * backlog / byte.MaxValue) / FastestBytesPerSecond);

    /// <summary>A member has told its backlog.</summary>
    public void Note(OsdId osd, byte backlog)
    {
        if (backlog > 0)
        {
            ref var member = ref CollectionsMarshal.GetValueRefOrAddDefault(_members, osd, out _);
            (member.Backlog, member.Until) = (backlog, state.Now + s_valid);
        }
        else if (_members.Count > 0)
        {
            _members.Remove(osd);
        }
    }

    /// <summary>Counts a large write against the members of its PG, unless one of them has to catch up first.</summary>
    /// <returns>False if the write has to wait.</returns>
    public bool TryTake(ClientOperation write)
    {
        Note(state.Id, Own);
        if (_members.Count == 0 || state.Map?.FindPool(write.Pool) is not { PgCount: > 0 } pool)
        {
            return true;
        }

        var mapping = state.Map.Locate(ClusterMap.GroupOf(pool, write.Object.Hash));
        if (MustWait(mapping.Acting) || MustWait(mapping.Up))
        {
            return false;
        }

        foreach (OsdId osd in mapping.Acting)
        {
            Charge(osd, write.Data.Length);
        }

        foreach (OsdId osd in mapping.Up)
        {
            Charge(osd, Array.IndexOf(mapping.Acting, osd) < 0 ? write.Data.Length : 0);
        }

        return true;
    }

    private bool MustWait(OsdId[] osds)
    {
        foreach (OsdId osd in osds)
        {
            if (_members.TryGetValue(osd, out var member) && state.Now >= member.Until)
            {
                _members.Remove(osd);
            }
            else if (state.Now < member.NextAt)
            {
                return true;
            }
        }

        return false;
    }

    private void Charge(OsdId osd, int bytes)
    {
        if (_members.TryGetValue(osd, out var member))
        {
            TimeSpan from = member.NextAt > state.Now - s_slack ? member.NextAt : state.Now - s_slack;
            _members[osd] = member with { NextAt = from + TimeFor(bytes, member.Backlog) };
        }
    }
}
