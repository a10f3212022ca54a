using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Whole clusters in which something else fills the file system of an OSD's database.</summary>
public sealed class FullDatabaseSimulationTests
{
    // With this as its only fault, a run fails if a client is refused for want of space.
    [Theory]
    [Trait("Length", "long")]
    [InlineData(1, 300)]
    [InlineData(2, 0)]
    public void OsdStepsAsideAndComesBackAndNoWriteIsRefused(ulong seed, int mebibytes)
    {
        var fault = new Fault(
            TimeSpan.FromSeconds(3),
            FaultKind.FullDatabase,
            [1, mebibytes, 0, 0],
            TimeSpan.FromSeconds(18)
        );
        var scenario = new Scenario
        {
            Plan = new FaultPlan([fault]),
            Duration = TimeSpan.FromSeconds(25),
            MaxOsds = 3,
            UpgradeShare = 0,
        };
        SimulationResult result = new SimulationRun(seed, scenario).Execute();
        Assert.Null(result.Failure);
        Assert.Equal(1, result.Coverage.GetValueOrDefault("osd.stepped_aside"));
        Assert.InRange(result.Coverage["message.OsdBoot"], 10, 100); // it asks each second while it is aside
    }

    [Fact]
    public void BesideOtherFaultsNothingIsLostAndEverythingConverges() =>
        Assert.Null(new SimulationRun(1, Scenario.Load("databases")).Execute().Failure);
}
