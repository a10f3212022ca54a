using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Whole clusters whose pool is removed, restored and purged, with crashes at each step.</summary>
public sealed class PoolTrashSimulationTests
{
    [Fact]
    [Sweep]
    public void ARestoredPoolHasAllItsData() =>
        SeedSweep.Run(Scenario.Load("trash"), 1, 4, ["trash.moved", "trash.purged", "trash.restored"]);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [Trait("Length", "long")]
    public void SoHasOneWithTiers(ulong seed)
    {
        Scenario scenario = MixDraw.Choose(Scenario.Load("tiering"), seed) with { TrashShare = 1 };
        SimulationResult result = new SimulationRun(seed, scenario).Execute();
        Assert.True(result.Failure is null, result.Failure);
        Assert.Equal(1, result.Coverage["trash.restored"]);
    }
}
