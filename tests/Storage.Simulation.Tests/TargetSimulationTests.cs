using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

public sealed class TargetSimulationTests
{
    [Fact]
    [Trait("Length", "long")]
    public void HostsCountAndFenceEachOtherWhileGatewaysFailAndASeedRepeatsItself()
    {
        SimulationResult Run(int seed) => new SimulationRun((ulong)seed, Scenario.Load("targets")).Execute();
        SimulationResult[] results = [.. Enumerable.Range(1, 6).Select(Run)];

        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Seed}: {result.Failure}"));
        Assert.All(
            ["target.Miscompare", "target.fenced", "target.unit_reserved", "target.unanswered", "volume.owner_fenced"],
            path => Assert.Contains(results, result => result.Coverage.ContainsKey(path))
        );
        Assert.Equal(results[0].TraceHash, Run(1).TraceHash);
    }
}
