using Storage.Cluster;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Checking;

/// <summary>
/// Follows the maps by itself, and compares what each copy of a PG says of its past with what the maps say: an interval
/// that may have accepted writes and is forgotten does harm only where all its members but one are gone. And who goes
/// active has asked those whom that past names.
/// </summary>
internal sealed class PastWatch(SimulatedCluster cluster)
{
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(60);

    private readonly Dictionary<PgId, Timeline> _timelines = [];
    private readonly Dictionary<(OsdId, PgId), (int, Epoch, Epoch, Epoch, int)> _compared = [];
    private readonly Dictionary<(OsdId, PgId), (int, Epoch, GroupPhase)> _asked = [];
    private ClusterMap? _map;
    private TimeSpan _at;

    /// <summary>Looks at all copies that changed.</summary>
    /// <exception cref="SimulationFailedException">One has forgotten an interval, or went on without those who were in
    /// one.</exception>
    public void Check()
    {
        if (cluster.Pool == 0 || cluster.Loop.Now < _at)
        {
            return;
        }

        _at = cluster.Loop.Now + s_period;
        FollowMaps();
        foreach (PgId id in cluster.Groups.In(_map))
        {
            foreach (OsdNode osd in cluster.Osds)
            {
                if (osd.FindGroup(id) is not { } group)
                {
                    continue;
                }

                HistoryView history = group.History;
                var state = (osd.Starts, group.Interval, history.LastEpochClean, history.KnownFrom, history.Past.Count);
                if (!_compared.TryGetValue((osd.Id, id), out var compared) || compared != state)
                {
                    _compared[(osd.Id, id)] = state;
                    Compare(id, osd, group);
                }

                if (group.Phase == GroupPhase.Down)
                {
                    CheckBlocked(id, osd, group);
                }

                if (
                    group.Phase > GroupPhase.Incomplete
                    && (
                        !_asked.TryGetValue((osd.Id, id), out var asked)
                        || asked != (osd.Starts, group.Interval, group.Phase)
                    )
                )
                {
                    _asked[(osd.Id, id)] = (osd.Starts, group.Interval, group.Phase);
                    CheckAsked(id, osd, group);
                }
            }
        }
    }

    /// <summary>Who else was the primary, and may have answered, in an interval that came after one epoch and was over
    /// before another.</summary>
    public PastInterval? FindOtherPrimary(PgId id, OsdId osd, Epoch after, Epoch before) =>
        _timelines.TryGetValue(id, out Timeline? timeline)
            ? timeline.Past.FindLast(past => past.First > after && past.Last < before && past.Primary != osd)
            : null;

    private void FollowMaps()
    {
        foreach (OsdNode osd in cluster.Osds)
        {
            while (osd.Map is { } newest && newest.Epoch > (_map?.Epoch ?? Epoch.None))
            {
                ClusterMap? next = _map is null ? newest : osd.MapAt(_map.Epoch.Next);
                if (next is null)
                {
                    break; // another one may have it
                }

                Take(next);
            }
        }
    }

    private void Take(ClusterMap next)
    {
        ClusterMap? before = _map;
        _map = next;
        foreach (PgId id in cluster.Groups.In(next))
        {
            PoolInfo pool = next.FindPool(id.Pool)!;
            PoolInfo? old = before?.FindPool(id.Pool);
            PgMapping mapping = next.Locate(id);
            if (old is null || before is null)
            {
                _timelines[id] = new Timeline(next.Epoch, before is not null, mapping, pool, []);
            }
            else if (id.Seed >= (uint)old.PgCount)
            {
                // Parents come first, and have ended their interval.
                _timelines[id] = new Timeline(
                    next.Epoch,
                    true,
                    mapping,
                    pool,
                    [.. _timelines[new PgId(id.Pool, PgSplit.AncestorOf(id.Seed, old.PgCount))].Past]
                );
            }
            else if (Changes(_timelines[id], id.Seed, before, next, old, pool, mapping))
            {
                Timeline ended = _timelines[id];
                if (
                    ended.IsKnown
                    && ended.Acting.Length > 0
                    && ended.Acting.Length >= (pool.Layout?.DataShards ?? ended.MinSize)
                    && SiteLayout.AreEnough(before, ended.Acting)
                    && before.FindOsd(ended.Acting[0]) is { } primary
                    && primary.UpThru >= ended.First
                )
                {
                    ended.Past.Add(new PastInterval(ended.First, before.Epoch, ended.Acting, primary.UpFrom));
                }

                _timelines[id] = new Timeline(next.Epoch, true, mapping, pool, ended.Past);
            }
        }
    }

    private static bool Changes(
        Timeline timeline,
        uint seed,
        ClusterMap before,
        ClusterMap next,
        PoolInfo old,
        PoolInfo pool,
        PgMapping mapping
    ) =>
        !timeline.Up.AsSpan().SequenceEqual(mapping.Up)
        || !timeline.Acting.AsSpan().SequenceEqual(mapping.Acting)
        || timeline.Size != pool.Size
        || timeline.MinSize != pool.MinSize
        || (
            mapping.Acting.Length >= pool.MinSize
            && SiteLayout.AreEnough(before, mapping.Acting) != SiteLayout.AreEnough(next, mapping.Acting)
        )
        || timeline.Up.Concat(timeline.Acting).Any(osd => before.FindOsd(osd)?.UpFrom != next.FindOsd(osd)?.UpFrom)
        || Enumerable
            .Range(old.PgCount, pool.PgCount - old.PgCount)
            .Any(child => PgSplit.AncestorOf((uint)child, old.PgCount) == seed);

    // A copy may know more than it needs, and cut off what it skipped.
    private void Compare(PgId id, OsdNode osd, GroupView group)
    {
        HistoryView history = group.History;
        if (group.PgCount != _map!.FindPool(id.Pool)!.PgCount || !_timelines.TryGetValue(id, out Timeline? timeline))
        {
            return; // it has a part of the maps only: its interval is another PG's, or is to be split
        }

        foreach (PastInterval past in timeline.Past)
        {
            if (
                past.First >= history.KnownFrom
                && past.Last >= history.LastEpochClean
                && past.Last < group.Interval
                && !history.Past.Any(known =>
                    known.First == past.First
                    && known.Last == past.Last
                    && known.PrimaryUpFrom == past.PrimaryUpFrom
                    && known.Acting.AsSpan().SequenceEqual(past.Acting)
                )
            )
            {
                throw new SimulationFailedException(
                    $"pg {id}: {osd.Name}, in interval {group.Interval}, knows what was from {history.KnownFrom} on "
                        + $"and since it was clean in {history.LastEpochClean}, "
                        + $"and not of {past.First}-{past.Last} with {string.Join(',', past.Acting)} (up from "
                        + $"{past.PrimaryUpFrom}), but of "
                        + $"[{string.Join(' ', history.Past.Select(Describe))}]"
                );
            }
        }
    }

    private static string Describe(PastInterval past) =>
        $"{past.First}-{past.Last}:{string.Join(',', past.Acting)}({past.PrimaryUpFrom})";

    // Whom a PG waits for, and tells operators that it does, is not there, or not with the disk that was.
    private void CheckBlocked(PgId id, OsdNode first, GroupView primary)
    {
        if (primary.BlockedBy.Count == 0)
        {
            throw new SimulationFailedException(
                $"pg {id}: {first.Name} is down in interval {primary.Interval}, and waits for nobody"
            );
        }

        foreach (OsdId member in primary.History.HasGap ? [] : primary.BlockedBy)
        {
            if (!primary.History.Past.Any(past => Array.IndexOf(past.Acting, member) >= 0 && !WasThere(past)))
            {
                throw new SimulationFailedException(
                    $"pg {id}: {first.Name} is down in interval {primary.Interval} and waits for {member}, who is there"
                );
            }

            bool WasThere(PastInterval past)
            {
                (Epoch since, Epoch lostBefore) =
                    member == first.Id ? (first.DiskSince, first.LostBefore)
                    : first.Map!.IsUp(member) && primary.PeerOf(member) is { HasInfo: true } peer
                        ? (peer.DiskSince, peer.LostBefore)
                    : default;

                // Only a loss that the disk is certain of, and that a fault has caused, is a reason to wait for it.
                bool hasLost = lostBefore > past.First && cluster.Osds[member.Value].ForgotAt >= past.First;
                return since != Epoch.None
                    && since <= past.First
                    && !cluster.Coverage.Exempts(Exemption.WaitForForgetfulDisk, hasLost);
            }
        }
    }

    // Of each interval that may have accepted writes everybody who is there has told what he has, and one at least was
    // there with the disk that he has now.
    private static void CheckAsked(PgId id, OsdNode first, GroupView primary)
    {
        ClusterMap map = first.Map!;
        if (primary.History.HasGap || first.MapAt(primary.Interval) is not { } began)
        {
            return;
        }

        foreach (PastInterval past in primary.History.Past)
        {
            bool survived = false,
                missed = false;
            foreach (OsdId member in past.Acting)
            {
                OsdInfo? record = map.FindOsd(member);
                PeerView? peer = primary.PeerOf(member);
                bool stays = record is { IsUp: true } && record.UpFrom <= primary.Interval;
                if (stays && member != first.Id && peer is not { HasInfo: true })
                {
                    throw new SimulationFailedException(
                        $"pg {id}: {first.Name} is {primary.Phase} in interval {primary.Interval}, and has not heard "
                            + $"{member}, who was in {past.First}-{past.Last}"
                    );
                }

                // Who was heard may have gone since.
                Epoch since =
                    member == first.Id ? first.DiskSince
                    : peer is { HasInfo: true } heard ? heard.DiskSince
                    : Epoch.None;
                survived |=
                    (since != Epoch.None && since <= past.First)
                    || (!stays && (began.IsUp(member) || record?.UpFrom >= primary.Interval));
                missed |= record is not null && record.LostAt <= past.Last;
            }

            if (!survived && missed)
            {
                throw new SimulationFailedException(
                    $"pg {id}: {first.Name} is {primary.Phase} in interval {primary.Interval}, and nobody is left of "
                        + $"{past.First}-{past.Last} with {string.Join(',', past.Acting)}"
                );
            }
        }
    }

    private sealed record Timeline(
        Epoch First,
        bool IsKnown,
        OsdId[] Up,
        OsdId[] Acting,
        int Size,
        int MinSize,
        List<PastInterval> Past
    )
    {
        public Timeline(Epoch first, bool isKnown, PgMapping mapping, PoolInfo pool, List<PastInterval> past)
            : this(first, isKnown, mapping.Up, mapping.Acting, pool.Size, pool.MinSize, past) { }
    }
}
