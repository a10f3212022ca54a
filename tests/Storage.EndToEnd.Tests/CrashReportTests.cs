using Storage.EndToEnd.Tests.Kit;
using Storage.Rpc.Admin;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class CrashReportTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task AnInjectedKillIsNoCrash()
    {
        await cluster.WholeAsync();
        long began = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        (await cluster.StorageAsync("fault", "kill", "osd.2", "--for", "1m")).Expect();
        (await cluster.StorageAsync("fault", "heal")).Expect();
        await cluster.WholeAsync();

        // Crashes are reported in their order, so the first one would be there once the second is.
        await cluster.KillAsync("osd.2");
        long killed = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        await cluster.StartAsync("osd.2");
        await cluster.WaitAsync("the report of the real kill", async () => await CountAsync(killed) > 0);

        Assert.Equal(1, await CountAsync(began));

        async Task<int> CountAsync(long since) =>
            (await cluster.Admin.CrashListAsync(new() { Name = "osd.2" })).Crashes.Count(crash =>
                crash.RestartedUnixMs >= since
            );
    }

    [Theory]
    [InlineData("osd.1", "osd.1")]
    [InlineData("mon.b", "mon.b")]
    [InlineData("nbd.0", "nbd.")]
    [InlineData("s3.0", "s3.")]
    [Trait("Length", "long")]
    public async Task ThreeKillsAreAWarningUntilTheyAreAcknowledgedAndAStopIsNoCrash(string daemon, string name)
    {
        await cluster.WholeAsync();
        await cluster.StopAsync(daemon);
        await cluster.StartAsync(daemon);
        long lastKill = 0;
        for (int i = 0; i < 3; i++)
        {
            await cluster.KillAsync(daemon);
            lastKill = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
            await cluster.StartAsync(daemon);
        }

        await cluster.WaitForCheckAsync("DAEMON_CRASHING");
        await cluster.WaitAsync("the report of the last process", async () =>
            (await cluster.Admin.CrashListAsync(new())).Crashes.Any(crash => crash.RestartedUnixMs >= lastKill)
        );

        Crash[] open = [.. (await cluster.Admin.CrashListAsync(new())).Crashes.Where(crash => !crash.Acknowledged)];
        Assert.Equal(3, open.Count(crash => crash.Daemon.StartsWith(name, StringComparison.Ordinal)));
        Assert.Contains(name, (await cluster.StorageAsync("health", "crashes")).Expect().Output);

        (await cluster.StorageAsync("health", "crashes", "--acknowledge")).Expect();
        Assert.DoesNotContain("DAEMON_CRASHING", (await cluster.StorageAsync("health", "--json")).Expect().Output);
    }
}
