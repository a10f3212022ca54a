using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mixes that <c>--scenario</c> knows by name.</summary>
internal static class NamedScenarios
{
    public static IReadOnlyList<Scenario> All { get; } =
    [
        new Scenario { OtherMixShare = 0.2 },
        new Scenario
        {
            Name = "calm",
            MonitorChangeShare = 0,
            FaultInterval = TimeSpan.Zero,
            Duration = TimeSpan.FromSeconds(20),
        },
        new Scenario
        {
            Name = "trash",
            TrashShare = 1,
            MonitorChangeShare = 0,
            SnapshotShare = 0.5,
            Duration = TimeSpan.FromSeconds(5),
            Faults = new SortedDictionary<FaultKind, double>(Mixed.ToDictionary())
            {
                [FaultKind.ClockStep] = 25,
                [FaultKind.ClockLeap] = 12,
            },
        },
        new Scenario
        {
            Name = "raft",
            MonitorChangeShare = 0.7,
            MonitorChangeInterval = TimeSpan.FromSeconds(5),
            MinOsds = 0,
            MaxOsds = 0,
            Objects = 4,
            Clients = 3,
            FaultInterval = TimeSpan.FromSeconds(1.5),
            ConvergenceBound = TimeSpan.FromSeconds(60),
            Faults = Mix(
                (FaultKind.CrashMonitor, 3),
                (FaultKind.CrashLeader, 3),
                (FaultKind.CrashAtEffect, 4),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 3),
                (FaultKind.SlowNetwork, 1),
                (FaultKind.SlowLink, 2),
                (FaultKind.BreakConnections, 2),
                (FaultKind.Pause, 2),
                (FaultKind.Ambush, 8)
            ),
        },
        new Scenario
        {
            Name = "elections",
            Monitors = 5,
            MinOsds = 0,
            MaxOsds = 0,
            Objects = 3,
            Clients = 4,
            ThinkTime = TimeSpan.FromMilliseconds(60),
            Duration = TimeSpan.FromSeconds(20),
            FaultInterval = TimeSpan.FromSeconds(0.5),
            FaultLength = 0.4,
            ConvergenceBound = TimeSpan.FromSeconds(60),
            Faults = Mix(
                (FaultKind.CrashMonitor, 1),
                (FaultKind.CrashLeader, 3),
                (FaultKind.CrashAtEffect, 5),
                (FaultKind.PowerLoss, 0.5),
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 3),
                (FaultKind.SlowNetwork, 2),
                (FaultKind.SlowLink, 2),
                (FaultKind.BreakConnections, 1),
                (FaultKind.Pause, 3),
                (FaultKind.Ambush, 10)
            ),
        },
        new Scenario
        {
            Name = "leases",
            LeaseLength = TimeSpan.FromSeconds(3),
            HeartbeatGrace = TimeSpan.FromSeconds(1),
            PgCount = 2,
            Objects = 3,
            Clients = 3,
            Volumes = 0,
            ThinkTime = TimeSpan.FromMilliseconds(80),
            SnapshotShare = 0,
            Duration = TimeSpan.FromSeconds(20),
            FaultInterval = TimeSpan.FromSeconds(1.2),
            FaultLength = 0.7,
            Faults = Mix(
                (FaultKind.MarkDown, 5),
                (FaultKind.CrashOsd, 4),
                (FaultKind.OneWayPartition, 3),
                (FaultKind.Partition, 2),
                (FaultKind.SlowNetwork, 2),
                (FaultKind.SlowLink, 3),
                (FaultKind.Pause, 3),
                (FaultKind.ClockDrift, 1),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.RestartOsd, 3)
            ),
        },
        new Scenario
        {
            Name = "network",
            Faults = Mix(
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 3),
                (FaultKind.SlowNetwork, 2),
                (FaultKind.SlowLink, 3),
                (FaultKind.BreakConnections, 2),
                (FaultKind.Pause, 2),
                (FaultKind.MarkDown, 2)
            ),
        },
        new Scenario
        {
            Name = "crashes",
            FaultInterval = TimeSpan.FromSeconds(2),
            Faults = Mix(
                (FaultKind.CrashOsd, 4),
                (FaultKind.CrashAtEffect, 4),
                (FaultKind.CrashMonitor, 1),
                (FaultKind.CrashLeader, 1),
                (FaultKind.RestartOsd, 2)
            ),
        },
        new Scenario
        {
            Name = "power",
            FaultInterval = TimeSpan.FromSeconds(5),
            Faults = Mix((FaultKind.PowerLoss, 4), (FaultKind.CrashAtEffect, 2), (FaultKind.CrashOsd, 1)),
        },
        new Scenario
        {
            Name = "snapshots",
            SnapshotShare = 1,
            SnapshotInterval = TimeSpan.FromSeconds(1.5),
            ThinkTime = TimeSpan.FromMilliseconds(150),
            FaultInterval = TimeSpan.FromSeconds(2.5),
        },
        new Scenario
        {
            Name = "locks",
            LockShare = 1,
            Lockers = 3,
            Volumes = 1,
            Objects = 4,
            FaultInterval = TimeSpan.FromSeconds(1.5),
            Faults = Mix(
                (FaultKind.CrashClient, 4),
                (FaultKind.Pause, 6),
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 2),
                (FaultKind.BreakConnections, 2),
                (FaultKind.SlowNetwork, 1),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashLeader, 1),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.ClockDrift, 1),
                (FaultKind.ClockJump, 1),
                (FaultKind.MarkDown, 1)
            ),
        },
        new Scenario
        {
            Name = "guests",
            LockShare = 0,
            Guests = 2,
            Clients = 1,
            Volumes = 1,
            Objects = 4,
            FaultInterval = TimeSpan.FromSeconds(1.5),
            Faults = Mix(
                (FaultKind.CrashClient, 4),
                (FaultKind.Pause, 6),
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 2),
                (FaultKind.BreakConnections, 2),
                (FaultKind.SlowNetwork, 1),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashLeader, 1)
            ),
        },
        new Scenario
        {
            Name = "mirrors",
            Mirrors = 1,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            Clients = 1,
            Volumes = 1,
            Objects = 4,
            Duration = TimeSpan.FromSeconds(90),
            FaultInterval = TimeSpan.FromSeconds(10),
            Faults = Mix(
                (FaultKind.ClockStep, 3),
                (FaultKind.ClockLeap, 1),
                (FaultKind.Pause, 1),
                (FaultKind.CrashOsd, 3),
                (FaultKind.CrashLeader, 1),
                (FaultKind.Partition, 1),
                (FaultKind.BreakConnections, 2),
                (FaultKind.SlowNetwork, 2)
            ),
        },
        new Scenario
        {
            Name = "sites",
            Sites = 2,
            Monitors = 5,
            MinOsds = 4,
            MaxOsds = 7,
            Size = 4,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            Duration = TimeSpan.FromSeconds(60),
            FaultInterval = TimeSpan.FromSeconds(7),
            Faults = Mix(
                (FaultKind.LoseSite, 8),
                (FaultKind.Pause, 1),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.CrashLeader, 1),
                (FaultKind.Partition, 1),
                (FaultKind.MarkDown, 3),
                (FaultKind.SlowLink, 1),
                (FaultKind.ClockDrift, 1),
                (FaultKind.BreakConnections, 1),
                (FaultKind.CrashClient, 1),
                (FaultKind.PoolSplit, 1)
            ),
        },
        new Scenario
        {
            Name = "groups",
            Groupers = 3,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            Clients = 1,
            Volumes = 1,
            Objects = 4,
            FaultInterval = TimeSpan.FromSeconds(2),
            Faults = Mix(
                (FaultKind.CrashClient, 4),
                (FaultKind.Pause, 3),
                (FaultKind.CrashOsd, 3),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.CrashLeader, 1),
                (FaultKind.Partition, 2),
                (FaultKind.OneWayPartition, 1),
                (FaultKind.BreakConnections, 2),
                (FaultKind.SlowNetwork, 2),
                (FaultKind.PoolSplit, 1)
            ),
        },
        new Scenario
        {
            Name = "jobs",
            JobGateways = 2,
            Monitors = 1,
            MaxOsds = 3,
            PgCount = 2,
            Operators = 0,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            Clients = 0,
            Volumes = 0,
            Objects = 1,
            DisksVary = false,
            CommitLatency = TimeSpan.FromMilliseconds(1),
            Duration = TimeSpan.FromSeconds(2),
            FaultInterval = TimeSpan.FromSeconds(4),
            FaultLength = 0.3,
            Faults = Mix(
                (FaultKind.ClockStep, 2),
                (FaultKind.ClockLeap, 1),
                (FaultKind.CrashOsd, 2),
                (FaultKind.Pause, 1),
                (FaultKind.BreakConnections, 3),
                (FaultKind.SlowNetwork, 1)
            ),
        },
        new Scenario
        {
            Name = "freezes",
            JobGateways = 2,
            Hypervisors = 2,
            Monitors = 1,
            MaxOsds = 3,
            PgCount = 2,
            Operators = 0,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            Clients = 0,
            Volumes = 0,
            Objects = 1,
            DisksVary = false,
            CommitLatency = TimeSpan.FromMilliseconds(1),
            Duration = TimeSpan.FromSeconds(5),
            FaultInterval = TimeSpan.FromSeconds(4),
            FaultLength = 0.3,
            Faults = Mix(
                (FaultKind.ClockStep, 2),
                (FaultKind.ClockLeap, 1),
                (FaultKind.CrashOsd, 2),
                (FaultKind.Pause, 1),
                (FaultKind.BreakConnections, 3),
                (FaultKind.SlowNetwork, 1)
            ),
        },
        S3Scenarios.Shared,
        S3Scenarios.Ascending,
        GatewayScenarios.Gateways,
        GatewayScenarios.ReadOnly,
        TargetScenario.Mix,
        ShareScenario.Mix,
        GatewayScenarios.Gateways with
        {
            Name = "loops",
            Duration = TimeSpan.FromSeconds(12),
            HelperLoops = 2,
        },
        TargetScenario.Mix with
        {
            Name = "target-loops",
            HelperLoops = 2,
        },
        ShareScenario.Mix with
        {
            Name = "share-loops",
            HelperLoops = 2,
        },
        LinkScenario.Mix,
        LinkScenario.Upkeep,
        GrowthStage.Mix,
        new Scenario
        {
            Name = "beacons",
            ReportingGateways = 4,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0.5,
            MonitorChangeShare = 0.4,
            MaxOsds = 3,
            Clients = 1,
            Volumes = 0,
            Objects = 2,
            FaultInterval = TimeSpan.FromSeconds(1.5),
            Faults = Mix(
                (FaultKind.CrashClient, 5),
                (FaultKind.CrashLeader, 3),
                (FaultKind.CrashMonitor, 2),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Pause, 4),
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 2),
                (FaultKind.BreakConnections, 2),
                (FaultKind.ClockJump, 1)
            ),
        },
        new Scenario
        {
            Name = "clones",
            Cloners = 1,
            LockShare = 0,
            SnapshotShare = 0,
            UpgradeShare = 0,
            Clients = 0,
            Volumes = 0,
            Objects = 4,
            Duration = TimeSpan.FromSeconds(30),
            FaultInterval = TimeSpan.FromSeconds(3),
            Faults = Mix(
                (FaultKind.CrashOsd, 4),
                (FaultKind.LongCrash, 1),
                (FaultKind.CrashAtEffect, 3),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Partition, 2),
                (FaultKind.BreakConnections, 2),
                (FaultKind.SlowNetwork, 1),
                (FaultKind.PoolSplit, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.FlipBit, 1)
            ),
        },
        new Scenario
        {
            Name = "rebalance",
            MinOsds = 5,
            MaxOsds = 5,
            Faults = Mix(
                (FaultKind.OsdOut, 4),
                (FaultKind.CrashOsd, 3),
                (FaultKind.LongCrash, 3),
                (FaultKind.ReplaceDisk, 1),
                (FaultKind.CrashAtEffect, 1)
            ),
        },
        new Scenario
        {
            Name = "pools",
            PgCount = 2,
            Faults = Mix(
                (FaultKind.PoolSplit, 4),
                (FaultKind.PoolSize, 2),
                (FaultKind.PoolMinSize, 1),
                (FaultKind.CrashOsd, 3),
                (FaultKind.LongCrash, 2),
                (FaultKind.OsdOut, 2),
                (FaultKind.CrashAtEffect, 3),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Partition, 1),
                (FaultKind.ReplaceDisk, 1),
                (FaultKind.Ambush, 6)
            ),
        },
        new Scenario
        {
            Name = "refill",
            MinOsds = 4,
            MaxOsds = 5,
            PgCount = 8,
            Objects = 24,
            BackgroundBytes = 128 << 10,
            SnapshotShare = 0.2,
            LockShare = 0,
            MonitorChangeShare = 0,
            Duration = TimeSpan.FromSeconds(20),
            FaultInterval = TimeSpan.FromSeconds(1.5),
            Faults = Mix(
                (FaultKind.OsdOut, 4),
                (FaultKind.Reweight, 3),
                (FaultKind.PoolSplit, 1),
                (FaultKind.PoolSize, 1)
            ),
        },
        new Scenario
        {
            Name = "breaks",
            MinOsds = 4,
            MaxOsds = 5,
            Objects = 12,
            BackgroundBytes = 128 << 10,
            ThinkTime = TimeSpan.FromMilliseconds(100),
            SnapshotShare = 0.3,
            LockShare = 0,
            MonitorChangeShare = 0,
            FaultInterval = TimeSpan.FromSeconds(2.5),
            FaultLength = 0.4,
            Faults = Mix(
                (FaultKind.BreakConnections, 5),
                (FaultKind.OsdOut, 4),
                (FaultKind.Reweight, 2),
                (FaultKind.PoolSize, 1),
                (FaultKind.PoolSplit, 0.5)
            ),
        },
        new Scenario
        {
            Name = "late",
            LogEntries = 6,
            DuplicateEntries = 4,
            PgCount = 1,
            Objects = 3,
            Clients = 3,
            Volumes = 0,
            Operators = 0,
            LockShare = 0,
            SnapshotShare = 0,
            MonitorChangeShare = 0,
            UpgradeShare = 0,
            ThinkTime = TimeSpan.FromMilliseconds(40),
            Duration = TimeSpan.FromSeconds(15),
            FaultInterval = TimeSpan.FromSeconds(0.6),
            Faults = Mix(
                (FaultKind.Pause, 5),
                (FaultKind.BreakConnections, 3),
                (FaultKind.OneWayPartition, 3),
                (FaultKind.SlowLink, 2),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.CrashOsd, 1),
                (FaultKind.PowerLoss, 0.5),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.5)
            ),
        },
        new Scenario
        {
            Name = "unreadable",
            Duration = TimeSpan.FromSeconds(50),
            FaultInterval = TimeSpan.FromSeconds(8),
            LoneFaultShare = 0.5,
            MaxOsds = 5,
            ThinkTime = TimeSpan.FromMilliseconds(500),
            DisksVary = false,
            Operators = 0,
            MonitorChangeShare = 0,
            UpgradeShare = 0.1,
            Faults = Mix(
                (FaultKind.FailingReads, 8),
                (FaultKind.BreakConnections, 1),
                (FaultKind.CrashLeader, 1),
                (FaultKind.RestartOsd, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.5)
            ),
        },
        new Scenario
        {
            Name = "disks",
            Faults = Mix(
                (FaultKind.FlipBit, 3),
                (FaultKind.ReadError, 3),
                (FaultKind.MisdirectedWrite, 3),
                (FaultKind.WriteError, 3),
                (FaultKind.SlowDisk, 2),
                (FaultKind.FullDisk, 2),
                (FaultKind.ReplaceDisk, 2),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.OsdOut, 1)
            ),
        },
        new Scenario
        {
            Name = "mending",
            Objects = 6,
            FaultInterval = TimeSpan.FromSeconds(1.5),
            Faults = Mix(
                (FaultKind.DamageCopies, 6),
                (FaultKind.FlipBit, 2),
                (FaultKind.ReadError, 1),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.CrashOsd, 2),
                (FaultKind.LongCrash, 1),
                (FaultKind.PowerLoss, 1),
                (FaultKind.BreakConnections, 1),
                (FaultKind.Partition, 1),
                (FaultKind.OsdOut, 1)
            ),
        },
        new Scenario
        {
            Name = "salvage",
            Objects = 6,
            Duration = TimeSpan.FromSeconds(30),
            FaultInterval = TimeSpan.FromSeconds(1.2),
            FaultLength = 0.3,
            Faults = Mix(
                (FaultKind.DestroyBlock, 12),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.CrashOsd, 1),
                (FaultKind.PowerLoss, 0.5),
                (FaultKind.BreakConnections, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.3)
            ),
        },
        new Scenario
        {
            Name = "beyond",
            BeyondRedundancy = true,
            FaultInterval = TimeSpan.FromSeconds(4),
            Faults = Mix(
                (FaultKind.DestroyDisks, 2),
                (FaultKind.CrashOsd, 4),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.Partition, 1),
                (FaultKind.PowerLoss, 1)
            ),
        },
        new Scenario
        {
            Name = "clocks",
            Faults = Mix(
                (FaultKind.ClockStep, 3),
                (FaultKind.ClockLeap, 1),
                (FaultKind.ClockDrift, 5),
                (FaultKind.ClockJump, 1),
                (FaultKind.Partition, 3),
                (FaultKind.OneWayPartition, 3),
                (FaultKind.Pause, 3),
                (FaultKind.CrashOsd, 1)
            ),
        },
        new Scenario
        {
            Name = "full",
            SnapshotShare = 1,
            SnapshotInterval = TimeSpan.FromSeconds(1.5),
            FaultLength = 2,
            FreedAfter = TimeSpan.FromMilliseconds(300),
            FaultInterval = TimeSpan.FromSeconds(2.5),
            Faults = Mix(
                (FaultKind.FullDisk, 6),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.OsdOut, 2),
                (FaultKind.ReplaceDisk, 1)
            ),
        },
        new Scenario
        {
            Name = "sick",
            Duration = TimeSpan.FromSeconds(62),
            FaultInterval = TimeSpan.FromSeconds(12),
            LoneFaultShare = 0.5,
            MaxOsds = 5,
            ThinkTime = TimeSpan.FromSeconds(1),
            DisksVary = false,
            Operators = 0,
            MonitorChangeShare = 0.1,
            UpgradeShare = 0.1,
            Faults = Mix(
                (FaultKind.HungDisk, 8),
                (FaultKind.CrawlingDisk, 8),
                (FaultKind.OverloadedDisks, 1),
                (FaultKind.LongCrash, 2),
                (FaultKind.CrashOsd, 1),
                (FaultKind.CrashLeader, 1),
                (FaultKind.Pause, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.5),
                (FaultKind.Flag, 0.5),
                (FaultKind.ReplaceDisk, 0.5)
            ),
        },
        new Scenario
        {
            Name = "fragile",
            HasFragilePool = true,
            Duration = TimeSpan.FromSeconds(70),
            FaultInterval = TimeSpan.FromSeconds(12),
            LoneFaultShare = 0.4,
            MaxOsds = 5,
            ThinkTime = TimeSpan.FromSeconds(1),
            DisksVary = false,
            Operators = 0,
            MonitorChangeShare = 0,
            UpgradeShare = 0.1,
            Faults = Mix(
                (FaultKind.CrawlingDisk, 8),
                (FaultKind.HungDisk, 2),
                (FaultKind.WriteError, 3),
                (FaultKind.LongCrash, 2),
                (FaultKind.CrashOsd, 1),
                (FaultKind.CrashLeader, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.PoolSplit, 0.5),
                (FaultKind.ReplaceDisk, 0.5)
            ),
        },
        new Scenario
        {
            Name = "databases",
            FaultInterval = TimeSpan.FromSeconds(4),
            Faults = Mix(
                (FaultKind.FullDatabase, 8),
                (FaultKind.CrashOsd, 2),
                (FaultKind.CrashLeader, 1),
                (FaultKind.Partition, 1),
                (FaultKind.OsdOut, 1),
                (FaultKind.ReplaceDisk, 1)
            ),
        },
        new Scenario
        {
            Name = "monitors",
            MonitorChangeShare = 0.7,
            MonitorChangeInterval = TimeSpan.FromSeconds(5),
            MaxOsds = 3,
            FaultInterval = TimeSpan.FromSeconds(1.5),
            Faults = Mix(
                (FaultKind.CrashMonitor, 4),
                (FaultKind.CrashLeader, 4),
                (FaultKind.Partition, 1),
                (FaultKind.Pause, 2),
                (FaultKind.CrashAtEffect, 2),
                (FaultKind.PowerLoss, 1)
            ),
        },
        new Scenario
        {
            Name = "unfound",
            BeyondRedundancy = true,
            MinOsds = 3,
            MaxOsds = 3,
            MinSize = 1,
            PgCount = 3,
            Objects = 12,
            LogEntries = 200,
            ThinkTime = TimeSpan.FromMilliseconds(60),
            SnapshotShare = 0.7,
            SnapshotInterval = TimeSpan.FromSeconds(1.5),
            LockShare = 0,
            MonitorChangeShare = 0,
            Duration = TimeSpan.FromSeconds(18),
            DisksVary = false,
            UpgradeShare = 0,
            Plan = StagedPlans.Unfound,
        },
        new Scenario
        {
            Name = "flags",
            FaultInterval = TimeSpan.FromSeconds(1.2),
            Faults = Mix(
                (FaultKind.Flag, 10),
                (FaultKind.CrashOsd, 3),
                (FaultKind.LongCrash, 2),
                (FaultKind.RestartOsd, 2),
                (FaultKind.OsdOut, 2),
                (FaultKind.ReplaceDisk, 1),
                (FaultKind.CrashAtEffect, 1),
                (FaultKind.Pause, 1),
                (FaultKind.MarkDown, 1),
                (FaultKind.CrashLeader, 1)
            ),
        },
        new Scenario
        {
            Name = "leaving",
            MinOsds = 5,
            MaxOsds = 5,
            Objects = 24,
            ThinkTime = TimeSpan.FromMilliseconds(150),
            LockShare = 0,
            MonitorChangeShare = 0,
            Duration = TimeSpan.FromSeconds(24),
            DisksVary = false,
            UpgradeShare = 0,
            Plan = StagedPlans.Leaving,
        },
        new Scenario
        {
            Name = "erasure",
            DrawsCode = true,
            Monitors = 1,
            MaxOsds = 5,
            PgCount = 2,
            Objects = 4,
            Volumes = 1,
            Operators = 0,
            LogEntries = 12,
            LockShare = 0,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            ThinkTime = TimeSpan.FromMilliseconds(200),
            SnapshotInterval = TimeSpan.FromSeconds(0.7),
            LeaseLength = TimeSpan.FromSeconds(1),
            Duration = TimeSpan.FromSeconds(3),
            HealedDuration = TimeSpan.FromSeconds(0.3),
            FaultInterval = TimeSpan.FromSeconds(0.35),
            FaultLength = 0.15,
            Faults = Mix(
                (FaultKind.Ambush, 30),
                (FaultKind.CrashOsd, 3),
                (FaultKind.LongCrash, 2),
                (FaultKind.CrashAtEffect, 3),
                (FaultKind.RestartOsd, 1),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Partition, 1),
                (FaultKind.SlowLink, 1.5),
                (FaultKind.BreakConnections, 2),
                (FaultKind.Pause, 1),
                (FaultKind.MarkDown, 2),
                (FaultKind.OsdOut, 3),
                (FaultKind.Reweight, 1),
                (FaultKind.ReplaceDisk, 2),
                (FaultKind.FlipBit, 2),
                (FaultKind.ReadError, 1),
                (FaultKind.MisdirectedWrite, 1),
                (FaultKind.DamageCopies, 1.5),
                (FaultKind.SlowDisk, 1.5),
                (FaultKind.FullDisk, 1),
                (FaultKind.PoolSplit, 1),
                (FaultKind.PoolMinSize, 0.5)
            ),
        },
        TieringScenarios.Mix,
        TieringScenarios.Conversions,
        AmnesiaScenarios.Amnesia,
        AmnesiaScenarios.ShardAmnesia,
        AmnesiaScenarios.Devices,
        AmnesiaScenarios.ShardDevices,
        AmnesiaScenarios.Staging,
    ];

    public static SortedDictionary<FaultKind, double> Mixed =>
        Mix(
            (FaultKind.CrashOsd, 4),
            (FaultKind.LongCrash, 2),
            (FaultKind.CrashMonitor, 1),
            (FaultKind.CrashLeader, 2),
            (FaultKind.CrashAtEffect, 4),
            (FaultKind.PowerLoss, 1.5),
            (FaultKind.Partition, 2),
            (FaultKind.OneWayPartition, 2),
            (FaultKind.SlowNetwork, 1),
            (FaultKind.SlowLink, 1.5),
            (FaultKind.BreakConnections, 2),
            (FaultKind.Pause, 2),
            (FaultKind.OsdOut, 1.5),
            (FaultKind.ReplaceDisk, 1),
            (FaultKind.FlipBit, 1),
            (FaultKind.CrashClient, 1),
            (FaultKind.MarkDown, 2),
            (FaultKind.ClockDrift, 1),
            (FaultKind.ClockJump, 0.3),
            (FaultKind.SlowDisk, 1),
            (FaultKind.ReadError, 0.7),
            (FaultKind.WriteError, 1),
            (FaultKind.MisdirectedWrite, 0.7),
            (FaultKind.FullDisk, 0.7),
            (FaultKind.Reweight, 0.7),
            (FaultKind.PoolSplit, 1),
            (FaultKind.PoolSize, 0.7),
            (FaultKind.PoolMinSize, 0.5),
            (FaultKind.Silence, 0.7),
            (FaultKind.Ambush, 28),
            (FaultKind.RestartOsd, 2)
        );

    public static SortedDictionary<FaultKind, double> Mix(params (FaultKind Kind, double Weight)[] faults) =>
        new(faults.ToDictionary(f => f.Kind, f => f.Weight));
}
