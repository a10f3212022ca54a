using System.Diagnostics;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Coding;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Reactor;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Messaging.Tests;

/// <summary>What can go wrong between two processes that share memory.</summary>
public sealed class SharedMemoryTests
{
    private static readonly NodeAddress s_anyPort = new("127.0.0.1", 0);
    private static readonly PeerIdentity s_osd = new(EntityKind.Osd, 3, 11);
    private static readonly PeerIdentity s_client = new(EntityKind.Client, 0xc11e, 12);

    /// <summary>Another process, written apart from ours: dials, greets, sends the first 100 bytes of a longer frame,
    /// and what it is told to write over the rings' positions.</summary>
    private const string Peer = """
        import ctypes, fcntl, mmap, os, socket, struct, sys, time
        port, frames, position = sys.argv[1], bytes.fromhex(sys.argv[2]), int(sys.argv[3])
        RING = 65536
        memory = os.memfd_create("peer", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
        os.ftruncate(memory, 4096 + 2 * RING)
        fcntl.fcntl(memory, fcntl.F_ADD_SEALS, fcntl.F_SEAL_SHRINK)
        bell = os.eventfd(0, os.EFD_NONBLOCK)
        s = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        s.connect("\0storage/memory1/127.0.0.1:" + port)
        socket.send_fds(s, [b"STM1" + struct.pack("<I", RING)], [memory, bell])
        answer, fds, _, _ = socket.recv_fds(s, 8, 2)
        assert answer == b"STM1" + struct.pack("<I", RING) and len(fds) == 1, answer
        m = mmap.mmap(memory, 4096 + 2 * RING)
        m[4096:4096 + len(frames)] = frames
        m[0:8] = struct.pack("<Q", len(frames))
        os.write(fds[0], struct.pack("<Q", 1))
        while struct.unpack("<Q", m[256:264])[0] == 0: # until it has greeted us
            time.sleep(0.001)
        if position:
            m[0:8] = struct.pack("<Q", position)
            os.write(fds[0], struct.pack("<Q", 1))
        print("ready", flush=True)
        time.sleep(60)
        """;

    [FactWith("python3")]
    public void APeerKilledInTheMiddleOfAFrameIsReset() =>
        Assert.Equal(["opened client.c11e", "closed Reset"], TraceOfPeer(position: 0, kill: true));

    [TheoryWith("python3")]
    [InlineData(1)]
    [InlineData(1 << 20)]
    [InlineData(long.MaxValue)]
    public void PositionsThatCannotBeEndTheConnection(long position) =>
        Assert.Equal(["opened client.c11e", "closed Protocol"], TraceOfPeer(position, kill: false));

    [Fact]
    public void NoWakeUpIsLostBetweenLoopsThatSleepAllTheTime()
    {
        const int Count = 60_000;
        using LoopFixture one = new(),
            two = new();
        NodeAddress address = default;
        byte[] bytes = new byte[700];
        var answering = new ScriptHandler
        {
            Received = (IConnection connection, in Message message) =>
                connection.Send(MessageType.OperationReply, message.Body),
        };
        two.Run(() =>
            address = new TcpTransport(two.Loop, s_osd, Guid.Empty).Listen(s_anyPort, _ => answering).Address
        );
        var random = new Random(2);
        int sent = 0,
            received = 0;
        one.Post(() =>
        {
            var asking = new ScriptHandler { Opened = Send };
            asking.Received = (IConnection connection, in Message message) =>
            {
                Assert.Equal(received++, BitConverter.ToInt32(message.Body));
                if (received == sent)
                {
                    // The other loop is at a different point of falling asleep each time.
                    Thread.SpinWait(random.Next(300));
                    Send(connection);
                }
            };
            new TcpTransport(one.Loop, s_client, Guid.Empty).Connect(address, asking);
        });
        one.Await(60);

        void Send(IConnection connection)
        {
            if (received >= Count)
            {
                one.Finished.Set();
                return;
            }

            for (int i = random.Next(1, 4); i > 0; i--)
            {
                BitConverter.TryWriteBytes(bytes, sent++);
                connection.Send(MessageType.Operation, bytes.AsSpan(0, random.Next(4, bytes.Length)));
            }
        }
    }

    [Fact]
    public void LargeFramesFlowBothWaysThroughASmallRing()
    {
        const int Count = 200;
        using LoopFixture one = new(),
            two = new();
        NodeAddress address = default;
        var options = new TcpTransportOptions
        {
            Socket = new StreamOptions { SharedRingSize = SharedStream.SmallestRing },
        };
        var answering = new ScriptHandler
        {
            Received = (IConnection connection, in Message message) =>
                connection.Send(MessageType.OperationReply, message.Body, message.Data),
        };
        two.Run(() =>
            address = new TcpTransport(two.Loop, s_osd, Guid.Empty, options).Listen(s_anyPort, _ => answering).Address
        );
        int received = 0;
        one.Post(() =>
        {
            var asking = new ScriptHandler();
            asking.Received = (IConnection connection, in Message message) =>
            {
                Assert.Equal(received * 1000, message.Data.Length);
                Assert.True(message.Data.Span.IndexOfAnyExcept((byte)received) < 0);
                if (++received == Count)
                {
                    one.Finished.Set();
                }
            };
            IConnection connection = new TcpTransport(one.Loop, s_client, Guid.Empty, options).Connect(address, asking);
            for (int i = 0; i < Count; i++)
            {
                PageBuffer data = one.Pool.Rent(i * 1000);
                data.Span.Fill((byte)i);
                connection.Send(MessageType.Operation, [1], data.Slice(0, i * 1000));
                data.Release();
            }
        });
        one.Await();
        one.AssertNoBuffersOut();
    }

    [Theory]
    [InlineData(4096, 100)]
    [InlineData(1 << 20, 100)]
    [InlineData(1 << 20, 500_000)]
    [InlineData(1 << 20, (1 << 20) - 1)]
    public void DataThatChangedAfterItsChecksumEndsTheConnection(int length, int changed)
    {
        using LoopFixture one = new(),
            two = new();
        var handler = new ScriptHandler
        {
            Received = (IConnection connection, in Message _) => connection.Close(),
            Closed = (_, _) => two.Finished.Set(),
        };
        NodeAddress address = default;
        two.Run(() => address = new TcpTransport(two.Loop, s_osd, Guid.Empty).Listen(s_anyPort, _ => handler).Address);
        one.Run(() =>
        {
            BufferSegment data = one.Pool.Rent(length).Slice(0, length);
            data.ComputeChecksum();
            data.Span[changed] ^= 1;
            new TcpTransport(one.Loop, s_client, Guid.Empty)
                .Connect(address, new ScriptHandler())
                .Send(MessageType.Operation, [1], data);
            data.Buffer!.Release();
        });
        two.Await();
        Assert.Equal(["opened client.c11e", "closed Protocol"], handler.Trace);
    }

    private static List<string> TraceOfPeer(long position, bool kill)
    {
        using var fixture = new LoopFixture();
        var handler = new ScriptHandler { Closed = (_, _) => fixture.Finished.Set() };
        NodeAddress address = default;
        fixture.Run(() =>
            address = new TcpTransport(fixture.Loop, s_osd, Guid.Empty).Listen(s_anyPort, _ => handler).Address
        );
        byte[] frame = new byte[FrameHeader.Size + 100];
        new FrameHeader(0x200, 10, 100_000, 2, Crc32C.Compute(new byte[10]), 0).Write(frame);
        string frames = Convert.ToHexString([.. TransportTests.HelloFrame(), .. frame]);
        using Process peer = Process.Start(
            new ProcessStartInfo("python3", ["-c", Peer, $"{address.Port}", frames, $"{position}"])
            {
                RedirectStandardOutput = true,
            }
        )!;
        try
        {
            Assert.Equal("ready", peer.StandardOutput.ReadLine());
            if (kill)
            {
                fixture.Run(() => Assert.Single(handler.Trace));
                peer.Kill();
            }

            fixture.Await();
            return handler.Trace;
        }
        finally
        {
            peer.Kill();
        }
    }
}
