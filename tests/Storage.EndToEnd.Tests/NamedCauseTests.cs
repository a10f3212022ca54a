using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

/// <summary>Whoever is refused or kept waiting can learn why.</summary>
[Collection(ClusterCollection.Name)]
public sealed class NamedCauseTests(ClusterFixture shared)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task TheGatewaysLogNamesTheVolumeThatHasMetItsPoolsQuota()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "quota", 50, "--mons", "1");
        byte[] data = new byte[1 << 20];
        new Random(59).NextBytes(data);
        using NbdClient disk = await NbdClient.ConnectAsync(cluster.NbdPort, "demo");
        await disk.WriteAsync(0, data);
        await cluster.OkAsync("pool", "set", "volumes", "quota_bytes", "512KiB");

        long offset = 0;
        await cluster.WaitAsync("a write is refused", async () =>
            await Record.ExceptionAsync(() => disk.WriteAsync(offset += data.Length, data)) is not null
        );

        await cluster.WaitAsync("the log has the cause", async () =>
            (await File.ReadAllTextAsync(Path.Combine(cluster.Data, "log/nbd.0.log"))).Contains(
                "demo has found no space, because its pool is at its quota",
                StringComparison.Ordinal
            )
        );
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task ACommandSaysThatItWaitsForAPoolAndEndsWhenThatServesAgain()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "waiting", 50, "--mons", "1");
        await cluster.OkAsync("daemon", "kill", "osd.0", "osd.1");
        Task<Tool.Result> creation = cluster.StorageAsync("volume", "create", "late", "--size", "1MiB");
        await cluster.WaitAsync("the OSD reports that a request waits", async admin =>
            (await admin.StatusAsync(new())).Checks.Any(check => check.Code == "SLOW_OPS")
        );
        await cluster.OkAsync("daemon", "start", "osd.0", "osd.1");

        Assert.Contains("the command goes on waiting", (await creation).Expect().Error, StringComparison.Ordinal);
    }
}
