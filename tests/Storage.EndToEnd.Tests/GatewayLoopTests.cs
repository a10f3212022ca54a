using System.Text.Json;
using System.Text.Json.Nodes;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

/// <summary>A real gateway whose volumes are on several loops.</summary>
[Collection(ClusterCollection.Name)]
public sealed class GatewayLoopTests(ClusterFixture cluster)
{
    private static readonly HttpClient s_http = new();

    [Fact]
    public async Task VolumesOnSeveralLoopsOutliveANewProgramAndAKill()
    {
        await cluster.WholeAsync();
        string[] volumes = await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => cluster.VolumeAsync("16MiB")));
        NbdClient[] guests = await ConnectAsync(volumes);
        await WriteAsync(guests, version: 1);
        await AssertSpreadAsync();

        using JsonDocument daemons = await cluster.JsonAsync("daemons");
        JsonElement gateway = daemons
            .RootElement.EnumerateArray()
            .Single(daemon => daemon.GetProperty("name").GetString() == "nbd.0");
        string started = await StartOfGatewayAsync();
        (await Tool.RunAsync("/bin/sh", "-c", $"kill -HUP {gateway.GetProperty("pid")}")).Expect();
        await cluster.WaitAsync("the new program", async () =>
            await StartOfGatewayAsync() is { Length: > 0 } now && now != started
        );
        await WriteAsync(guests, version: 2);
        await AssertSpreadAsync();

        // Before any guest is back, the next life has opened their volumes again. It then takes over its old locks.
        await cluster.KillAsync("nbd.0");
        Array.ForEach(guests, guest => guest.Dispose());
        await cluster.StartAsync("nbd.0");
        await AssertSpreadAsync();
        await cluster.WaitAsync("the volumes of the last life", async () =>
            string.Concat(await ScrapeAsync()) is var page && volumes.All(page.Contains)
        );
        guests = await ConnectAsync(volumes);
        for (int i = 0; i < guests.Length; i++)
        {
            Assert.Equal(Block(i, version: 2), await guests[i].ReadAsync(0, 4096));
        }

        await WriteAsync(guests, version: 3);
        await Task.WhenAll(guests.Select(guest => guest.DisconnectAsync()));
        Array.ForEach(guests, guest => guest.Dispose());
        await cluster.WaitAsync("the volumes to be closed", async () =>
            (await cluster.StorageAsync("volume", "rm", volumes[1])).ExitCode == 0
        );
    }

    [Theory]
    [InlineData("nbd", "0")]
    [InlineData("s3", "65")]
    public async Task ANumberOfLoopsOutOfRangeIsRefused(string role, string loops) =>
        Assert.Contains(
            $"--loops {loops}: 1 to 64 are possible",
            (await cluster.PlainAsync(role, "run", "--data", Path.Combine(cluster.Data, $"{role}.0"), "--loops", loops))
                .Expect(1)
                .Error,
            StringComparison.Ordinal
        );

    private static byte[] Block(int guest, int version)
    {
        byte[] bytes = new byte[4096];
        new Random((guest * 100) + version).NextBytes(bytes);
        return bytes;
    }

    private static Task WriteAsync(NbdClient[] guests, int version) =>
        Task.WhenAll(guests.Select((guest, i) => guest.WriteAsync(0, Block(i, version))));

    private Task<NbdClient[]> ConnectAsync(string[] volumes) =>
        Task.WhenAll(volumes.Select(volume => NbdClient.ConnectAsync(cluster.NbdPort, volume)));

    private Task AssertSpreadAsync() =>
        cluster.WaitAsync("volumes on several loops", async () =>
            (await ScrapeAsync()).Count(line =>
                line.StartsWith("storage_gateway_loop_volumes{", StringComparison.Ordinal)
                && !line.EndsWith(" 0", StringComparison.Ordinal)
            ) >= Math.Min(2, Environment.ProcessorCount)
        );

    private async Task<string> StartOfGatewayAsync() =>
        Array.Find(await ScrapeAsync(), line => line.StartsWith("storage_daemon_start_", StringComparison.Ordinal))
        ?? "";

    // Empty while the monitors do not know the gateway's present address.
    private async Task<string[]> ScrapeAsync()
    {
        string targets = await s_http.GetStringAsync($"http://127.0.0.1:{cluster.PortBase + 15}/metrics/targets");
        JsonNode? gateway = JsonNode
            .Parse(targets)!
            .AsArray()
            .FirstOrDefault(target => $"{target!["labels"]!["role"]}" == "nbd");
        try
        {
            return gateway is null
                ? []
                : (await s_http.GetStringAsync($"http://{gateway["targets"]![0]}/metrics")).Split('\n');
        }
        catch (HttpRequestException)
        {
            return [];
        }
    }
}
