using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mix <c>links</c>. Most seeds have one long fault of a link or of monitors, and the others have many
/// short ones between crashes. Its times cannot be shortened, so other mixes do not draw it.</summary>
internal static class LinkScenario
{
    public static Scenario Mix { get; } =
        new()
        {
            Name = "links",
            MaxOsds = 5,
            Volumes = 0,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            Varies = false,
            HeartbeatGrace = TimeSpan.FromSeconds(4),
            LeaseLength = TimeSpan.FromSeconds(3),
            ThinkTime = TimeSpan.FromSeconds(1),
            Duration = LinkAndMonitorFaults.Checked + TimeSpan.FromSeconds(10),
            FaultInterval = TimeSpan.FromSeconds(5),
            FaultLength = 2,
            Faults = NamedScenarios.Mix(
                (FaultKind.BadLink, 2),
                (FaultKind.SickMonitorDisk, 4),
                (FaultKind.CrashLeader, 2),
                (FaultKind.CrashOsd, 1),
                (FaultKind.Pause, 2)
            ),
            DrawPlan = Draw,
        };

    private static FaultPlan Draw(Random random)
    {
        int[] targets = [.. Enumerable.Range(0, 4).Select(_ => random.Next(1 << 20))];
        return random.Next(8) switch
        {
            0 => FaultPlan.Draw(Mix, random),
            1 => new FaultPlan([Long(FaultKind.SickMonitorDisk), Long(FaultKind.CrashOsd)]), // the map has to change
            2 or 3 => new FaultPlan([Long(FaultKind.OldMonitors)]),
            _ => new FaultPlan([Long(FaultKind.BadLink)]),
        };

        Fault Long(FaultKind kind) => new(TimeSpan.FromSeconds(3), kind, targets, LinkAndMonitorFaults.Checked);
    }
}
