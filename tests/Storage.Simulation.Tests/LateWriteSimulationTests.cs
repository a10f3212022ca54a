using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Clusters whose PGs forget a write before its client repeats it.</summary>
public sealed class LateWriteSimulationTests
{
    [Fact]
    [Trait("Length", "long")]
    public void AForgottenWriteEndsInDoubtAndDoesNotRunAgain()
    {
        SimulationResult[] results =
        [
            .. Enumerable.Range(1, 30).Select(seed => new SimulationRun((ulong)seed, Scenario.Load("late")).Execute()),
        ];

        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Seed}: {result.Failure}"));
        Assert.Contains(results, result => result.Coverage.ContainsKey("osd.duplicate_too_old"));
    }
}
