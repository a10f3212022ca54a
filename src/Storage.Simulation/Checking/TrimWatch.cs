using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>A PG that takes writes frees what removed snapshots hold, whether it is clean or not. It must not stay idle
/// for seconds beside such an object, if no member misses that.</summary>
internal sealed class TrimWatch(SimulatedCluster cluster)
{
    private const int MostIdleSamples = 10;
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(0.5);

    private Dictionary<(PgId Group, Epoch Interval, ObjectId Id, ulong Snapshot), int> _idle = [];
    private TimeSpan _nextAt;

    /// <summary>Looks at all primaries.</summary>
    /// <exception cref="SimulationFailedException">One keeps a removed snapshot.</exception>
    public void Check()
    {
        if (cluster.Loop.Now < _nextAt)
        {
            return;
        }

        _nextAt = cluster.Loop.Now + s_interval;
        var before = _idle;
        _idle = [];
        foreach ((OsdNode osd, GroupView group, SnapshotIntervals removed) in ListIdlePrimaries())
        {
            var heads = new List<ObjectId>();
            group.ListHeads(heads);
            foreach (ObjectId id in heads.Where(id => !IsMissed(group, id)))
            {
                StoredStay? stay = StoredGroups.StayOf(osd.Store!, new CollectionId(group.Id), id);
                foreach (ulong snapshot in stay?.Snapshots.Where(removed.Contains) ?? [])
                {
                    var kept = (group.Id, group.Interval, id, snapshot);
                    if ((_idle[kept] = before.GetValueOrDefault(kept) + 1) > MostIdleSamples)
                    {
                        throw new SimulationFailedException(
                            $"pg {group.Id} is {group.StateWords} and does not free removed snapshot {snapshot} of {id}"
                        );
                    }
                }
            }
        }
    }

    private IEnumerable<(OsdNode, GroupView, SnapshotIntervals)> ListIdlePrimaries() =>
        from osd in cluster.Osds
        where osd is { IsPaused: false, SplitsUnderWay: 0, Map: not null }
        from id in cluster.Groups.In(osd.Map!)
        let removed = osd.Map!.FindPool(id.Pool)!.RemovedSnapshots
        let view = removed.IsEmpty ? null : osd.FindGroup(id)
        where
            view is { IsServing: true, IsScrubbing: false }
            && view.Acting.Length >= view.MinSize
            && !view.IsUnderWay(GroupActivity.Trimming, out _)
        select (osd, view, removed);

    private bool IsMissed(GroupView group, ObjectId id) =>
        cluster.Osds.Any(osd => osd.FindGroup(group.Id)?.Missing.Keys.Any(missed => missed.Name == id.Name) == true);
}
