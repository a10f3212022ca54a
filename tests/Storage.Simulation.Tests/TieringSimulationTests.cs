using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Whole clusters whose objects move between tiers under faults.</summary>
public sealed class TieringSimulationTests
{
    [Fact]
    [Sweep]
    public void EachObjectEndsInOneTierWhateverInterruptsItsMoves() =>
        SeedSweep.Run(
            Scenario.Load("tiering"),
            3,
            20,
            [
                "ambush.MoveStep",
                "check.sharing_Moved",
                "osd.move_called_off",
                "osd.move_handed_over",
                "osd.place_entered",
                "osd.stub_removed",
                "tier.directory_handed_over",
            ]
        );

    [Fact]
    [Trait("Length", "long")]
    public void ADrawnRunReplaysFromItsFile()
    {
        Scenario tiering = Scenario.Load("tiering");
        for (ulong seed = 1; seed <= 2; seed++)
        {
            SimulationResult drawn = new SimulationRun(seed, tiering).Execute();
            string file = ScenarioFile.Write(MixDraw.Choose(tiering, seed) with { Plan = drawn.Plan });
            Assert.Equal(
                drawn.TraceHash,
                new SimulationRun(seed, ScenarioFile.Parse(file, "copy")).Execute().TraceHash
            );
        }
    }

    // In this seed a disk is replaced in a pool with tiers, so the new disk lacks the first maps.
    [Fact]
    public void APgThatWasNeverActiveLearnsItsPastFromOsdsWithoutACopy()
    {
        SimulationResult result = new SimulationRun(276336906, Scenario.Load("tiering")).Execute();

        Assert.True(result.Failure is null, result.Failure);
        Assert.Contains("fault.ReplaceDisk", result.Coverage.Keys);
        Assert.DoesNotContain("gap.former_disk_declared_lost", result.Coverage.Keys);
    }

    [Theory]
    [InlineData("""{ "tiers": ["fast"] }""", "is no tier")]
    [InlineData("""{ "tiers": ["4+2"], "upgrade_share": 0 }""", "min_osds must be at least 6")]
    [InlineData("""{ "tiers": [3] }""", "upgrade_share")]
    [InlineData("""{ "tiers": [3], "device_classes": 3 }""", "1 or 2")]
    [InlineData("""{ "device_classes": 2 }""", "needs a list of tiers")]
    public void WhatCannotHaveTiersIsRefusedByName(string file, string expected)
    {
        var error = Assert.Throws<FormatException>(() => ScenarioFile.Parse(file, "mine"));
        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
    }
}
