using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mixes with S3 gateways.</summary>
internal static class S3Scenarios
{
    /// <summary>Clients of two gateways share a few keys.</summary>
    public static Scenario Shared { get; } =
        new()
        {
            Name = "s3",
            S3Gateways = 2,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            Clients = 1,
            Volumes = 0,
            Objects = 2,
            Duration = TimeSpan.FromSeconds(20),
            FaultInterval = TimeSpan.FromSeconds(2),
            Faults = NamedScenarios.Mix(
                (FaultKind.ClockStep, 5),
                (FaultKind.ClockLeap, 1.5),
                (FaultKind.CrashClient, 5),
                (FaultKind.Pause, 3),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.Partition, 2),
                (FaultKind.BreakConnections, 2),
                (FaultKind.SlowNetwork, 2),
                (FaultKind.PoolSplit, 1)
            ),
        };

    /// <summary>Clients of three gateways write ascending keys.</summary>
    public static Scenario Ascending { get; } =
        Shared with
        {
            Name = "s3-ascending",
            S3Gateways = 3,
            S3KeysAscend = true,
        };
}
