using Storage.Cluster;
using Storage.Monitor.Sites;
using Storage.Monitor.Status;

namespace Storage.Monitor.Pools;

/// <summary>The health check for erasure-coded pools that were made on too few hosts, in a cluster that has enough by
/// now. The monitors do not change a pool's rule by themselves, because that moves most of its data.</summary>
internal static class ShardSpreadHealth
{
    public static void Judge(List<HealthFinding> findings, ClusterMap map)
    {
        PoolInfo[] crowded = [.. map.Pools.Where(pool => CouldSurviveMore(map, pool))];
        HealthReport.Add(
            findings,
            "POOL_FAILURE_DOMAIN",
            HealthLevel.Warn,
            $"{HealthReport.Plural(crowded.Length, "pool")} would not survive the loss of a host, but could",
            [.. crowded.Select(pool => $"pool '{pool.Name}' ({pool.Redundancy}) has too many shards on one host")],
            "run 'storage pool set POOL failure_domain host'; the shards then move while the pool serves"
        );
    }

    private static bool CouldSurviveMore(ClusterMap map, PoolInfo pool) =>
        pool.Layout is { } layout
        && RuleShape.Of(map.Crush, pool.RuleId) is { DomainType: 0 }
        && StretchLayout.RootOf(map.Crush, pool) is (Core.CrushPlan.Root, var deviceClass)
        && PoolRules.FewestPerDomain(map.Crush, map.Osds, pool, "host", deviceClass) is not null
        && Enumerable
            .Range(0, pool.PgCount)
            .Select(seed => map.Locate(new PgId(pool.Id, (uint)seed)).Up)
            .SelectMany(up => up.CountBy(osd => map.Crush.GetFailureDomain(osd.Value, "host") ?? osd.ToString()))
            .Any(host => host.Value > layout.ParityShards);
}
