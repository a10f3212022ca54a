using Storage.Cluster;
using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mixes in which two block gateways serve one volume to guests.</summary>
internal static class GatewayScenarios
{
    /// <summary>Most faults hit the gateways.</summary>
    public static Scenario Gateways { get; } =
        new()
        {
            Name = "gateways",
            BlockGateways = 2,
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
            Duration = TimeSpan.FromSeconds(6),
            ThinkTime = TimeSpan.FromMilliseconds(120),
            FaultInterval = TimeSpan.FromSeconds(1.2),
            FaultLength = 0.3,
            Faults = NamedScenarios.Mix(
                (FaultKind.CrashClient, 6),
                (FaultKind.Pause, 3),
                (FaultKind.Partition, 3),
                (FaultKind.BreakConnections, 1),
                (FaultKind.SlowLink, 2),
                (FaultKind.CrashOsd, 1)
            ),
        };

    /// <summary>Most faults hit the OSDs of a 2+2 pool, which serves only reads while two of them are down.</summary>
    public static Scenario ReadOnly { get; } =
        ErasureScenarios.WithCode(Gateways, new StripeLayout(2, 2, StripeLayout.BlockBytes)) with
        {
            Name = "read-only",
            HeartbeatGrace = TimeSpan.FromSeconds(2),
            LeaseLength = TimeSpan.FromSeconds(1),
            FaultInterval = TimeSpan.FromSeconds(0.8),
            FaultLength = 0.6,
            Faults = NamedScenarios.Mix(
                (FaultKind.CrashOsd, 8),
                (FaultKind.CrashClient, 3),
                (FaultKind.Pause, 2),
                (FaultKind.Partition, 1)
            ),
        };
}
