using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Gateway;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Shares;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Gateway;
using Xunit;

namespace Storage.Targets.Tests.Mapping;

/// <summary>A node's relay between real sockets and two NBD servers. Each answers a byte with its own name.</summary>
public sealed class ShareRelayTests : IShareGateways, IDisposable
{
    private readonly LoopsWorld _node = new();
    private readonly Gateway[] _gateways = [new('a'), new('b')];
    private readonly ConcurrentQueue<string?> _troubles = new();
    private ShareRelay? _relay;

    private static uint OwnUser =>
        uint.Parse(
            File.ReadLines("/proc/self/status")
                .First(line => line.StartsWith("Uid:", StringComparison.Ordinal))
                .Split('\t')[^1],
            CultureInfo.InvariantCulture
        );

    public void Dispose()
    {
        _node.Run(() =>
        {
            _relay?.Dispose();
            return true;
        });
        Array.ForEach(_gateways, gateway => gateway.Dispose());
        _node.Dispose();
    }

    [Fact]
    public void AUserWithoutPrivilegesDoesNotReachTheShare()
    {
        using Socket client = Connect(ShareRelay.FirstPublicPort);
        Assert.Equal(0, client.Receive(new byte[1]));
        Assert.All(_gateways, gateway => Assert.Equal(0, gateway.Admitted));
    }

    [Fact]
    public void APortThatIsLowEnoughDoesNotAdmitAnotherUsersSocket()
    {
        using Socket client = Connect(admitsUser: OwnUser + 1);
        Assert.Equal(0, client.Receive(new byte[1]));
        Assert.All(_gateways, gateway => Assert.Equal(0, gateway.Admitted));
    }

    [Fact]
    public void TheKernelNamesTheOwnerOfASocketOnlyWhileThatIsOpen()
    {
        using Socket listener = ShareRelay.Listen(0);
        using var client = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        client.Connect(listener.LocalEndPoint!);
        (IPEndPoint own, IPEndPoint other) = ((IPEndPoint)client.LocalEndPoint!, (IPEndPoint)listener.LocalEndPoint!);

        Assert.Equal(OwnUser, SocketOwner.OfConnection(own, other));
        Assert.Equal(OwnUser, SocketOwner.Search(own, other)?.User);
        Assert.Equal(OwnUser, SocketOwner.Ask(own, other)?.User);

        // The listener must not pass for a connection that is gone.
        Assert.Null(SocketOwner.OfConnection(other, new IPEndPoint(IPAddress.Loopback, 1)));
        client.Send([1]);
        client.Close();
        LoopsWorld.Until(() => SocketOwner.OfConnection(own, other) is null);
        Assert.NotNull(SocketOwner.Search(own, other));
    }

    [Fact]
    public void ARelayWhosePortIsTakenNamesTheUser()
    {
        using Socket other = ShareRelay.Listen(0);
        MapException refusal = Assert.Throws<MapException>(() =>
            ShareRelay.Listen(((IPEndPoint)other.LocalEndPoint!).Port)
        );
        Assert.Contains($"a program of user {OwnUser} has taken", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void AClientStaysConnectedWhileNoGatewayTakesIt()
    {
        Array.ForEach(_gateways, gateway => gateway.Refuses = true);
        using Socket client = Connect();
        client.Send([1]);
        LoopsWorld.Until(() => !_troubles.IsEmpty);
        Assert.Contains("nbd.a:1: not for you; nbd.b:1: not for you", _troubles.First());
        _gateways[1].Refuses = false;
        Assert.Equal('b', Read(client));
        Assert.Null(_troubles.Last());
    }

    [Fact]
    public void OnlyAClientThatHasSentSomethingEndsWithItsGateway()
    {
        using Socket busy = Connect();
        using Socket idle = Connect();
        Assert.Equal('a', Ask(busy));
        LoopsWorld.Until(() => _gateways[0].Admitted == 2);
        _gateways[0].Kill();
        Assert.Equal(0, busy.Receive(new byte[1]));
        LoopsWorld.Until(() => _gateways[1].Admitted == 1);
        Assert.Equal('b', Ask(idle));
    }

    [Fact]
    public void AFrozenGatewayIsLeftAndIsNotTriedFirstAgain()
    {
        using Socket client = Connect();
        Assert.Equal('a', Ask(client));
        _gateways[0].Freeze();
        client.Send([1]);
        Assert.Equal(0, client.Receive(new byte[1]));
        Assert.Equal("gateway nbd.a:1 does not answer", _troubles.Last());
        _gateways[0].Thaw();
        using Socket next = Connect();
        Assert.Equal('b', Ask(next));
    }

    [Fact]
    public void AProbeFindsAWorkingGatewayAndLeavesNothingInItsLog()
    {
        NbdServer server = _gateways[0].Server;
        Assert.True(
            _node.Run(() => GatewayProbe.AnswersAsync(_node.First.Loop, server.LocalEndPoint, TimeSpan.FromSeconds(20)))
        );
        LoopsWorld.Until(() => server.Connections == 0);
        Assert.Empty(_gateways[0].Failures);
    }

    [Fact]
    public void TheHolderComesFirstAndOthersOnlyIfTheyServeShares()
    {
        GatewayRecord[] all = [.. "abcd".Select(name => Record(name, "10.0.0.1:1"))];
        all[2] = all[2] with { State = GatewayState.Down };
        all[3] = all[3] with { PortalId = 0 };
        Assert.Equal([all[0], all[1]], ShareGateways.Rank(all, Guid.Empty, "a"));
        Assert.Equal([all[1], all[0]], ShareGateways.Rank(all, Guid.Empty, "b"));
        Assert.Equal([all[2]], ShareGateways.Rank(all[2..], Guid.Empty, null));
    }

    Task<IReadOnlyList<GatewayRecord>> IShareGateways.ListAsync() =>
        Task.FromResult<IReadOnlyList<GatewayRecord>>([.. _gateways.Select(gateway => gateway.Known)]);

    Task IShareGateways.ConnectAsync(GatewayRecord gateway, IStreamHandler handler) =>
        NbdShareCall.ConnectAsync(_node.First.Loop, gateway, new(Guid.Empty, "node", false, true), null, handler);

    private static GatewayRecord Record(char name, string address) =>
        new($"nbd.{name}:1", $"{name}", address, "")
        {
            PortalId = 1,
            Portals = new() { OpenerName = $"{name}" },
        };

    private static char Ask(Socket client)
    {
        client.Send([1]);
        return Read(client);
    }

    private static char Read(Socket client)
    {
        byte[] answer = [0];
        Assert.Equal(1, client.Receive(answer));
        return (char)answer[0];
    }

    private Socket Connect(int admitsBelow = IPEndPoint.MaxPort + 1, uint? admitsUser = null)
    {
        _relay ??= _node.Run(() =>
            new ShareRelay(_node.First.Loop, ShareRelay.Listen(0), this, _troubles.Enqueue)
            {
                AdmitsBelow = admitsBelow,
                AdmitsUser = admitsUser ?? OwnUser,
                Quiet = TimeSpan.FromSeconds(1),
            }
        );
        var client = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
        {
            ReceiveTimeout = 30_000,
        };
        client.Connect(_relay.LocalEndPoint);
        return client;
    }

    private sealed class Gateway : IRelayedShares, IStreamHandler, IDisposable
    {
        private readonly LoopsWorld _world = new();
        private readonly ManualResetEventSlim _thawed = new();
        private readonly ConcurrentQueue<IByteStream> _streams = new();
        private readonly char _name;

        public Gateway(char name)
        {
            _name = name;
            Server = _world.Run(() =>
                new NbdServer(_world.First.Loop, new IPEndPoint(IPAddress.Loopback, 0), _world.Core) { Shares = this }
            );
            Server.ConnectionFailed += (_, why) => Failures.Enqueue(why);
            Known = Record(name, $"{Server.LocalEndPoint}");
        }

        public NbdServer Server { get; }

        public GatewayRecord Known { get; }

        public ConcurrentQueue<string> Failures { get; } = new();

        public bool Refuses { get; set; }

        public int Admitted => _streams.Count;

        public void Freeze()
        {
            var frozen = new TaskCompletionSource();
            _ = _world.First.InvokeAsync(() =>
            {
                frozen.SetResult();
                _thawed.Wait();
            });
            LoopsWorld.Until(() => frozen.Task.IsCompleted);
        }

        public void Thaw() => _thawed.Set();

        public void Kill() =>
            _world.Run(() =>
            {
                Server.Dispose();
                _streams.ToList().ForEach(stream => stream.Close());
                return true;
            });

        public void Dispose()
        {
            Thaw();
            Kill();
            _world.Dispose();
            _thawed.Dispose();
        }

        public ValueTask<Func<IStreamHandler?>> AdmitAsync(GatewayLoop? loop, RelayRequest request, Principal relay) =>
            Refuses ? throw new NotAllowedException("not for you") : new(() => this);

        public void OnConnected(IByteStream stream)
        {
            _streams.Enqueue(stream);
            stream.ResumeReceiving();
        }

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            stream.Send([(byte)_name]);
            return data.Length;
        }

        public void OnPayload(IByteStream stream, BufferSegment payload) { }

        public void OnWritable(IByteStream stream) { }

        public void OnClosed(IByteStream stream, IoError error) { }
    }
}
