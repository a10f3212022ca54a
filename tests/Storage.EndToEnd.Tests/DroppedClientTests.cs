using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Nvme;

namespace Storage.EndToEnd.Tests;

/// <summary>What health says of clients that a gateway keeps dropping.</summary>
[Collection(ClusterCollection.Name)]
public sealed class DroppedClientTests(ClusterFixture cluster)
{
    private static readonly byte[] s_garbage = [.. Enumerable.Repeat((byte)0xAB, 2048)];

    [Fact]
    [Trait("Length", "long")]
    public async Task HealthNamesAClientOfEachProtocolWithTheReasonButNoPortScanner()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("8MiB");
        using JsonDocument share = await cluster.JsonAsync(
            "share create broken --size 32MiB --allow 127.0.0.1".Split(' ')
        );
        string line = (await cluster.StorageAsync("volume", "attach-line", volume, "--qemu", "--vhost"))
            .Expect()
            .Output;
        IPEndPoint nbd = At(cluster.NbdPort),
            iscsi = At(cluster.PortBase + 5),
            nvme = At(cluster.PortBase + 6),
            nfs = At(share.RootElement.GetProperty("port").GetInt32());
        var vhost = new UnixDomainSocketEndPoint(Regex.Match(line, @"path=([^,\s']+)").Groups[1].Value);

        byte[] exportName =
        [
            .. Words(3),
            .. "IHAVEOPT"u8,
            .. Words(1, (uint)volume.Length),
            .. Encoding.ASCII.GetBytes(volume),
        ];
        byte[] keys = [.. "InitiatorName=iqn.2004-10.com.example:ab\0SessionType=Discovery\0"u8, 0];
        byte[] login = [0x43, 0x87, 0, 0, .. Words((uint)keys.Length - 1), .. new byte[40], .. keys];
        byte[] ping = Words(0x8000_0028, 7, 0, 2, 100_003, 4, 0, 0, 0, 0, 0);
        (EndPoint Server, byte[] Greeting, int Answer, string Named)[] clients =
        [
            (nbd, exportName, 28, $@"NBD client of {volume} at 127.0.0.1 was dropped 3 times \(no request magic"),
            (iscsi, login, 48, @"iSCSI client iqn.2004-10.com.example:ab at 127.0.0.1 was dropped 3 times \(a PDU has"),
            (nvme, RawQueue.InitializeRequest(), 128, @"NVMe/TCP client at 127.0.0.1 was dropped 3 times \(a PDU of"),
            (nfs, ping, 28, @"NFS client of broken at 127.0.0.1 was dropped 3 times \(a call has"),
            (vhost, [], 0, @"vhost-user client at the socket vhost-\w+ was dropped 3 times \(the client does not"),
        ];
        foreach ((EndPoint server, byte[] greeting, int answer, string named) in clients)
        {
            await cluster.WaitAsync($"the gateway at {server}", () => ListensAsync(server));
            for (int i = 0; i < 3; i++)
            {
                await (greeting.Length > 0 ? BreakProtocolAsync(server, [], 0) : Task.CompletedTask); // a scanner
                await BreakProtocolAsync(server, greeting, answer);
            }

            await cluster.WaitAsync(named, async () =>
                (await cluster.Admin.StatusAsync(new())).Checks.Any(check => check.Code == "CLIENT_DROPPED")
            );
            string health = (await cluster.StorageAsync("health", "--detail")).Output;
            Assert.Matches($@"(?m)nbd\.\S+: {named}[^)]*\)$", health);
            await cluster.StopAsync("nbd.0"); // a new process knows of no drops
            await cluster.WholeAsync();
        }

        (await cluster.StorageAsync("share", "rm", "broken", "--force", "--now")).Expect();
    }

    private static IPEndPoint At(int port) => new(IPAddress.Loopback, port);

    private static byte[] Words(params uint[] words) =>
        [.. words.SelectMany(word => BitConverter.GetBytes(word).Reverse())];

    private static async Task<bool> ListensAsync(EndPoint server)
    {
        using var socket = new Socket(server.AddressFamily, SocketType.Stream, ProtocolType.Unspecified);
        return await Record.ExceptionAsync(() => socket.ConnectAsync(server)) is null;
    }

    // Greets the server, takes the start of its answer, sends garbage, and waits until the server hangs up.
    private static async Task BreakProtocolAsync(EndPoint server, byte[] greeting, int answer)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        using var socket = new Socket(server.AddressFamily, SocketType.Stream, ProtocolType.Unspecified);
        await socket.ConnectAsync(server, patience.Token);
        await using var stream = new NetworkStream(socket);
        await stream.WriteAsync(greeting, patience.Token);
        await stream.ReadExactlyAsync(new byte[answer], patience.Token);
        await stream.WriteAsync(s_garbage, patience.Token);
        Exception? end = await Record.ExceptionAsync(() => stream.CopyToAsync(Stream.Null, patience.Token));
        Assert.True(end is null or IOException, $"{server} has kept the connection");
    }
}
