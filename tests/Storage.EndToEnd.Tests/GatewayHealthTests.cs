using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class GatewayHealthTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task AKilledGatewayIsInHealthUntilItIsForgottenAndAStoppedOneNever()
    {
        await cluster.WholeAsync();
        string nbd = $"nbd.{Environment.MachineName}:{cluster.NbdPort}";
        await cluster.StopAsync("s3.0");
        await cluster.KillAsync("nbd.0");
        await cluster.WaitForCheckAsync("GATEWAY_DOWN");

        Assert.Matches(
            @"^HEALTH_WARN gateway nbd\.\S+ is down since \d\d:\d\d UTC\n"
                + @" +what to do: .*\n +1 of 1 nbd gateway down\n$",
            await TextAsync("health")
        );
        Assert.Contains($"1 down ({nbd})", await TextAsync("status"));
        Assert.Contains($"gateway {nbd} is down", (await cluster.StorageAsync("upgrade", "status")).Expect().Error);
        using JsonDocument status = await cluster.JsonAsync("status");
        Assert.Equal(0, status.RootElement.GetProperty("gateways").GetProperty("up").GetInt32());

        await TextAsync("gateway", "rm", nbd);
        Assert.Equal("HEALTH_OK", (await TextAsync("health")).Trim());
        await cluster.StartAsync("nbd.0", "s3.0");
        await cluster.WaitAsync("its return", async () => (await TextAsync("gateway", "ls")).Contains(nbd));
    }

    private async Task<string> TextAsync(params string[] arguments) =>
        (await cluster.StorageAsync(arguments)).Expect().Output;
}
