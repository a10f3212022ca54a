using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Faults;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Running;

/// <summary>Adds disks to a cluster under load and faults, while its monitors split the pool and even out copies and
/// primaries by themselves. The late OSDs run from the start, but CRUSH gives them no weight until their time.
/// </summary>
internal sealed class GrowthStage(SimulatedCluster cluster, RunClock clock)
{
    // The pool then gets 8 copies for each OSD, which keeps a run short.
    private const int GroupsPerOsd = 24;

    /// <summary>The mix <c>growth</c>. In half of its runs, clients of an older release meet the new primaries.
    /// </summary>
    public static Scenario Mix { get; } =
        new()
        {
            Name = "growth",
            MinOsds = 6,
            MaxOsds = 7,
            LateOsds = 3,
            Objects = 12,
            UpgradeShare = 0.5,
            MonitorChangeShare = 0,
            Duration = TimeSpan.FromSeconds(40),
            FaultInterval = TimeSpan.FromSeconds(6),
            FaultLength = 0.5,
            Faults = NamedScenarios.Mix(
                (FaultKind.CrashOsd, 4),
                (FaultKind.CrashAtEffect, 3),
                (FaultKind.CrashLeader, 2),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Partition, 1),
                (FaultKind.BreakConnections, 2),
                (FaultKind.Pause, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.Reweight, 2)
            ),
        };

    /// <summary>The monitors' settings at the start. Only a cluster that grows spreads its load, so that the other
    /// mixes have the PGs and primaries that their faults aim at.</summary>
    public static IReadOnlyDictionary<string, string> SettingsOf(Scenario scenario) =>
        MonitorPolicy
            .FoundingSettings.Where(entry =>
                scenario.LateOsds > 0 || entry.Key != $"mon/{KnownSettings.SpreadLoad.Name}"
            )
            .ToDictionary();

    /// <summary>Fits the autoscaler and the balancer to the small disks and the short time of a run that grows.
    /// </summary>
    public static MonitorPolicy Fit(MonitorPolicy policy, Scenario scenario) =>
        scenario.LateOsds == 0
            ? policy
            : policy with
            {
                AutoscaleInterval = TimeSpan.FromSeconds(1),
                BalanceInterval = TimeSpan.FromSeconds(1.5),
                BalanceMoves = 3,
                GroupsPerOsd = GroupsPerOsd,
                SmallestGroupBytes = 1 << 20,
            };

    /// <summary>Takes the late OSDs' weights away, before there is a pool.</summary>
    public static void HoldBack(SimulatedCluster cluster)
    {
        foreach (OsdNode osd in LateOsdsOf(cluster))
        {
            cluster.Command("OsdReweight", WeightOf(osd, 0), ChangeReply.Parser);
        }
    }

    /// <summary>Leaves the pool's PGs to the monitors, and draws the times at which the disks come.</summary>
    public void Start()
    {
        var grow = new PoolSetRequest
        {
            Name = SimulatedCluster.PoolName,
            Key = "pg_autoscale_mode",
            Value = "on",
        };
        Workload.Watch(cluster.CommandAsync("PoolSet", grow, ChangeReply.Parser), clock.OnBroken);
        Random random = cluster.NextRandom();
        foreach (OsdNode osd in LateOsdsOf(cluster))
        {
            cluster.Loop.Schedule(cluster.Scenario.Duration * random.NextDouble() * 0.8, _ => Add(osd), null);
        }
    }

    /// <summary>Waits until the pool has its PGs, and each OSD its share of them and of their primaries.</summary>
    public void AwaitEven(TimeSpan deadline)
    {
        clock.Await(() => cluster.IsClean() && FindFlaw() is null, deadline, "not even", FindFlaw);
        cluster.Coverage.Count("growth.named_primaries", cluster.NewestMap!.UpmapPrimaries.Count);
        cluster.Coverage.Count("growth.upmaps", cluster.NewestMap.UpmapItems.Count);
    }

    private static IEnumerable<OsdNode> LateOsdsOf(SimulatedCluster cluster) =>
        cluster.Osds.TakeLast(cluster.Scenario.LateOsds);

    private static OsdReweightRequest WeightOf(OsdNode osd, double weight) =>
        new()
        {
            Osd = osd.Id.Value,
            Weight = weight,
            CrushWeight = true,
            Confirmed = true,
        };

    private void Add(OsdNode osd)
    {
        cluster.Coverage.Count("growth.disk_added");
        Workload.Watch(cluster.CommandAsync("OsdReweight", WeightOf(osd, 1), ChangeReply.Parser), clock.OnBroken);
    }

    // It counts by itself, since the balancer is no judge of its own work.
    private string? FindFlaw()
    {
        ClusterMap map = cluster.NewestMap!;
        OsdId[][] sets = [.. cluster.Groups.In(map).Select(group => map.Locate(group).Up)];
        int osds = cluster.Osds.Length;
        return sets.Sum(up => up.Length) < osds * (GroupsPerOsd / 3)
            ? $"the pool has {sets.Length} pgs on {osds} OSDs"
            : FindUneven("copies", [.. sets.SelectMany(up => up)])
                ?? FindUneven("primaries", [.. sets.SelectMany(up => up.Take(1))]);

        string? FindUneven(string what, OsdId[] places)
        {
            int[] counts = Array.ConvertAll(cluster.Osds, osd => places.Count(place => place == osd.Id));
            double mean = counts.Average();
            return Array.TrueForAll(counts, count => Math.Abs(count - mean) is var off && (off < 1 || off <= mean / 20))
                ? null
                : $"the OSDs have {string.Join(", ", counts)} {what}";
        }
    }
}
