using Grpc.Core;
using Storage.EndToEnd.Tests.Kit;
using Storage.Rpc.Admin;

namespace Storage.EndToEnd.Tests;

/// <summary>Every way to remove a pool asks what depends on it. <c>DependencyTableTests</c> has the rules.</summary>
[Collection(ClusterCollection.Name)]
public sealed class DependentTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task TheCommandTheRehearsalAndTheAdminApiNameACloneInAnotherPool()
    {
        const string Advice = "'storage volume flatten heir'";
        await cluster.WholeAsync();
        await RunAsync("pool create ancestors --application block --pg-num 1");
        await RunAsync("volume create ancestors/golden --size 1MiB");
        await RunAsync("volume snapshot create ancestors/golden@v1");
        await RunAsync("volume clone ancestors/golden@v1 heir");
        await RunAsync("volume rm ancestors/golden --with-snapshots --now");

        Assert.Contains(
            Advice,
            (await cluster.StorageAsync("pool", "rm", "ancestors", "--yes-i-really-mean-it")).Error
        );
        Assert.Contains(
            Advice,
            (await cluster.StorageAsync("rehearse", "pool rm ancestors", "--json"))
                .Expect()
                .Output.Replace("\\u0027", "'")
        );
        using var admin = new AdminClient([$"127.0.0.1:{cluster.PortBase + 10}"]);
        var request = new PoolRemoveRequest
        {
            Name = "ancestors",
            Confirmed = true,
            Now = true,
        };
        RpcException refusal = await Assert.ThrowsAsync<RpcException>(async () => await admin.PoolRemoveAsync(request));
        Assert.Equal(StatusCode.FailedPrecondition, refusal.StatusCode);
        Assert.Contains(Advice, refusal.Status.Detail);

        await RunAsync("volume flatten heir");
        await admin.PoolRemoveAsync(request);
        await RunAsync("volume rm heir --now");
    }

    private async Task RunAsync(string command) => (await cluster.StorageAsync(command.Split(' '))).Expect();
}
