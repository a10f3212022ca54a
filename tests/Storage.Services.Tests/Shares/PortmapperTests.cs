using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Storage.Daemons.Gateways;
using Storage.Nfs;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>The portmapper's answers, its sockets on loopback, and a gateway's entries in a stand-in for rpcbind.
/// <c>tests/system/portmapper</c> has the real clients and the real rpcbind.</summary>
public sealed class PortmapperTests : IDisposable
{
    private const uint Self = 100_000;
    private const uint Nfs = 100_003;
    private const uint Mount = 100_005;
    private const uint Locks = 100_021;

    private static readonly Portmapper s_portmapper = new(2049);
    private static readonly byte[] s_whereIsNfs = Call(2, 3, Words(Nfs, 3, 6, 0));

    private readonly CancellationTokenSource _patience = new(TimeSpan.FromMinutes(1));
    private readonly string _folder = Directory.CreateTempSubdirectory().FullName;
    private readonly ConcurrentQueue<string> _warnings = new();

    public void Dispose()
    {
        _patience.Cancel();
        _patience.Dispose();
        Directory.Delete(_folder, recursive: true);
    }

    [Theory]
    [InlineData(Nfs, 3, 6, 2049)]
    [InlineData(Nfs, 0, 6, 2049)]
    [InlineData(Mount, 3, 6, 2049)]
    [InlineData(Mount, 3, 17, 0)]
    [InlineData(Locks, 4, 6, 0)]
    [InlineData(Self, 2, 17, 111)]
    public async Task Version2TellsThePortOfWhatIsServed(uint program, uint version, uint protocol, uint port) =>
        Assert.Equal(Results(Words(port)), await AskAsync(Call(2, 3, Words(program, version, protocol, 0))));

    [Theory]
    [InlineData(3, 3, "10.0.0.1", "tcp", "10.0.0.1.8.1")]
    [InlineData(4, 3, "::ffff:10.0.0.1", "", "10.0.0.1.8.1")]
    [InlineData(4, 3, "fe80::1%2", "tcp6", "fe80::1.8.1")]
    [InlineData(4, 3, "10.0.0.1", "udp", "")]
    [InlineData(4, 9, "10.0.0.1", "tcp", "")]
    public async Task LaterVersionsTellTheAddressThatWasAsked(
        uint version,
        uint procedure,
        string local,
        string network,
        string told
    ) =>
        Assert.Equal(
            Results(Text(told)),
            await s_portmapper.AnswerAsync(
                Call(version, procedure, [.. Words(Mount, 1), .. Text(network), .. Words(0, 0)]),
                IPAddress.Parse(local),
                isTcp: true
            )
        );

    [Fact]
    public async Task OnlyAConnectionGetsTheTableAndNobodyChangesItOrIsCalled()
    {
        Assert.Equal(Results(Words(0)), await AskAsync(Call(2, 1, Words(Locks, 4, 6, 4045))));
        Assert.Equal(Results(Words(0)), await AskAsync(Call(2, 2, Words(Nfs, 3, 6, 0))));
        byte[] end = Words(1, Nfs, 3, 6, 2049, 1, Nfs, 4, 6, 2049, 1, Mount, 3, 6, 2049, 0);
        Assert.Equal(end, (await AskAsync(Call(2, 4, []), isTcp: true))![^end.Length..]);
        Assert.Equal(Words(7, 1, 0, 0, 0, 5), await AskAsync(Call(2, 4, [])));
        Assert.Null(await AskAsync(Call(2, 5, Words(Nfs, 3, 0, 0))));
        Assert.Null(await AskAsync(Results([])));
        Assert.Equal(Words(7, 1, 0, 0, 0, 2, 2, 4), await AskAsync(Call(5, 0, [])));
    }

    [Fact]
    [Sweep]
    public async Task NoBytesFailItAndNoDatagramGetsALongerReply()
    {
        uint[] extremes = [0, 1, 2, 3, 4, 5, 9, 255, 257, 400, 401, 2048, Self, int.MaxValue, uint.MaxValue];
        int answered = 0;
        foreach (int seed in Effort.Seeds(sample: 4, full: 200))
        {
            var random = new Random(seed);
            for (int i = 0; i < 2500; i++)
            {
                byte[] arguments = [.. Words(Nfs, 3), .. Text(random.Next(2) == 0 ? "tcp6" : ""), .. Words(0, 0)];
                byte[] call = Call((uint)random.Next(1, 6), (uint)random.Next(13), arguments);
                for (int left = random.Next(3); left > 0; left--)
                {
                    uint word = random.Next(4) == 0 ? (uint)random.Next() : extremes[random.Next(extremes.Length)];
                    Words(word).CopyTo(call, random.Next(call.Length / 4) * 4);
                }

                Array.Resize(
                    ref call,
                    random.Next(3) == 0 ? random.Next(random.Next(2) == 0 ? 64 : 2049) : call.Length
                );
                IPAddress local = IPAddress.Parse("fd00:1111:2222:3333:4444:5555:6666:7777");
                byte[]? datagram = await s_portmapper.AnswerAsync(call, local, isTcp: false);
                byte[]? record = await s_portmapper.AnswerAsync(call, local, isTcp: true);
                Assert.True((datagram?.Length ?? 0) <= call.Length, $"seed {seed}: {Convert.ToHexString(call)}");
                Assert.True(record is null || record.AsSpan().StartsWith([.. call[..4], .. Words(1)]), $"seed {seed}");
                answered += datagram is null ? 0 : 1;
            }
        }

        Assert.True(answered > 4000, $"only {answered} calls were answered");
    }

    [Fact]
    public async Task SilentAndBrokenClientsKeepNobodyOut()
    {
        IPEndPoint at = FindFreePort();
        await using var listener = new PortmapListener(at, s_portmapper, _warnings.Enqueue);
        var silent = new List<TcpClient>();
        for (int i = 0; i <= PortmapListener.MostConnections; i++)
        {
            silent.Add(await ConnectAsync(at));
        }

        await Assert.ThrowsAnyAsync<IOException>(() => RpcRecords.ReadAsync(silent[0].GetStream(), _patience.Token));
        foreach (byte[] broken in (byte[][])[Words(uint.MaxValue), Words(0), Words(0x8000_0004, 7)])
        {
            using TcpClient client = await ConnectAsync(at);
            await client.GetStream().WriteAsync(broken, _patience.Token);
            Assert.Equal(0, await client.GetStream().ReadAsync(new byte[1], _patience.Token));
        }

        using TcpClient sound = await ConnectAsync(at);
        byte[] fragments = [.. Words(12), .. s_whereIsNfs[..12], .. Words(0x8000_002C), .. s_whereIsNfs[12..]];
        await sound.GetStream().WriteAsync(fragments, _patience.Token);
        Assert.Equal(Results(Words(2049)), await RpcRecords.ReadAsync(sound.GetStream(), _patience.Token));
        silent.ForEach(client => client.Dispose());
        Assert.Empty(_warnings);
    }

    [Fact]
    public async Task ItsOwnPortFollowsThePortOfNfs()
    {
        IPEndPoint at = FindFreePort();
        PortmapKeeper keeper = NewKeeper(at);
        foreach (int port in (int[])[2049, 2050])
        {
            Assert.Equal(PortmapState.Own, await FollowAsync(keeper, port));
            using var client = new UdpClient(new IPEndPoint(IPAddress.Loopback, 0));
            client.Connect(at);
            await client.SendAsync(s_whereIsNfs, _patience.Token);
            Assert.Equal(Results(Words((uint)port)), (await client.ReceiveAsync(_patience.Token)).Buffer);
        }

        Assert.Equal(PortmapState.Off, await FollowAsync(keeper, null));
        using var successor = new UdpClient(at);
        Assert.Empty(_warnings);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task RpcbindGetsAllEntriesOrNoneAndKeepsThoseOfOthers(bool hasOtherServer)
    {
        using var taken = new TcpListener(IPAddress.Loopback, 0);
        taken.Start();
        PortmapKeeper keeper = NewKeeper((IPEndPoint)taken.LocalEndpoint);
        Assert.Equal(PortmapState.Failed, await FollowAsync(keeper, 2050));
        Assert.Contains("no rpcbind answers", Assert.Single(_warnings));

        (uint, uint)[] others = hasOtherServer ? [(Mount, 3)] : [];
        HashSet<(uint, uint)> table = [.. others];
        using var rpcbind = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        rpcbind.Bind(new UnixDomainSocketEndPoint(Path.Combine(_folder, "rpcbind")));
        rpcbind.Listen();
        Task serving = ServeAsync();
        Assert.Equal(hasOtherServer ? PortmapState.Failed : PortmapState.Rpcbind, await FollowAsync(keeper, 2049));
        Assert.Equal(hasOtherServer ? others : [(Nfs, 3), (Nfs, 4), (Mount, 3)], table.Order());
        await keeper.DisposeAsync();
        Assert.Equal(others, table);
        await _patience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => serving);

        async Task ServeAsync()
        {
            while (true)
            {
                await using var stream = new NetworkStream(await rpcbind.AcceptAsync(_patience.Token), true);
                byte[] call = await RpcRecords.ReadAsync(stream, _patience.Token);
                uint Word(int index) => BinaryPrimitives.ReadUInt32BigEndian(call.AsSpan(4 * index));
                bool isDone = Word(5) == 1 ? table.Add((Word(10), Word(11))) : table.Remove((Word(10), Word(11)));
                await RpcRecords.WriteAsync(stream, Results(Words(isDone ? 1u : 0)), CancellationToken.None);
            }
        }
    }

    private static byte[] Words(params uint[] words) =>
        [.. words.SelectMany(word => BitConverter.GetBytes(word).Reverse())];

    private static byte[] Text(string text) =>
        [.. Words((uint)text.Length), .. Encoding.ASCII.GetBytes(text), .. new byte[-text.Length & 3]];

    private static byte[] Call(uint version, uint procedure, byte[] arguments) =>
        [.. Words(7, 0, 2, Self, version, procedure, 0, 0, 0, 0), .. arguments];

    private static byte[] Results(byte[] results) => [.. Words(7, 1, 0, 0, 0, 0), .. results];

    private static ValueTask<byte[]?> AskAsync(byte[] call, bool isTcp = false) =>
        s_portmapper.AnswerAsync(call, IPAddress.Loopback, isTcp);

    // Outgoing connections on loopback come from 127.0.0.1, so none takes the port at this address meanwhile.
    private static IPEndPoint FindFreePort()
    {
        using var probe = new TcpListener(IPAddress.Parse("127.0.0.111"), 0);
        probe.Start();
        return (IPEndPoint)probe.LocalEndpoint;
    }

    private PortmapKeeper NewKeeper(IPEndPoint at) =>
        new(at, Path.Combine(_folder, "rpcbind"), TimeProvider.System, _warnings.Enqueue, _warnings.Enqueue);

    private async Task<TcpClient> ConnectAsync(IPEndPoint at)
    {
        var client = new TcpClient();
        await client.ConnectAsync(at, _patience.Token);
        return client;
    }

    private async Task<PortmapState> FollowAsync(PortmapKeeper keeper, int? port)
    {
        PortmapState? state;
        while ((state = keeper.Follow(port)) is null)
        {
            await Task.Delay(5, _patience.Token);
        }

        return state.Value;
    }
}
