using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Amazon.S3;
using Storage.Block;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Shares through the cluster's gateway, with libnfs as the client.</summary>
[Collection(ClusterCollection.Name)]
public sealed class ShareTests(ClusterFixture cluster)
{
    [FactWith("nfs-cp", "nfs-ls")]
    [Trait("Clients", "both")]
    public async Task FilesOutliveAKilledGatewayAndComeBackFromASnapshotAndFromABackup()
    {
        await cluster.WholeAsync();
        string file = cluster.TempFile("shared");
        await TestFiles.RandomAsync(file, (9 << 20) + 123, 7);
        NfsFiles team = await FilesAsync("share", "create", "team", "--size", "256MiB", "--allow", "127.0.0.0/8");
        await team.PutAsync(file, "first");
        (await cluster.StorageAsync("volume", "snapshot", "create", "team@one")).Expect();
        await team.PutAsync(file, "second");

        string gateway = (await cluster.DaemonNamesAsync()).First(name =>
            name.StartsWith("nbd", StringComparison.Ordinal)
        );
        await cluster.KillAsync(gateway);
        await cluster.StartAsync(gateway);
        await team.AssertSameAsync(file, "second");
        await team.AssertSameAsync(file, ".snapshots/one/first");
        Assert.DoesNotContain("second", await team.ListAsync(".snapshots/one"), StringComparison.Ordinal);
        (await cluster.StorageAsync("share", "check", "team", "--read-data")).Expect();

        using AmazonS3Client s3 = cluster.S3Client(cluster.S3);
        await s3.PutBucketAsync("shares");
        await WithKeysAsync("volume", "backup", "create", "team", "-b", "shares");
        await WithKeysAsync("volume", "restore", "team", "restored", "-b", "shares");
        NfsFiles restored = await FilesAsync("share", "info", "restored");
        await restored.AssertSameAsync(file, "second");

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
        Assert.Equal(denial, await TryExchangeAsync(port, whole, pong.Length));

        (await cluster.StorageAsync("share", "allow", "closed", "127.0.0.1")).Expect();
        Assert.Equal(pong, await TryExchangeAsync(port, whole, pong.Length));
        byte[] fragments = [.. Words(12), .. ping[..12], .. Words(0x8000_001C), .. ping[12..]];
        Assert.Equal(pong, await TryExchangeAsync(port, fragments, pong.Length));
        Assert.Equal(pong, await TryExchangeAsync(port, [.. Words(40), .. ping, .. Words(0x8000_0000)], pong.Length));
        foreach (
            byte[] broken in (byte[][])
                [
                    Words(0xFFFF_FFFF, 1),
                    Words(0, 0),
                    Words(0x8000_0000),
                    Words(0x8000_0004, 7),
                    [.. "GET / HTTP/1.1\r\n\r\n"u8],
                ]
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

    [FactWith("nfs-cp", "nfs-ls")]
    public async Task ARuleMapsUsersAndAnOperatorSeesAndEvictsAMachine()
    {
        await cluster.WholeAsync();
        string file = cluster.TempFile("mapped");
        await TestFiles.RandomAsync(file, 1000, 9);
        NfsFiles share = await FilesAsync(
            "share create seen --size 32MiB --allow 127.0.0.1 --all_squash --anonuid 4711 --anongid 4712".Split(' ')
        );
        await share.PutAsync(file, "mapped");
        Assert.Matches(@"4711\s+4712", await share.ListAsync(""));

        using JsonDocument info = await cluster.JsonAsync("share", "info", "seen");
        using var kept = new TcpClient();
        await kept.ConnectAsync(IPAddress.Loopback, info.RootElement.GetProperty("port").GetInt32());
        await CallAsync(kept, Record(1, 100_005, 1, Opaque("/"u8)));
        using JsonDocument listed = await cluster.JsonAsync("share", "clients", "seen");
        JsonElement machine = Assert.Single(listed.RootElement.EnumerateArray());
        Assert.Equal(
            ("127.0.0.1", "3"),
            (machine.GetProperty("address").GetString(), machine.GetProperty("version").GetString())
        );

        (await cluster.StorageAsync("share", "evict", "seen", "127.0.0.1")).Expect();
        Assert.Empty(await ExchangeAsync(kept, [], 1));
        (await cluster.StorageAsync("share", "rm", "seen", "--force", "--now")).Expect();
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task AShareWithoutItsPassphraseIsCalledUnservedAndEndsAConnectionThatWaitsForIt()
    {
        await cluster.WholeAsync();
        string key = cluster.TempFile("locked.key");
        await File.WriteAllTextAsync(key, "no gateway has this");
        using JsonDocument made = await cluster.JsonAsync([
            .. "share create locked --size 32MiB --allow 127.0.0.1 --encrypt --key-file".Split(' '),
            key,
        ]);
        Task<byte[]?> waiting = TryExchangeAsync(
            made.RootElement.GetProperty("port").GetInt32(),
            Record(7, 100_003, 1, []),
            16
        );

        await cluster.WaitAsync("the state unserved", async () =>
            (await cluster.StorageAsync("share", "ls")).Expect().Output.Contains("unserved", StringComparison.Ordinal)
        );
        Assert.Contains(
            "the gateway has no key for it",
            (await cluster.StorageAsync("share", "info", "locked")).Expect().Output.Split("its clients wait:")[1]
        );
        Assert.Empty((await waiting)!);
        (await cluster.StorageAsync("share", "rm", "locked", "--force", "--now")).Expect();
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task ALateFirstCallOfNfs3EndsItsConnectionBecauseNewerCallsMayHaveGoneAnotherWay()
    {
        await cluster.WholeAsync();
        using JsonDocument made = await cluster.JsonAsync(
            "share create late --size 32MiB --allow 127.0.0.1".Split(' ')
        );
        int port = made.RootElement.GetProperty("port").GetInt32();
        static byte[] Call(uint version, uint procedure) =>
            Words(0x8000_002C, 7, 0, 2, 100_003, version, procedure, 0, 0, 0, 0, 0);
        byte[] accepted = Words(7, 1, 0);
        await cluster.WaitAsync("an answer to GETATTR", async () =>
            await TryExchangeAsync(port, Call(3, 1), 16) is [_, _, _, _, .. var reply] && reply.SequenceEqual(accepted)
        );

        using TcpClient three = new(),
            ping = new(),
            four = new();
        await Task.WhenAll(
            ((TcpClient[])[three, ping, four]).Select(one => one.ConnectAsync(IPAddress.Loopback, port))
        );
        Assert.NotEmpty((await TryExchangeAsync(port, Call(3, 1), 16))!); // so those three have been accepted
        await Task.Delay(new VolumeLockTimes().PathSilence); // their age is what is tested
        Assert.Empty(await ExchangeAsync(three, Call(3, 1), 16));
        Assert.Equal(accepted, (await ExchangeAsync(ping, Call(3, 0), 16))[4..]);
        Assert.Equal(accepted, (await ExchangeAsync(four, Call(4, 1), 16))[4..]);
        (await cluster.StorageAsync("share", "rm", "late", "--force", "--now")).Expect();
    }

    [FactWith("nfs-cp", "nfs-ls")]
    public async Task ARemovalInTheDataOfARefusedCallDoesNotRun()
    {
        const uint Nfs = 100_003;
        const uint Write = 7;
        await cluster.WholeAsync();
        string file = cluster.TempFile("victim");
        await TestFiles.RandomAsync(file, 1000, 8);
        NfsFiles share = await FilesAsync("share create refusing --size 32MiB --allow 127.0.0.1".Split(' '));
        await share.PutAsync(file, "victim");
        using JsonDocument info = await cluster.JsonAsync("share", "info", "refusing");
        int port = info.RootElement.GetProperty("port").GetInt32();
        using var kept = new TcpClient();
        await kept.ConnectAsync(IPAddress.Loopback, port);
        byte[] root = (await CallAsync(kept, Record(1, 100_005, 1, Opaque("/"u8))))[28..^8];
        byte[] removal = Record(2, Nfs, 12, [.. root, .. Opaque("victim"u8)]);
        byte[] Removals(int bytes) => [.. Enumerable.Repeat(removal, bytes / removal.Length).SelectMany(one => one)];

        // Short calls are taken from the receive buffer, and long ones get a buffer of their own.
        uint id = 2;
        foreach (byte[] data in (byte[][])[Removals(1000), Removals(1 << 20)])
        {
            byte[] rest = [.. Words(0, 0, (uint)data.Length, 2), .. Opaque(data)];

            // Writes to a folder, to no handle, and with arguments that cannot be decoded.
            await RefusedAsync(Record(++id, Nfs, Write, [.. root, .. rest]), 0, 0, 0, 0, 21);
            await RefusedAsync(Record(++id, Nfs, Write, [.. Opaque("none"u8), .. rest]), 0, 0, 0, 0, 10_001);
            await RefusedAsync(Record(++id, Nfs, Write, [.. root, .. Words(0, 0, 1, 9), .. data]), 0, 0, 0, 4);
            await RefusedAsync(Record(++id, Nfs, 99, data), 0, 0, 0, 3); // an unknown procedure
            await RefusedAsync(Record(++id, 100_227, 1, data), 0, 0, 0, 1); // an unknown program
            await RefusedAsync(Record(++id, Nfs, Write, data, flavor: 6), 1, 1, 2); // Kerberos
        }

        // These end their connections: a record and a fragment that are too long, an empty fragment, and no call.
        byte[] first = Removals(1 << 20);
        foreach (
            byte[] start in (byte[][])
                [Words(0x8020_0000), [.. Opaque(first), .. Words(0x8010_0000)], Words(0), Words(0x8000_0008, 1, 1)]
        )
        {
            Assert.Empty((await TryExchangeAsync(port, [.. start, .. Removals(1000)], 1))!);
        }

        await share.AssertSameAsync(file, "victim");

        // As a call of its own, the same bytes do remove it.
        Assert.Equal(Words(2, 1, 0, 0, 0, 0, 0), (await CallAsync(kept, removal))[..28]);
        Assert.DoesNotContain("victim", await share.ListAsync(""), StringComparison.Ordinal);
        (await cluster.StorageAsync("share", "rm", "refusing", "--force", "--now")).Expect();

        async Task RefusedAsync(byte[] call, params uint[] refusal)
        {
            byte[] wanted = Words([id, 1, .. refusal]);
            Assert.Equal(wanted, (await CallAsync(kept, call)).Take(wanted.Length));
        }
    }

    // The record of a call of version 3, by default without credentials.
    private static byte[] Record(uint id, uint program, uint procedure, byte[] arguments, uint flavor = 0) =>
        [
            .. Words(0x8000_0028 + (uint)arguments.Length, id, 0, 2, program, 3, procedure, flavor, 0, 0, 0),
            .. arguments,
        ];

    private static async Task<byte[]> CallAsync(TcpClient client, byte[] record) =>
        await ExchangeAsync(
            client,
            [],
            BinaryPrimitives.ReadInt32BigEndian(await ExchangeAsync(client, record, 4)) & int.MaxValue
        );

    private static byte[] Opaque(ReadOnlySpan<byte> bytes) =>
        [.. Words((uint)bytes.Length), .. bytes, .. new byte[-bytes.Length & 3]];

    private static byte[] Words(params uint[] words) =>
        [.. words.SelectMany(word => BitConverter.GetBytes(word).Reverse())];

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

    private Task<NfsFiles> FilesAsync(params string[] command) => NfsFiles.OfAsync(cluster.JsonAsync(command), cluster);

    private async Task WithKeysAsync(params string[] arguments) =>
        (
            await Tool.RunAsync(
                new Dictionary<string, string>(cluster.AwsEnvironment) { ["AWS_ENDPOINT_URL"] = cluster.S3 },
                Path.Combine(cluster.Root, "cluster/storage"),
                ["--data", cluster.Data, .. arguments]
            )
        ).Expect();
}
