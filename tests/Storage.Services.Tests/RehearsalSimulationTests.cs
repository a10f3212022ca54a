using Storage.Contracts;
using Storage.Simulation.Rehearsals;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>A rehearsed change under further faults.</summary>
public sealed class RehearsalSimulationTests
{
    [Theory]
    [Trait("Length", "long")]
    [InlineData("3")]
    [InlineData("2+2")]
    public void OneMoreFaultDoesNotStopAPoolThatOnlyMovesData(string redundancy)
    {
        Forecast forecast = new ModelCluster(1, 5, 1).WithPool("p", redundancy, 4).Rehearse("osd out 1");
        SimulatedRuns found = RehearsalSimulator.Run(forecast, 1, 1, default);
        Assert.Equal((0, 0), (found.RunsUnavailable, found.RunsNotRecovered));
        Assert.Contains(found.WorstStory, line => line.Contains("begins to move"));
    }

    [Fact]
    public void OneMoreFaultStopsAPoolThatCannotHealAndTheSeedRepeatsIt()
    {
        Forecast forecast = new ModelCluster(1, 3, 1).WithPool("p", "3", 2).Rehearse("lose host h0");
        SimulatedRuns found = RehearsalSimulator.Run(forecast, 1, 2, default);
        Assert.Equal((2, 0), (found.RunsUnavailable, found.RunsNotRecovered));
        Assert.Equal(found.WorstStory, RehearsalSimulator.Run(forecast, found.WorstSeed, 1, default).WorstStory);
    }

    [Fact]
    public void LostDataDoesNotComeBack()
    {
        Forecast forecast = new ModelCluster(1, 3, 1).WithPool("p", "1", 8).Rehearse("lose host h0");
        Assert.Equal(1, RehearsalSimulator.Run(forecast, 1, 1, default).RunsNotRecovered);
    }
}
