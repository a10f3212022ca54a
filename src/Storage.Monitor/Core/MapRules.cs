using Storage.Cluster;
using Storage.Invariants;

namespace Storage.Monitor.Core;

/// <summary>The rules for one change of the map on which OSDs and clients rely. The leader asserts them before it
/// proposes the change, so a change that breaks one never reaches the log.</summary>
internal static class MapRules
{
    public static void Assert(ClusterMap before, ClusterMapIncrement change)
    {
        Invariant.Holds(change.Epoch == before.Epoch.Next, "a change of the map skips an epoch");
        Invariant.Holds(change.Level >= before.Level, "the format level goes back");
        foreach (OsdInfo osd in change.Osds)
        {
            AssertLife(before.FindOsd(osd.Id), osd, change.Epoch);
        }

        foreach (PoolInfo pool in change.Pools)
        {
            AssertPool(before, pool);
        }

        // Older clients know only the acting set. If the up set alone got another order, the PG would begin a new
        // interval and drop their operations, and they would not send those again.
        foreach (PgId group in change.UpmapPrimaries.Keys)
        {
            Invariant.Holds(change.Level >= FormatLevel.UpmapPrimaries, "older daemons would choose another primary");
            Invariant.Holds(!before.PgTemp.ContainsKey(group), "a PG with pg_temp gets another primary");
        }

        foreach (OsdId[] acting in change.PgTemp.Values)
        {
            Invariant.Holds(acting.Distinct().Count() == acting.Length, "an OSD acts twice for one PG");
        }
    }

    // PGs find their intervals, and which of them may have accepted writes, by these epochs alone.
    private static void AssertLife(OsdInfo? was, OsdInfo osd, Epoch epoch)
    {
        Invariant.Holds(osd.UpThru < epoch, "an OSD has served through an epoch that it cannot have seen");
        Invariant.Holds(osd.LostAt <= epoch, "an OSD is declared lost in a coming epoch");
        if (was is not { IsUp: true })
        {
            Invariant.Holds(!osd.IsUp || osd.UpFrom == epoch, "an OSD comes up without beginning a life");
        }
        else if (osd.IsUp)
        {
            Invariant.Holds(
                (osd.UpFrom, osd.Instance, osd.Uuid) == (was.UpFrom, was.Instance, was.Uuid),
                "another process takes an OSD's place, and no epoch shows it down in between"
            );
            Invariant.Holds(osd.UpThru >= was.UpThru, "the up_thru of a running OSD goes back");
        }
        else if (osd.Uuid == was.Uuid)
        {
            Invariant.Holds(osd.DownAt == epoch, "an OSD goes down without the epoch of that");
            Invariant.Holds(osd.UpThru >= was.UpThru, "an OSD that goes down loses its up_thru");
        }
    }

    private static void AssertPool(ClusterMap before, PoolInfo pool)
    {
        if (before.FindPool(pool.Id) is not { } was)
        {
            Invariant.Holds(pool.Id > before.LastPoolId, "a new pool gets the id of a removed one");
            return;
        }

        // A pool whose own tier was drained stays without PGs.
        Invariant.Holds(pool.PgCount >= was.PgCount || pool.PgCount == 0, "PGs are merged");
        Invariant.Holds(pool.SnapshotSequence >= was.SnapshotSequence, "a snapshot's id would be given out again");
    }
}
