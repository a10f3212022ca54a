using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Tiers;

/// <summary>The health checks of pools with tiers, and of pools whose redundancy is being changed.</summary>
internal static class TierHealth
{
    public static void Judge(
        List<HealthFinding> findings,
        ClusterMap map,
        ClusterStatistics statistics,
        PgView[] views,
        MonitorPolicy policy
    )
    {
        PoolInfo[] paused = [.. map.Pools.Where(pool => pool is { TierOf: 0, Tiering.IsPaused: true })];
        HealthReport.Add(
            findings,
            HealthCodes.TierMovesPaused,
            $"{HealthReport.Plural(paused.Length, "pool")} with paused moves between tiers",
            [.. paused.Select(pool => $"pool '{pool.Name}' moves no objects, so it ends no drain or conversion")],
            "run 'storage pool tier resume POOL'"
        );
        if (!map.Pools.Any(DrainSpace.IsDraining))
        {
            return;
        }

        var space = new DrainSpace(map, statistics, PoolUsage.Of(views), policy);
        string[] stuck =
        [
            .. from store in map.Pools.Where(DrainSpace.IsDraining)
            let shortage = space.FindShortage(store)
            where shortage is not null
            select $"pool '{map.OwnerOf(store).Name}' {TierTexts.DescribeDrain(map, store)}: {shortage}",
        ];
        HealthReport.Add(
            findings,
            HealthCodes.TierDrainNoRoom,
            $"{HealthReport.Plural(stuck.Length, "drain")} of tiers or conversions cannot finish for lack of room",
            stuck,
            "add OSDs or delete data; or run 'storage pool tier cancel POOL TIER', or set the old redundancy again"
        );
        string[][] stalled =
        [
            .. map
                .Pools.Where(store => DrainSpace.IsDraining(store) && !store.Tiering!.IsPaused)
                .Select(store =>
                    DrainStalls.Describe(map, statistics, store, space.FindShortage(store) is not null).ToArray()
                )
                .Where(lines => lines.Length > 0),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.TierDrainStalled,
            $"{HealthReport.Plural(stalled.Length, "drain")} of tiers or conversions without progress",
            [.. stalled.SelectMany(lines => lines)],
            "do what each line says, and the OSDs try again within about 20 minutes; or run 'storage pool tier cancel "
                + "POOL TIER', or set the old redundancy again"
        );
    }

    /// <summary>Whether writes that meet a full OSD in a tier go on elsewhere: in a slower tier, or for a tier that
    /// drains in any other, that has no full OSD.</summary>
    public static bool HasWayOut(PoolInfo store, PgView[] views, OsdId[] full) =>
        store.Tiering is { } tiering
        && tiering
            .Tiers.Skip(tiering.IsOpen(store.Id) ? tiering.IndexOf(store.Id) + 1 : 0)
            .Any(tier =>
                !tier.IsDraining
                && !views.Any(view => view.Group.Pool == tier.Pool && view.Mapping.Acting.Any(full.Contains))
            );
}
