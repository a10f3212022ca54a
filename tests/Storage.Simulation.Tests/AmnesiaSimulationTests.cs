using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Clusters whose disks lose writes that they have confirmed.</summary>
public sealed class AmnesiaSimulationTests
{
    [Theory]
    [Trait("Length", "long")]
    [InlineData("amnesia")]
    [InlineData("shard-amnesia")]
    [InlineData("devices")]
    [InlineData("shard-devices")]
    public void NothingIsLostAndTheSeedRepeatsItself(string mix)
    {
        FaultKind[] kinds = [FaultKind.LostWrites, FaultKind.OlderDisk, FaultKind.MisdirectedWrite];
        Scenario scenario = Scenario.Load(mix) with
        {
            Plan = new FaultPlan([
                .. kinds.Select(
                    (kind, i) =>
                        new Fault(
                            TimeSpan.FromSeconds(1 + (4 * i)),
                            kind,
                            [0, 47, 2, 0xFFFF],
                            TimeSpan.FromSeconds(0.2)
                        )
                ),
            ]),
        };
        SimulationResult result = new SimulationRun(1, scenario).Execute();
        Assert.True(result.Failure is null, result.Failure);
        Assert.All(kinds, kind => Assert.Contains($"fault.{kind}", result.Coverage.Keys));
        Assert.Equal(result.TraceHash, new SimulationRun(1, scenario).Execute().TraceHash);
    }

    [Theory]
    [Trait("Length", "long")]
    [InlineData("amnesia")]
    [InlineData("shard-amnesia")]
    public void WhatTwoOldDisksForgetIsKeptOrNamed(string mix)
    {
        Scenario scenario = Scenario.Load(mix) with { Plan = new FaultPlan([]), OldDisksShare = 1 };
        var seen = new Tracing.Coverage();
        string[] wanted = ["osd.forgotten_writes_adopted", "old_disks.served", "old_disks.kept", "old_disks.named"];
        for (ulong seed = 1; seed <= 20 && !wanted.All(seen.Counts.ContainsKey); seed++)
        {
            SimulationResult result = new SimulationRun(seed, scenario).Execute();
            Assert.True(result.Failure is null, result.Failure);
            seen.Add(result.Coverage);
        }

        Assert.All(wanted, path => Assert.Contains(path, seen.Counts.Keys));
    }
}
