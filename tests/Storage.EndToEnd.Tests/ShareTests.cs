using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Amazon.S3;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Shares through the cluster's gateway, with libnfs as the client.</summary>
[Collection(ClusterCollection.Name)]
public sealed class ShareTests(ClusterFixture cluster)
{
    [FactWith("nfs-cp", "nfs-ls")]
    public async Task FilesOutliveAKilledGatewayAndComeBackFromASnapshotAndFromABackup()
    {
        await cluster.WholeAsync();
        string file = cluster.TempFile("shared");
        await TestFiles.RandomAsync(file, (9 << 20) + 123, 7);
        string url = await UrlAsync("share", "create", "team", "--size", "256MiB", "--allow", "127.0.0.0/8");
        (await Tool.RunAsync("nfs-cp", file, Below(url, "first"))).Expect();
        (await cluster.StorageAsync("volume", "snapshot", "create", "team@one")).Expect();
        (await Tool.RunAsync("nfs-cp", file, Below(url, "second"))).Expect();

        string gateway = (await cluster.DaemonNamesAsync()).First(name =>
            name.StartsWith("nbd", StringComparison.Ordinal)
        );
        await cluster.KillAsync(gateway);
        await cluster.StartAsync(gateway);
        await AssertSameAsync(file, Below(url, "second"));
        await AssertSameAsync(file, Below(url, ".snapshots/one/first"));
        Assert.DoesNotContain(
            "second",
            (await Tool.RunAsync("nfs-ls", Below(url, ".snapshots/one"))).Expect().Output,
            StringComparison.Ordinal
        );
        (await cluster.StorageAsync("share", "check", "team", "--read-data")).Expect();

        using AmazonS3Client s3 = cluster.S3Client(cluster.S3);
        await s3.PutBucketAsync("shares");
        await WithKeysAsync("volume", "backup", "create", "team", "-b", "shares");
        await WithKeysAsync("volume", "restore", "team", "restored", "-b", "shares");
        await AssertSameAsync(
            file,
            Below(await UrlAsync("share", "allow", "restored", "127.0.0.1", "--read-only"), "second")
        );

        (await cluster.StorageAsync("share", "rm", "team", "--force", "--now", "--with-snapshots")).Expect();
        (await cluster.StorageAsync("share", "rm", "restored", "--force", "--now")).Expect();
    }

    [Fact]
    public async Task AGatewayAnswersOnlyThoseWhomAShareAdmitsAndOutlivesBrokenRecords()
    {
        await cluster.WholeAsync();
        using JsonDocument made = await cluster.JsonAsync("share", "create", "closed", "--size", "32MiB");
        int port = made.RootElement.GetProperty("port").GetInt32();
        byte[] ping = Words(7, 0, 2, 100_003, 4, 0, 0, 0, 0, 0);
        byte[] whole = [.. Words(0x8000_0028), .. ping];
        byte[] pong = Words(0x8000_0018, 7, 1, 0, 0, 0, 0);
        byte[] denial = Words(0x8000_0014, 7, 1, 1, 1, 5);
        await cluster.WaitAsync("the share's port", async () =>
            await TryExchangeAsync(port, whole, pong.Length) is not null
        );
        Assert.Equal(denial, await TryExchangeAsync(port, whole, pong.Length));

        (await cluster.StorageAsync("share", "allow", "closed", "127.0.0.1")).Expect();
        await cluster.WaitAsync("the new rule", async () =>
            await TryExchangeAsync(port, whole, pong.Length) is { } reply && reply.SequenceEqual(pong)
        );
        byte[] fragments = [.. Words(12), .. ping[..12], .. Words(0x8000_001C), .. ping[12..]];
        Assert.Equal(pong, await TryExchangeAsync(port, fragments, pong.Length));
        foreach (
            byte[] broken in (byte[][])
                [Words(0xFFFF_FFFF, 1), Words(0, 0), Words(0x8000_0004, 7), [.. "GET / HTTP/1.1\r\n\r\n"u8]]
        )
        {
            Assert.Empty((await TryExchangeAsync(port, broken, 1))!);
        }

        // A client that is connected loses its connection with its rule.
        using var connected = new TcpClient();
        await connected.ConnectAsync(IPAddress.Loopback, port);
        Assert.Equal(pong, await ExchangeAsync(connected, whole, pong.Length));
        (await cluster.StorageAsync("share", "deny", "closed", "127.0.0.1")).Expect();
        Assert.Empty(await ExchangeAsync(connected, [], 1));
        (await cluster.StorageAsync("share", "rm", "closed", "--force", "--now")).Expect();
    }

    private static byte[] Words(params uint[] words) =>
        [.. words.SelectMany(word => BitConverter.GetBytes(word).Reverse())];

    private static string Below(string url, string path) => url.Replace("?", $"/{path}?", StringComparison.Ordinal);

    // Returns fewer bytes only if the server has closed the connection.
    private static async Task<byte[]> ExchangeAsync(TcpClient client, byte[] sent, int wanted)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        await client.GetStream().WriteAsync(sent, patience.Token);
        var reply = new byte[wanted];
        try
        {
            return reply[
                ..await client.GetStream().ReadAtLeastAsync(reply, wanted, throwOnEndOfStream: false, patience.Token)
            ];
        }
        catch (IOException e)
            when (e.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionReset })
        {
            return [];
        }
    }

    // Returns null if nobody listens.
    private static async Task<byte[]?> TryExchangeAsync(int port, byte[] sent, int wanted)
    {
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(IPAddress.Loopback, port);
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionRefused)
        {
            return null;
        }

        return await ExchangeAsync(client, sent, wanted);
    }

    private async Task<string> UrlAsync(params string[] command)
    {
        using JsonDocument share = await cluster.JsonAsync(command);
        string url = share.RootElement.GetProperty("url").GetString()!;
        await WaitForAsync(url);
        return url;
    }

    private Task WaitForAsync(string url) =>
        cluster.WaitAsync($"an answer from {url}", async () => (await Tool.RunAsync("nfs-ls", url)).ExitCode == 0);

    private async Task AssertSameAsync(string file, string url)
    {
        string copy = cluster.TempFile("shared-copy");
        File.Delete(copy);
        await WaitForAsync(url[..url.LastIndexOf('/')] + url[url.IndexOf('?', StringComparison.Ordinal)..]);
        (await Tool.RunAsync("nfs-cp", url, copy)).Expect();
        (await Tool.RunAsync("cmp", file, copy)).Expect();
    }

    private async Task WithKeysAsync(params string[] arguments) =>
        (
            await Tool.RunAsync(
                new Dictionary<string, string>(cluster.AwsEnvironment) { ["AWS_ENDPOINT_URL"] = cluster.S3 },
                Path.Combine(cluster.Root, "cluster/storage"),
                ["--data", cluster.Data, .. arguments]
            )
        ).Expect();
}
