using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>The scenarios in <c>cluster/faults/simulation</c>, most of which are dense in faults of disks.</summary>
public sealed class ScenarioFileSimulationTests
{
    [Theory]
    [Trait("Length", "long")]
    [InlineData("destroyed-blocks", "fault.DestroyBlock")]
    [InlineData("forgetful-disks", "fault.LostWrites")]
    [InlineData("filling-disks", "fault.FullDisk")]
    [InlineData("rotting-disks", "fault.DamageCopies")]
    public void TheClusterHeals(string file, string fault)
    {
        SimulationResult[] results = [.. Enumerable.Range(1, 3).Select(seed => Run(file, (ulong)seed))];

        Assert.Contains(results, result => result.Coverage.ContainsKey(fault));
    }

    // In this seed the damage beyond repair first shows when the faults are over and the clients have ended.
    [Fact]
    public void AnObjectWithoutASoundBlockWaitsForTheOperator() =>
        Assert.Equal(1, Run("destroyed-blocks", 7005257).Coverage["damage.outrun"]);

    // In this seed no copy of an object is whole, and it is mended block by block.
    [Fact]
    public void AnObjectWithoutAWholeCopyIsMended() =>
        Assert.Contains("osd.object_mended", Run("rotting-disks", 8020626).Coverage.Keys);

    // In this seed a write reaches two shards of three, one of these rots, and the client sends the write again.
    [Fact]
    public void AWriteThatIsInTheLogIsNotRefusedAsUndone() =>
        Assert.Equal(1, Run("rotting-disks", 9041444, "2+1").Coverage["client.in_doubt"]);

    // In this seed blocks of shards are mended in place, which parts them from their clones.
    [Fact]
    public void ABlockThatASurveyHasMendedIsSharedAgain()
    {
        SimulationResult result = Run("rotting-disks", 9121957, "2+1");

        Assert.Equal((2, 1), (result.Coverage["osd.blocks_mended"], result.Coverage["osd.blocks_reshared"]));
    }

    // In this seed strays are removed, and damaged objects are read half by half.
    [Fact]
    public void NoReadWaitsForAStrayThatWasRemoved()
    {
        SimulationResult result = RunOnTiers("destroyed-blocks", 10000367);

        Assert.All(["osd.gather_halved", "osd.stray_removed", "osd.object_salvaged"], path =>
            Assert.Contains(path, result.Coverage.Keys)
        );
        Assert.InRange(result.Coverage["time.clean_ms"], 0, 10_000);
    }

    [Theory]
    [Trait("Length", "long")]
    [InlineData(11000548)]
    [InlineData(11000776)]
    public void DamageBesideAMoveWaitsForTheOperatorAndStopsNobodyElse(ulong seed) =>
        Assert.Equal(1, RunOnTiers("destroyed-blocks", seed).Coverage["damage.outrun"]);

    // In this seed splits make so many PGs that their scheduled scrubs take nearly all places.
    [Fact]
    [Trait("Length", "long")]
    public void MovedDataIsComparedAlthoughItsScrubIsRefusedOften() =>
        Assert.InRange(RunOnTiers("forgetful-disks", 11000340).Coverage["osd.scrub_refused"], 20, 500);

    [Theory]
    [InlineData(12000063)] // a member's disk goes back to the shard that it had before the interval began
    [InlineData(12000364)] // the only member of an interval that is up has an older disk
    public void ADiskThatHasGoneBackIsNotTheOneThatServed(ulong seed) =>
        Assert.Contains(RunOnTiers("forgetful-disks", seed).Coverage.Keys, key =>
            key is "fault.LostWrites" or "fault.OlderDisk"
        );

    // In this seed a member loses a recovered object again, just after its PG has become clean.
    [Fact]
    public void WhatADiskLosesAfterItsPgWasCleanIsRecoveredAgain() =>
        Assert.Contains("fault.LostWrites", Run("forgetful-disks", 12000575).Coverage.Keys);

    // In this seed a PG is woken after its pool's removal, and still has lost objects to forget.
    [Fact]
    public void APgThatWasRemovedWritesNothing() =>
        Assert.Contains("osd.object_salvaged", Run("destroyed-blocks", 11000332, "2+1").Coverage.Keys);

    // In this seed a full primary refuses the write that would have told its members what is committed.
    [Fact]
    public void MembersFreeWhatUndoesAWriteThoughTheNextOneIsRefused() =>
        Assert.Contains("fault.FullDisk", Run("filling-disks", 276330608, "2+1").Coverage.Keys);

    // In this seed an OSD recovers an object and gets an empty disk, and then a split leaves the PG without objects.
    [Fact]
    public void ACopyThatWentWithItsDiskDoesNotOutdateAReceipt() =>
        Assert.Contains("fault.ReplaceDisk", RunOnTiers("filling-disks", 276330286).Coverage.Keys);

    // In this seed a short lease has just ended when the last listing is compared with the disks.
    [Fact]
    public void APgBetweenTwoLeasesStillHasItsObjects() =>
        Assert.Contains("osd.lease_missing", RunOnTiers("filling-disks", 276331158).Coverage.Keys);

    // In this seed a link has lost packets, and the network heals before the monitors' verdict is due.
    [Fact]
    [Trait("Length", "long")]
    public void NoOsdIsSetAsideForAPastLossOfPackets()
    {
        SimulationResult result = Run("sim-bad-cables", 926861994);

        Assert.Equal(1, result.Coverage["check.links_recover"]);
        Assert.DoesNotContain("mon.set_aside", result.Coverage.Keys);
    }

    // The link between two OSDs loses 11 % for 70 s. A run passes only if all OSDs are back at its end.
    [Fact]
    public void AnOsdThatIsSetAsideForALastingLossOfPacketsReturns()
    {
        var loss = new Fault(TimeSpan.FromSeconds(3), FaultKind.BadLink, [0, 1, 1, 1], TimeSpan.FromSeconds(70));
        SimulationResult result = Run(Scenario.Load("links") with { Plan = new FaultPlan([loss]) }, 1);

        Assert.Equal(1, result.Coverage["mon.set_aside"]);
    }

    private static SimulationResult RunOnTiers(string file, ulong seed) =>
        Run(Load(file) with { Tiers = [TierShape.Parse("2+1"), TierShape.Parse("3")] }, seed);

    private static Scenario Load(string file) =>
        Scenario.Load(Checkout.PathOf($"cluster/faults/simulation/{file}.json"));

    private static SimulationResult Run(string file, ulong seed, string? code = null) =>
        Run(code is null ? Load(file) : ErasureScenarios.WithRedundancy(Load(file), code), seed);

    private static SimulationResult Run(Scenario scenario, ulong seed)
    {
        SimulationResult result = new SimulationRun(seed, scenario).Execute();
        Assert.True(result.Failure is null, result.Failure);
        return result;
    }
}
