using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Monitor.Tiers;

namespace Storage.Monitor.Balancing;

/// <summary>The health check that tells an upgraded cluster what <see cref="KnownSettings.SpreadLoad"/> would gain. It
/// ends when an operator has set that, whether on or off.</summary>
internal static class LoadHealth
{
    // A smaller gain is not worth a warning, and neither is a pool that holds less.
    private const double LeastGain = 1.2;
    private const long LeastBytes = 1L << 30;

    public static void Judge(
        List<HealthFinding> findings,
        ClusterMap map,
        ClusterStatistics statistics,
        PgView[] views,
        MonitorPolicy policy
    )
    {
        // A new warning would stop a rolling upgrade, so this one waits for the finish.
        if (
            map.Level < FormatLevel.UpmapPrimaries
            || KnownSettings.SpreadLoad.In(map, otherwise: true) == KnownSettings.SpreadLoad.In(map, otherwise: false)
            || PgAutoscaler.Demands(map, statistics, views, policy with { SpreadsLoad = true }) is not { } demands
        )
        {
            return;
        }

        string[] pools =
        [
            .. PgAutoscaler
                .Advise(demands, policy.GroupsPerOsd)
                .Where(advice => advice.Demand.StoredBytes >= LeastBytes)
                .Select(advice => DescribeGain(map, advice))
                .OfType<string>(),
        ];
        string name = KnownSettings.SpreadLoad.Name;
        HealthReport.Add(
            findings,
            HealthCodes.PoolUnevenLoad,
            $"{HealthReport.Plural(pools.Length, "pool")} could be faster if spread evenly over the OSDs",
            pools,
            $"run 'storage config set mon {name} on'{(policy.Balances ? "" : " and 'storage balancer on'")}; the "
                + $"data then moves while the pools serve. To leave it where it is, set {name} to off"
        );
    }

    private static string? DescribeGain(ClusterMap map, PoolAdvice advice)
    {
        PoolInfo pool = map.FindPool(advice.Demand.Pool)!;
        if (PoolLayout.Of(map, pool) is not { } layout)
        {
            return null;
        }

        int groups = pool.Autoscale == PgAutoscale.On && advice.Next > pool.PgCount ? advice.Wanted : pool.PgCount;
        (double now, double then) = (layout.Evenness.Usable, layout.UsableIfEven(groups));
        return then < LeastGain * now
            ? null
            : string.Create(
                CultureInfo.InvariantCulture,
                $"pool '{TierNames.LabelOf(map, pool)}' can use {now:P0} of its OSDs' writes with {pool.PgCount} pgs, "
                    + $"and could use about {then:P0} with {groups} balanced pgs"
            );
    }
}
