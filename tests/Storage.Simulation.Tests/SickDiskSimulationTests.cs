using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Whole clusters whose disks hang or crawl for a minute.</summary>
public sealed class SickDiskSimulationTests
{
    [Theory]
    [Trait("Length", "long")]
    [InlineData(FaultKind.HungDisk, 0, "check.hung_disk_named")] // everything hangs
    [InlineData(FaultKind.HungDisk, 1, "check.hung_disk_named")] // reads
    [InlineData(FaultKind.HungDisk, 2, "check.progress_under_fault")] // writes
    [InlineData(FaultKind.CrawlingDisk, 200, "check.slow_disk_named")] // by 200 ms
    public void TheOsdIsSetAsideOnceAndClientsGoOn(FaultKind kind, int variant, string check)
    {
        SimulationResult result = Run(kind, variant);
        Assert.Contains(check, result.Coverage.Keys);
        Assert.Equal(1, result.Coverage["mon.set_aside"]);
    }

    [Fact]
    [Trait("Length", "long")]
    public void AFragilePoolDoesNotKeepACrawlingDiskInTheOthers()
    {
        SimulationResult result = Run(FaultKind.CrawlingDisk, 200, "fragile");
        Assert.Contains("check.slow_disk_named", result.Coverage.Keys);
        Assert.Equal(1, result.Coverage["mon.set_aside_in_pools"]);
    }

    [Fact]
    [Trait("Length", "long")]
    public void AnOsdThatItsDiskEndsAgainIsKeptAsideThroughItsRestarts()
    {
        Scenario scenario = Scenario.Load("sick") with
        {
            Plan = new FaultPlan([
                .. from second in (int[])[3, 12, 21, 30]
                select new Fault(
                    TimeSpan.FromSeconds(second),
                    FaultKind.WriteError,
                    [1, 0, 0, 0],
                    TimeSpan.FromSeconds(3)
                ),
            ]),
            Duration = TimeSpan.FromSeconds(40),
            MaxOsds = 3,
            UpgradeShare = 0,
        };
        SimulationResult result = new SimulationRun(1, scenario).Execute();
        Assert.Null(result.Failure);
        Assert.Equal(4, result.Coverage["osd.died_of_write_error"]);
        Assert.Equal(1, result.Coverage["mon.set_aside"]);
    }

    // A member returns and lacks objects, which a primary that cannot read has to send to it.
    [Fact]
    public void RecoveryDoesNotRepairItsSourceWithoutEnd()
    {
        Scenario scenario = Scenario.Load("unreadable") with
        {
            Plan = new FaultPlan([
                new Fault(TimeSpan.FromSeconds(1), FaultKind.CrashOsd, [2, 0, 0, 0], TimeSpan.FromSeconds(6)),
                new Fault(TimeSpan.FromSeconds(6.9), FaultKind.FailingReads, [1, 0, 0, 0], TimeSpan.FromSeconds(5)),
            ]),
            Duration = TimeSpan.FromSeconds(15),
            ThinkTime = TimeSpan.FromMilliseconds(50),
            MaxOsds = 3,
            UpgradeShare = 0,
        };

        SimulationResult result = new SimulationRun(1, scenario).Execute();

        Assert.Null(result.Failure);
        Assert.Contains("osd.repairs_paused", result.Coverage.Keys);
    }

    [Fact]
    public void AnOverloadedClusterSetsNobodyAside() =>
        Assert.DoesNotContain("mon.set_aside", Run(FaultKind.OverloadedDisks, 500).Coverage.Keys);

    private static SimulationResult Run(FaultKind kind, int variant, string mix = "sick")
    {
        Scenario scenario = Scenario.Load(mix) with
        {
            Plan = new FaultPlan([
                new Fault(TimeSpan.FromSeconds(3), kind, [1, variant, 0, 0], TimeSpan.FromSeconds(60)),
            ]),
            Duration = TimeSpan.FromSeconds(65),
            MaxOsds = 3,
            UpgradeShare = 0,
        };
        SimulationResult result = new SimulationRun(1, scenario).Execute();
        Assert.Null(result.Failure);
        return result;
    }
}
