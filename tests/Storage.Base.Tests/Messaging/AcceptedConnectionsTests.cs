using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Messaging.Tcp;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Reactor;
using Xunit;

namespace Storage.Messaging.Tests;

/// <summary>A daemon's port holds a bounded number of connections, and its peers get in whoever else comes.</summary>
public sealed class AcceptedConnectionsTests : IDisposable
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);
    private readonly LoopFixture _fixture = new();
    private ulong _peers;

    [Fact]
    public async Task TheOldestSilentConnectionMakesRoomForAPeer()
    {
        NodeAddress address = await ListenAsync();
        using var oldest = new TcpClient();
        using var second = new TcpClient();
        await oldest.ConnectAsync(IPAddress.Loopback, address.Port);
        await second.ConnectAsync(IPAddress.Loopback, address.Port);

        Assert.NotNull(await ConnectAsync(address, EntityKind.Client));
        Assert.Equal(0, await oldest.GetStream().ReadAsync(new byte[1]).AsTask().WaitAsync(s_patience));
        Assert.False(second.Client.Poll(0, SelectMode.SelectRead));
    }

    [Fact]
    public async Task ClientsBeyondTheLimitAreRefusedUntilOneLeavesAndDaemonsStillGetIn()
    {
        var left = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        NodeAddress address = await ListenAsync(() => left.TrySetResult());
        IConnection? first = await ConnectAsync(address, EntityKind.Client);
        Assert.NotNull(first);
        Assert.NotNull(await ConnectAsync(address, EntityKind.Client));
        Assert.Null(await ConnectAsync(address, EntityKind.Client));
        Assert.NotNull(await ConnectAsync(address, EntityKind.Osd));

        _fixture.Post(first.Close);
        await left.Task.WaitAsync(s_patience);
        Assert.NotNull(await ConnectAsync(address, EntityKind.Client));
    }

    public void Dispose() => _fixture.Dispose();

    private Task<NodeAddress> ListenAsync(Action? closed = null)
    {
        var bound = new TaskCompletionSource<NodeAddress>(TaskCreationOptions.RunContinuationsAsynchronously);
        var handler = new ScriptHandler { Closed = (_, _) => closed?.Invoke() };
        _fixture.Post(() =>
            bound.SetResult(Transport(EntityKind.Osd).Listen(new NodeAddress("127.0.0.1", 0), _ => handler).Address)
        );
        return bound.Task.WaitAsync(s_patience);
    }

    // Null if it is refused.
    private Task<IConnection?> ConnectAsync(NodeAddress address, EntityKind kind)
    {
        var outcome = new TaskCompletionSource<IConnection?>(TaskCreationOptions.RunContinuationsAsynchronously);
        var handler = new ScriptHandler
        {
            Opened = connection => outcome.TrySetResult(connection),
            Closed = (_, _) => outcome.TrySetResult(null),
        };
        _fixture.Post(() => Transport(kind).Connect(address, handler));
        return outcome.Task.WaitAsync(s_patience);
    }

    private TcpTransport Transport(EntityKind kind) =>
        new(
            _fixture.Loop,
            new PeerIdentity(kind, ++_peers, 1),
            Guid.Empty,
            new TcpTransportOptions
            {
                Socket = new StreamOptions { Pool = _fixture.Pool },
                UnixSockets = false,
                HelloTimeout = TimeSpan.FromHours(1),
                MostStrangers = 2,
                MostOfOneKind = 2,
            }
        );
}
