using Storage.Cluster;

namespace Storage.Monitor.Disks;

/// <summary>Keeps a PG's copies apart through every change of the map. An upmap pair that was right may put two copies
/// on one host once CRUSH chooses other OSDs beside it, and CRUSH may choose two OSDs of one device. The repair goes
/// into the same epoch as the change, so no map ever places data like that.</summary>
internal static class UpmapRepair
{
    /// <summary>Finds the PGs whose pairs have to change.</summary>
    /// <param name="before">The newest map.</param>
    /// <param name="increment">The change that is drafted.</param>
    /// <returns>Their new pairs; empty arrays for none.</returns>
    public static List<(PgId Group, (OsdId From, OsdId To)[] Pairs)> Plan(
        ClusterMap before,
        ClusterMapIncrement increment
    )
    {
        var repairs = new List<(PgId, (OsdId, OsdId)[])>();
        if (!ChangesPlacement(before, increment))
        {
            return repairs;
        }

        bool mayShare = before.Configuration.Keys.Concat(increment.Configuration.Keys).Any(SharedDevice.IsKey);
        if (!mayShare && before.UpmapItems.Count + increment.UpmapItems.Count == 0)
        {
            return repairs;
        }

        ClusterMap next = before.Apply(increment);
        Dictionary<int, SharedDevice> devices = SharedDevice.AllOf(next);
        uint[] weights = next.GetWeights().ToArray();
        foreach (PoolInfo pool in next.Pools)
        {
            var chooser = new CopyChooser(pool, next.Crush, weights, devices);
            for (uint seed = 0; seed < pool.PgCount; seed++)
            {
                var group = new PgId(pool.Id, seed);
                (OsdId From, OsdId To)[]? pairs = next.UpmapItems.GetValueOrDefault(group);
                if (pairs is null && !(chooser.MayShareHost && devices.Count > 0))
                {
                    continue;
                }

                int[] byCrush = chooser.ByCrush(seed),
                    placed = chooser.WithPairs(byCrush, pairs);
                if (pairs is null && !SharedDevice.IsSharedAmong(placed, devices))
                {
                    continue;
                }

                // Of two OSDs that exclude each other, the one that has the data stays.
                OsdId[] holders = before.Contains(group) ? before.Locate(group).Acting : [];
                int[] wanted = [.. placed.OrderBy(osd => !holders.Contains(new OsdId(osd)))];
                (OsdId, OsdId)[] repaired = chooser.Choose(seed, byCrush, wanted);
                if (chooser.WithPairs(byCrush, repaired).Except(placed).Any())
                {
                    repairs.Add((group, repaired));
                }
            }
        }

        return repairs;
    }

    private static bool ChangesPlacement(ClusterMap map, ClusterMapIncrement increment) =>
        increment.Crush is not null
        || increment.UpmapItems.Count > 0
        || increment.Osds.Exists(osd => osd.Weight != (map.FindOsd(osd.Id)?.Weight ?? 0))
        || increment.Configuration.Keys.Any(SharedDevice.IsKey)
        || increment.Pools.Exists(pool => PlacementOf(pool) != PlacementOf(map.FindPool(pool.Id)));

    private static (int?, int?, int?, int?) PlacementOf(PoolInfo? pool) =>
        (pool?.Size, pool?.RuleId, pool?.PgCount, pool?.EffectivePlacedPgCount);
}
