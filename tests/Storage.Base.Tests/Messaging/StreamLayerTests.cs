using System.Security.Cryptography;
using Storage.Cluster;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Reactor;
using Xunit;

namespace Storage.Messaging.Tests;

/// <summary>Connections on a stream that is neither a socket nor shared memory.</summary>
public sealed class StreamLayerTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void MessagesGoThroughAStreamThatCutsDelaysAndChangesBytes(bool shared)
    {
        const int Count = 500;
        using var fixture = new LoopFixture();
        var random = new Random(4);
        using IncrementalHash sent = IncrementalHash.CreateHash(HashAlgorithmName.SHA256),
            received = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        var client = new ScriptHandler();
        fixture.Post(() =>
        {
            int count = 0;
            var server = new ScriptHandler
            {
                Received = (IConnection connection, in Message message) =>
                {
                    received.AppendData(message.Body);
                    received.AppendData(message.Data.Span);
                    if (++count == Count)
                    {
                        connection.Send(MessageType.OperationReply, [1]);
                    }
                },
            };
            IListener listener = Transport(fixture, EntityKind.Osd, shared, seed: 1)
                .Listen(new NodeAddress("127.0.0.1", 0), _ => server);
            int next = 0;
            client.Received = (IConnection connection, in Message _) => connection.Close();
            client.Closed = (_, _) =>
            {
                listener.Dispose();
                fixture.Loop.Schedule(TimeSpan.FromMilliseconds(20), _ => fixture.Finished.Set(), null);
            };
            client.Opened = client.Drained = Pump;
            Transport(fixture, EntityKind.Client, shared, seed: 2).Connect(listener.Address, client);

            void Pump(IConnection connection)
            {
                for (; next < Count && connection.QueuedBytes < connection.HighWatermark; next++)
                {
                    var body = new byte[next % 50 == 0 ? random.Next(500_000) : random.Next(300)];
                    random.NextBytes(body);
                    int length = random.Next(3) == 0 ? random.Next(200_000) : 0;
                    PageBuffer data = fixture.Pool.Rent(length);
                    random.NextBytes(data.Span[..length]);
                    sent.AppendData(body);
                    sent.AppendData(data.Span[..length]);
                    connection.Send(MessageType.Operation, body, data.Slice(0, length));
                    data.Release();
                }
            }
        });
        fixture.Await(30);
        Assert.Equal(["opened osd.1", "closed Local"], client.Trace);
        Assert.Equal(sent.GetHashAndReset(), received.GetHashAndReset());
        fixture.AssertNoBuffersOut();
    }

    [Fact]
    public void AnEndWithoutTheLayerIsNotUnderstood()
    {
        using var fixture = new LoopFixture();
        var client = new ScriptHandler { Closed = (_, _) => fixture.Finished.Set() };
        fixture.Post(() =>
        {
            IListener listener = Transport(fixture, EntityKind.Osd, false, seed: 1)
                .Listen(new NodeAddress("127.0.0.1", 0), _ => new ScriptHandler());
            Transport(fixture, EntityKind.Client, false, seed: null).Connect(listener.Address, client);
        });
        fixture.Await();
        Assert.Equal(["closed Reset"], client.Trace);
    }

    private static TcpTransport Transport(LoopFixture fixture, EntityKind kind, bool shared, int? seed)
    {
        var socket = new StreamOptions { Pool = fixture.Pool, HighWatermark = 1 << 20 };
        return new TcpTransport(
            fixture.Loop,
            new PeerIdentity(kind, 1, 1),
            Guid.Empty,
            new TcpTransportOptions
            {
                Socket = socket,
                UnixSockets = shared,
                SharedMemory = shared,
                Layer = seed is { } drawn ? new ScrambledLayer(fixture.Loop, socket, drawn) : null,
            }
        );
    }
}
