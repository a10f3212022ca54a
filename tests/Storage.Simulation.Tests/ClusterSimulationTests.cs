using Storage.Simulation.Faults;
using Storage.Simulation.Running;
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
    [InlineData("calm", 2)]
    [InlineData("network", 2)]
    [InlineData("crashes", 2)]
    [InlineData("power", 2)]
    [InlineData("rebalance", 2)]
    [InlineData("disks", 2)]
    [InlineData("clocks", 2)]
    [InlineData("full", 2)]
    [InlineData("beyond", 2)]
    [InlineData("monitors", 2)]
    [InlineData("clones", 2)]
    [InlineData("groups", 2)]
    [InlineData("jobs", 2)]
    [InlineData("sites", 2)]
    [InlineData("mirrors", 2)]
    [InlineData("s3", 2)]
    [InlineData("default", 60)]
    public void NothingIsLostAndEverythingConverges(string name, ulong seeds)
    {
        Scenario scenario = Scenario.Load(name);
        using var output = new StringWriter();
        int exit = SimulationRunner.Run(
            new SimulationRequest
            {
                FirstSeed = 1,
                LastSeed = seeds,
                Jobs = 2,
                Scenario = scenario,
                RequiredCoverage = name == "default" ? StandardRuns.RequiredOfFewSeeds : null,
            },
            output
        );
        Assert.True(exit == 0, output.ToString());
    }

    [Theory]
    [InlineData("s3", 700102)] // a client hangs up before its error is written
    [InlineData("s3", 700287)] // a gateway dies while it moves an index, and the cluster is slow
    [InlineData("beacons", 700273)] // the leading monitor returns from a loss of power
    [InlineData("tiering", 702457)] // a write's answer is lost just before its tier is empty
    [InlineData("read-only", 9013800)] // a reader is entered in the header while one of its reads is verified
    public void RareCoincidencesDoNoHarm(string scenario, ulong seed) =>
        Assert.Null(new SimulationRun(seed, Scenario.Load(scenario)).Execute().Failure);

    // In these seeds a copy's submitter is cut off between the copy's header and its name.
    [Theory]
    [InlineData(5347)]
    [InlineData(8599)]
    public void ACopyThatNeverBeganLeavesNoHeader(ulong seed) =>
        Assert.Null(new SimulationRun(seed, Scenario.Load("jobs")).Execute().Failure);

    [Theory]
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
