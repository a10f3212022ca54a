using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Faults destroy no more than every pool of the cluster survives.</summary>
public sealed class LossBudgetTests
{
    [Fact]
    [Trait("Length", "long")]
    public void ADiskIsReplacedOnlyWhileTheFragilePoolHasBothCopies()
    {
        // While osd.0 is away, osd.1 alone serves some PGs of the fragile pool.
        Scenario scenario = Scenario.Load("fragile") with
        {
            MinOsds = 3,
            MaxOsds = 3,
            Varies = false,
            UpgradeShare = 0,
            Duration = TimeSpan.FromSeconds(20),
            Plan = new FaultPlan([
                At(1, FaultKind.CrashOsd, 0, 4),
                At(4, FaultKind.ReplaceDisk, 1, 1),
                At(15, FaultKind.ReplaceDisk, 1, 1),
            ]),
        };

        SimulationResult result = new SimulationRun(1, scenario).Execute();

        Assert.True(result.Failure is null, result.Failure);
        Assert.Equal((1, 1), (result.Coverage["fault.ReplaceDisk.skipped"], result.Coverage["fault.ReplaceDisk"]));
    }

    private static Fault At(double seconds, FaultKind kind, int osd, double lasting) =>
        new(TimeSpan.FromSeconds(seconds), kind, [osd, 1, 0, 0], TimeSpan.FromSeconds(lasting));
}
