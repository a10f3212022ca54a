using Storage.Cluster;
using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Whole clusters with erasure-coded pools under faults.</summary>
public sealed class ErasureSimulationTests
{
    [Fact]
    [Sweep]
    public void ShardsStayConsistentUnderFaultsWithEveryCode() =>
        SeedSweep.Run(
            Scenario.Load("erasure"),
            8,
            80,
            [
                "code.2+1",
                "code.4+2",
                "code.8+3",
                "check.rows",
                "check.decoded",
                "ambush.SomeShardsWritten",
                "ambush.SomeShardsActivated",
                "fault.ReplaceDisk",
                "osd.damage_repaired",
                "osd.shard_changed",
                "osd.shard_decoded",
                "osd.shard_late",
                "osd.waited_for_old_blocks",
                "osd.write_undone",
            ]
        );

    [Fact]
    [Trait("Length", "long")]
    public void ADrawnRunReplaysFromItsFile()
    {
        Scenario erasure = Scenario.Load("erasure");
        for (ulong seed = 1; seed <= 4; seed++)
        {
            SimulationResult drawn = new SimulationRun(seed, erasure).Execute();
            string file = ScenarioFile.Write(MixDraw.Choose(erasure, seed) with { Plan = drawn.Plan });
            Assert.Equal(
                drawn.TraceHash,
                new SimulationRun(seed, ScenarioFile.Parse(file, "copy")).Execute().TraceHash
            );
        }
    }

    [Theory]
    [InlineData("default")]
    [InlineData("erasure")]
    public void EverySeedKeepsTheCodeThatWasAskedFor(string name)
    {
        Scenario scenario = ErasureScenarios.WithRedundancy(Scenario.Load(name), "8+3");
        Assert.All(Enumerable.Range(1, 200).Select(seed => MixDraw.Choose(scenario, (ulong)seed)), chosen =>
        {
            chosen.Validate();
            Assert.Equal("8+3", chosen.Layout?.ToString());
            Assert.InRange(chosen.MinOsds, 11, 14);
        });
    }

    [Fact]
    public void AFileNamesItsCodeAnywhereAndMayHaveTheFieldsOfOlderReleases()
    {
        Scenario scenario = ScenarioFile.Parse(
            """{ "osds": 7, "stripe_unit": 8192, "other_bytes_share": 0.5, "redundancy": "4+2" }""",
            "mine"
        );
        Assert.Equal(new StripeLayout(4, 2, 8192), scenario.Layout);
        Assert.Equal((7, 7, 6, 5), (scenario.MinOsds, scenario.MaxOsds, scenario.Size, scenario.MinSize));
    }

    [Theory]
    [InlineData("""{ "redundancy": "4" }""", "write K+M")]
    [InlineData("""{ "redundancy": "17+2" }""", "2 to 16 data shards")]
    [InlineData("""{ "redundancy": "4+2", "size": 3 }""", "size must be 6")]
    [InlineData("""{ "redundancy": "4+2", "stripe_unit": 5000 }""", "power of two")]
    [InlineData("""{ "redundancy": "4+2", "sites": 2 }""", "stretched")]
    [InlineData("""{ "redundancy": "4+2", "upgrade_share": 1 }""", "upgrade_share")]
    [InlineData("""{ "redundancy": "4+2", "osds": 0 }""", "no pool")]
    [InlineData("""{ "stripe_unit": 8192 }""", "needs redundancy")]
    public void WhatCannotHaveACodeIsRefusedByName(string file, string expected)
    {
        var error = Assert.Throws<FormatException>(() => ScenarioFile.Parse(file, "mine"));
        Assert.Contains(expected, error.Message, StringComparison.Ordinal);
    }
}
