using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mix <c>targets</c>. The mixes <c>erasure</c> and <c>tiering</c> do not draw it, since one of its runs
/// costs as much as many of theirs.</summary>
internal static class TargetScenario
{
    public static Scenario Mix { get; } =
        new()
        {
            Name = "targets",
            BlockGateways = 3,
            TargetHosts = 3,
            Monitors = 1,
            MaxOsds = 3,
            PgCount = 2,
            Clients = 0,
            Operators = 0,
            Volumes = 0,
            Objects = 1,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            HeartbeatGrace = TimeSpan.FromSeconds(8),
            LeaseLength = TimeSpan.FromSeconds(4),
            Duration = TimeSpan.FromSeconds(10),
            HealedDuration = TimeSpan.FromSeconds(0.5),
            ThinkTime = TimeSpan.FromMilliseconds(100),
            FaultInterval = TimeSpan.FromSeconds(1.5),
            FaultLength = 0.4,
            Faults = new SortedDictionary<FaultKind, double>
            {
                [FaultKind.CrashClient] = 6,
                [FaultKind.Pause] = 3,
                [FaultKind.Partition] = 3,
                [FaultKind.BreakConnections] = 1,
                [FaultKind.SlowLink] = 2,
                [FaultKind.CrashOsd] = 1,
            },
        };
}
