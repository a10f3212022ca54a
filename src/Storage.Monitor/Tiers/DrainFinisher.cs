using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Tiers;

/// <summary>
/// Removes tiers that are drained, and hands a drained directory over. That deletes PGs, so it takes a proof from each
/// of them: its present primary has gone through all its objects by a map in which the tier drains already, and has
/// found none. No object enters a PG whose primary has such a map. Soft state: a new leader collects the proofs again.
/// </summary>
/// <param name="leader">Has the map and the reports.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class DrainFinisher(MapLeader leader, string name)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(0.5);

    private Dictionary<(long Pool, Epoch Changed), TimeSpan> _firstSeenEmpty = [];
    private TimeSpan _nextAt;

    /// <summary>Forgets everything.</summary>
    public void Clear() => _firstSeenEmpty.Clear();

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _nextAt)
        {
            return;
        }

        _nextAt = now + s_interval;
        Dictionary<(long, Epoch), TimeSpan> before = _firstSeenEmpty;
        _firstSeenEmpty = [];
        foreach (PoolInfo store in map.Pools.Where(store => DrainSpace.IsDraining(store) && !store.Tiering!.IsPaused))
        {
            (long, Epoch) drain = (store.Id, store.Tiering!.Changed);
            if (!IsDrained(map, store, now))
            {
                continue; // the grace begins anew, because a PG that does not serve answers no repeated request
            }

            TimeSpan since = _firstSeenEmpty[drain] = before.GetValueOrDefault(drain, now);
            if (now - since >= TierTime.GraceIn(map))
            {
                leader.Request(new MapChange((draft, _) => Remove(draft, store)), ("drained", drain));
            }
        }
    }

    private bool IsDrained(ClusterMap map, PoolInfo store, TimeSpan now)
    {
        PoolTiering tiering = store.Tiering!;
        for (uint seed = 0; seed < (uint)store.PgCount; seed++)
        {
            // The PG's own count of its objects is a second witness beside the sweep.
            PgView view = leader.Statistics.View(map, new PgId(store.Id, seed), now, leader.Policy.StaleAfter);
            if (
                !view.Is("active")
                || view.Is("stale")
                || view.ReportEpoch < tiering.Changed
                || view.Report is not { Objects: 0, UnfoundObjects: 0 } report
                || !report.Acting.SequenceEqual(view.Mapping.Acting)
                || leader.Statistics.SweepOf(map, view.Group) is not { } sweep
                || sweep.Began < tiering.Changed
                || sweep is not { Objects: 0, Unsettled: 0 }
                || (store.Id != tiering.Directory && sweep.Records > 0)
            )
            {
                return false;
            }
        }

        return true;
    }

    // The request may wait behind others. An operator may have cancelled the drain meanwhile, and the proofs are then
    // void even if the tier drains again.
    private Verdict Remove(MapDraft draft, PoolInfo store)
    {
        if (
            draft.FindPool(store.OwnerId) is not { Tiering: { } tiering } owner
            || !tiering.Equals(store.Tiering)
            || draft.FindPool(store.Id)?.PgCount != store.PgCount
        )
        {
            return Verdict.NoChange;
        }

        TierEdits.Remove(draft, owner, store.Id);
        draft.Log(
            EventLevel.Info,
            name,
            RedundancyChange.Find(draft.Base, store) is var (_, to)
                ? $"pool '{owner.Name}' is converted to {to.Redundancy}"
                : $"pool '{owner.Name}': tier {tiering.NameOf(store.Id)} is empty, and is removed"
        );
        return Verdict.Drafted;
    }
}
