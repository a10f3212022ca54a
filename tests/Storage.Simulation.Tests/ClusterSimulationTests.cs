using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Whole clusters under faults.</summary>
public sealed class ClusterSimulationTests
{
    private static readonly Scenario s_short = new()
    {
        Duration = TimeSpan.FromSeconds(25),
        FaultInterval = TimeSpan.FromSeconds(4),
    };

    /// <summary>Paths that a short run of a few dozen seeds has to reach: the frequent ones, so that a mix that does
    /// nothing is noticed at once.</summary>
    private static readonly string[] s_requiredOfFewSeeds =
    [
        "fault.CrashOsd",
        "fault.CrashAtEffect",
        "fault.Partition",
        "mon.leader_change",
        "osd.authoritative_log_fetched",
        "osd.backfill_finished",
        "osd.backfill_started",
        "osd.duplicate_after_failover",
        "osd.interval_skipped_by_up_thru",
        "osd.lease_wait_skipped",
        "osd.lease_waited_out",
        "osd.log_trimmed",
        "osd.object_pulled",
        "osd.pg_temp_served",
        "osd.recovered_first",
        "osd.stray_removed",
        "osd.waited_for_active",
        "osd.waited_for_min_size",
        "osd.waited_for_object",
        "osd.write_requeued",
    ];

    // In this seed a monitor of the older build is removed just before the operator finishes the upgrade.
    [Fact]
    public void UpgradeIsNotFinishedWhileARemovedMonitorStillVotes()
    {
        SimulationResult result = new SimulationRun(92006112, Scenario.Load("default")).Execute();

        Assert.Null(result.Failure);
        Assert.Equal(1, result.Coverage["operator.upgrade_finished"]);
    }

    [Fact]
    public void ASeedRepeatsItself()
    {
        SimulationResult first = new SimulationRun(11, s_short).Execute();
        SimulationResult second = new SimulationRun(11, s_short).Execute();
        Assert.Equal(first.TraceHash, second.TraceHash);
        Assert.Equal(first.Events, second.Events);
        Assert.NotEqual(first.TraceHash, new SimulationRun(12, s_short).Execute().TraceHash);
    }

    [Fact]
    [Trait("Length", "long")]
    public void ASeedWithS3GatewaysRepeatsItself() =>
        Assert.Equal(
            new SimulationRun(1, Scenario.Load("s3")).Execute().TraceHash,
            new SimulationRun(1, Scenario.Load("s3")).Execute().TraceHash
        );

    // The first condition is that a primary's disk has what no other disk has; the first thing to do there is to leave
    // it alone with that.
    [Fact]
    public void AnAmbushStrikesWhenItsConditionHolds()
    {
        Scenario scenario = s_short with
        {
            Plan = new FaultPlan([
                new Fault(TimeSpan.FromSeconds(3), FaultKind.Ambush, [0, 0, 1, 0], TimeSpan.FromSeconds(2)),
            ]),
            Duration = TimeSpan.FromSeconds(15),
        };
        SimulationResult result = new SimulationRun(3, scenario).Execute();
        Assert.Null(result.Failure);
        Assert.Equal(1, result.Coverage.GetValueOrDefault("ambush.OwnDiskOnly"));
        Assert.Equal(1, result.Coverage.GetValueOrDefault("fault.CrashOsd"));
        Scenario read = ScenarioFile.Parse(ScenarioFile.Write(scenario), "copy");
        Assert.Equal(result.TraceHash, new SimulationRun(3, read).Execute().TraceHash);
    }

    [Theory]
    [Sweep]
    [Trait("Length", "long")]
    [InlineData("calm", 4)]
    [InlineData("network", 10)]
    [InlineData("crashes", 10)]
    [InlineData("power", 10)]
    [InlineData("rebalance", 10)]
    [InlineData("disks", 12)]
    [InlineData("clocks", 6)]
    [InlineData("full", 6)]
    [InlineData("beyond", 8)]
    [InlineData("monitors", 10)]
    [InlineData("links", 2)]
    [InlineData("salvage", 4)]
    [InlineData("upkeep", 2)]
    [InlineData("growth", 4)]
    public void EachKindOfFaultLosesNothingAndEverythingConverges(string name, int seeds) =>
        SeedSweep.Run(Scenario.Load(name), 1, seeds);

    [Theory]
    [Sweep]
    [InlineData("clones", 4)]
    [InlineData("groups", 4)]
    [InlineData("jobs", 20)]
    [InlineData("freezes", 10)]
    [InlineData("loops", 20)]
    [InlineData("target-loops", 6)]
    [InlineData("share-loops", 4)]
    [InlineData("common-port", 6)]
    [InlineData("sites", 4)]
    [InlineData("mirrors", 2)]
    [InlineData("pool-mirrors", 2)]
    [InlineData("s3", 8)]
    [InlineData("s3-ascending", 3)]
    public void EachWorkloadLosesNothingAndEverythingConverges(string name, int seeds) =>
        SeedSweep.Run(Scenario.Load(name), 1, seeds);

    [Fact]
    [Sweep]
    [Trait("Length", "long")]
    public void MonitorsKeepToWhatTheyHaveAcknowledgedOfPeople() =>
        SeedSweep.Run(Scenario.Load("people"), 6, 30, ["operator.logins_ended", "operator.person_forgotten"]);

    [Fact]
    [Sweep]
    public void AllFaultsTogetherLoseNothingAndReachTheRarePaths() =>
        SeedSweep.Run(Scenario.Load("default"), 4, 60, s_requiredOfFewSeeds);

    // A seed takes the same course only in the same build, so it cannot keep a bug away. The test that is named beside
    // each of these forces what the seed met by chance.
    [Theory]
    [Trait("Length", "long")]
    [InlineData("s3", 700102)] // UsageTests.AClientThatHangsUp…
    [InlineData("s3", 700287)] // IndexRangeTests.AWriterOnASlowCluster…
    [InlineData("beacons", 700273)] // MonitorClusterTests.AMonitorThatReturnsFromALossOfPowerIsRea…
    [InlineData("tiering", 702457)] // TierDrainTests.TheGraceBeginsAnew…
    [InlineData("tiering", 860921152)] // none: the simulator itself compared copies during a gateway's write
    [InlineData("tiering", 3317)] // none: the model waited for a date of a clock that was 38 s ahead at the start
    [InlineData("read-only", 9013800)] // CommandWatchTests.AReadIsVerified…
    [InlineData("jobs", 5347)] // JobTakeoverTests.ACopyThatIsCutOffBetween…
    [InlineData("jobs", 8599)] // the same
    [InlineData("conversions", 276329972)] // VolumeCreationTests.ACommandThatIsInDoubt…
    [InlineData("conversions", 860917351)] // VolumeCreationTests.ACommandThatIsOvertakenLeavesNothing…
    [InlineData("targets", 860917371)] // OptimizedPathTests.A_host_does_not_chase_the_path…
    [InlineData("targets", 860917696)] // VolumeOpenersTests.ASnapshotIsRemovedIfItsReaderLeaves…
    [InlineData("s3", 860917406)] // BadLinkTests.OneEndOfASingleLinkIsBlamedIfItStaysBad
    [InlineData("sick", 860917608)] // SnapshotTests.ATrimFollowsTheCopyOfAClone…
    [InlineData("devices", 860917757)] // JournalDamageTests.TwoMisdirectedBatchesAtTheTail…
    [InlineData("beyond", 860918020)] // LostLogTests.AVolumeWithoutItsHeaderIsRemovedWhile…
    [InlineData("read-only", 94)] // DiskModelTests
    [InlineData("mirrors", 5022)] // none: on slow disks a group's copy lagged, since its steps ran one by one
    [InlineData("mirrors", 40018)] // the same
    [InlineData("mirrors", 40062)] // WrongClockTests.AStepOfTheTimeDuringAQuestion…
    public void SeedsThatFoundABugPass(string scenario, ulong seed) =>
        Assert.Null(new SimulationRun(seed, Scenario.Load(scenario)).Execute().Failure);

    [Theory]
    [Trait("Length", "long")]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void EitherSiteGoesOnWithinTenSeconds(int howTheOtherIsLost)
    {
        for (int site = 0; site < 2; site++)
        {
            var loss = new Fault(
                TimeSpan.FromSeconds(3),
                FaultKind.LoseSite,
                [site, howTheOtherIsLost, 0, 0],
                TimeSpan.FromSeconds(12)
            );
            Scenario scenario = Scenario.Load("sites") with
            {
                Varies = false,
                HeartbeatGrace = TimeSpan.FromSeconds(4),
                LeaseLength = TimeSpan.FromSeconds(3),
                Duration = TimeSpan.FromSeconds(16),
                Plan = new FaultPlan([loss]),
            };
            SimulationResult result = new SimulationRun(1, scenario).Execute();
            Assert.True(result.Failure is null, result.Failure);
            Assert.Contains("site.pause_checked", result.Coverage.Keys);
        }
    }
}
