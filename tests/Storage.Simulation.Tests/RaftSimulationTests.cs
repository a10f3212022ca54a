using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Monitors under faults, with operators who set and read settings.</summary>
public sealed class RaftSimulationTests
{
    private static readonly Scenario s_scenario = Scenario.Load("raft") with { Duration = TimeSpan.FromSeconds(40) };

    [Theory]
    [InlineData(1)]
    [InlineData(77)]
    public void ASeedRepeatsItself(ulong seed)
    {
        SimulationResult first = new SimulationRun(seed, s_scenario).Execute();
        SimulationResult second = new SimulationRun(seed, s_scenario).Execute();
        Assert.Equal(first.TraceHash, second.TraceHash);
        Assert.Equal(first.Events, second.Events);
        Assert.NotEqual(first.TraceHash, new SimulationRun(seed + 1, s_scenario).Execute().TraceHash);
    }

    [Fact]
    [Sweep]
    public void SettingsAreLinearizableUnderFaults() => SeedSweep.Run(s_scenario, 5, 150, ["mon.leader_change"]);
}
