using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mixes whose disks lose writes that they have confirmed.</summary>
internal static class AmnesiaScenarios
{
    /// <summary>With stores in memory, on copies; the mixes of codes and tiers draw it too.</summary>
    public static Scenario Amnesia { get; } =
        new()
        {
            Name = "amnesia",
            Monitors = 1,
            PgCount = 2,
            Objects = 4,
            Volumes = 1,
            Operators = 0,
            LockShare = 0,
            MonitorChangeShare = 0,
            OldDisksShare = 0.5,
            ThinkTime = TimeSpan.FromMilliseconds(100),
            Duration = TimeSpan.FromSeconds(12),
            FaultInterval = TimeSpan.FromSeconds(1.5),
            FaultLength = 0.3,
            Faults = NamedScenarios.Mix(
                (FaultKind.LostWrites, 6),
                (FaultKind.OlderDisk, 3),
                (FaultKind.CrashOsd, 1),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.CrashLeader, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.5)
            ),
        };

    /// <summary>The same on the code that has the least to spare.</summary>
    public static Scenario ShardAmnesia { get; } = WithCode(Amnesia, 2, 1) with { Name = "shard-amnesia" };

    /// <summary>With the production store on simulated devices.</summary>
    public static Scenario Devices { get; } =
        Amnesia with
        {
            Name = "devices",
            RealStores = true,
            OldDisksShare = 0,
            MaxOsds = 4,
            DisksVary = false,
            Faults = NamedScenarios.Mix(
                (FaultKind.LostWrites, 4),
                (FaultKind.MisdirectedWrite, 3),
                (FaultKind.OlderDisk, 2),
                (FaultKind.HungDisk, 1),
                (FaultKind.CrawlingDisk, 0.5),
                (FaultKind.SlowDisk, 1),
                (FaultKind.PowerLoss, 1),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.PoolSplit, 0.5)
            ),
        };

    /// <summary>The same on an erasure code.</summary>
    public static Scenario ShardDevices { get; } = WithCode(Devices, 2, 2) with { Name = "shard-devices" };

    /// <summary>Production stores that commit large writes before their slow disks have them, and lose power.</summary>
    public static Scenario Staging { get; } =
        Devices with
        {
            Name = "staging",
            Staging = true,
            Faults = NamedScenarios.Mix(
                (FaultKind.PowerLoss, 3),
                (FaultKind.CrashAtEffect, 3),
                (FaultKind.SlowDisk, 2),
                (FaultKind.HungDisk, 0.5),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.5)
            ),
        };

    private static Scenario WithCode(Scenario scenario, int data, int parity) =>
        ErasureScenarios.WithCode(scenario, new(data, parity, Cluster.StripeLayout.BlockBytes));
}
