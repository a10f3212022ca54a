using Storage.Simulation.Running;
using Xunit;

namespace Storage.Shares.Tests;

public sealed class ShareSimulationTests
{
    [Fact]
    [Trait("Length", "long")]
    public void ClientsCountAndKeepTheirFilesWhileGatewaysFailAndASeedRepeatsItself()
    {
        SimulationResult Run(int seed) => new SimulationRun((ulong)seed, Scenario.Load("shares")).Execute();
        SimulationResult[] results = [.. Enumerable.Range(1, 6).Select(Run)];

        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Seed}: {result.Failure}"));
        Assert.All(["share.relayed", "share.lock_expired", "share.snapshot_checked", "volume.owner_fenced"], path =>
            Assert.Contains(results, result => result.Coverage.ContainsKey(path))
        );
        Assert.Equal(results[0].TraceHash, Run(1).TraceHash);
    }

    [Fact]
    [Trait("Length", "long")]
    public void AClientWhoseReclaimWaitsForAPgUntilGraceWouldEndKeepsItsFile() =>
        Assert.Null(new SimulationRun(302294, Scenario.Load("shares")).Execute().Failure);

    [Fact]
    [Trait("Length", "long")]
    public void ARemovedFileIsGoneIfItsServerDiesJustAfterTheLastClose()
    {
        SimulationResult result = new SimulationRun(318766, Scenario.Load("shares")).Execute();

        Assert.Null(result.Failure);
        Assert.True(result.Coverage.ContainsKey("share.last_close_repeated"));
    }
}
