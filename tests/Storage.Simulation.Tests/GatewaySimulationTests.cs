using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

public sealed class GatewaySimulationTests
{
    [Fact]
    public void GuestsOfTheRealCoreReadWhatTheModelAllowsAndASeedRepeatsItself()
    {
        SimulationResult Run(int seed) => new SimulationRun((ulong)seed, Scenario.Load("gateways")).Execute();
        SimulationResult[] results = [.. Enumerable.Range(1, 20).Select(Run)];

        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Seed}: {result.Failure}"));
        Assert.All(
            ["core.detached_by_force", "core.written_to_cache", "core.read_ahead", "core.held_back", "core.encrypted"],
            path => Assert.Contains(results, result => result.Coverage.ContainsKey(path))
        );
        Assert.All(results[..4], result => Assert.Equal(result.TraceHash, Run((int)result.Seed).TraceHash));
    }

    [Fact]
    [Trait("Length", "long")]
    public void GuestsThatConnectWhileThePoolTakesNoWritesReadWhatTheModelAllows()
    {
        using var output = new StringWriter();
        var request = new SimulationRequest
        {
            LastSeed = 25,
            Scenario = Scenario.Load("read-only"),
            RequiredCoverage = ["core.opened_unlisted"],
        };
        Assert.True(SimulationRunner.Run(request, output) == 0, output.ToString());
    }

    [Fact]
    [Trait("Length", "long")]
    public void TheMapTellsWhichGatewaysLiveAfterFaultsAndUpgrades()
    {
        SimulationResult[] results =
        [
            .. Enumerable
                .Range(1, 6)
                .Select(seed => new SimulationRun((ulong)seed, Scenario.Load("beacons")).Execute()),
        ];

        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Seed}: {result.Failure}"));
        Assert.Contains(results, result => result.Coverage.ContainsKey("gateway.death_checked"));
        Assert.Contains(results, result => result.Coverage.ContainsKey("operator.upgrade_finished"));
    }
}
