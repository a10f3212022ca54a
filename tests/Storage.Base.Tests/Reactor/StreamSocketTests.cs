using System.Net;
using System.Net.Sockets;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Reactor;
using Xunit;

namespace Storage.Reactor.Tests;

/// <summary>On io_uring.</summary>
public sealed class StreamSocketOnIoUringTests() : StreamSocketTests(LoopEngine.IoUring);

/// <summary>On io_uring as Linux 5.11 had it.</summary>
public sealed class StreamSocketOnOldKernelTests() : StreamSocketTests(LoopEngine.IoUring, isOld: true)
{
    [Fact]
    public void WhereManyAtOnceAreRefusedConnectionsAreAcceptedOneByOne()
    {
        using var fixture = new LoopFixture(
            new ReactorOptions { Ring = entries => new OldKernelRing(entries, supportsMany: true) }
        );
        int accepted = 0;
        StreamListener? listener = null;
        fixture.Run(() =>
        {
            listener = new StreamListener(fixture.Loop, new IPEndPoint(IPAddress.Loopback, 0), _ => new Script
            {
                Connected = _ =>
                {
                    if (++accepted == 3)
                    {
                        fixture.Finished.Set();
                    }
                },
            });
            listener.AcceptFailed += error => Assert.Fail($"{error}");
        });
        TcpClient[] clients = [.. Enumerable.Range(0, 3).Select(_ => new TcpClient())];
        Array.ForEach(clients, client => client.Connect((IPEndPoint)listener!.LocalEndPoint));
        fixture.Await();
        Array.ForEach(clients, client => client.Dispose());
    }
}

/// <summary>On epoll and threads.</summary>
public sealed class StreamSocketOnEpollTests() : StreamSocketTests(LoopEngine.Epoll);

/// <summary>Through shared memory, which needs io_uring.</summary>
public sealed class StreamSocketInSharedMemoryTests() : StreamSocketTests(LoopEngine.IoUring, shared: true)
{
    [Fact]
    public void AnEndThatCannotShareMemoryAfterAllGoesOnWithTheSocket()
    {
        using LoopFixture fixture = new(),
            other = new(new ReactorOptions { Engine = LoopEngine.Epoll });
        var address = new UnixDomainSocketEndPoint($"\0test/{Guid.NewGuid()}");
        other.Run(() => _ = new StreamListener(other.Loop, address, _ => new Echo(), shared: true));
        fixture.Post(() =>
            StreamSocket.TryConnectShared(
                fixture.Loop,
                address,
                new Script
                {
                    Connected = s => s.Send("hello"u8),
                    Received = (s, data) =>
                    {
                        Assert.False(((StreamSocket)s).IsShared);
                        Assert.True(data.Span.SequenceEqual("hello"u8));
                        fixture.Finished.Set();
                        return data.Length;
                    },
                }
            )
        );
        fixture.Await();
    }

    [Fact]
    public void WhatWasSentBeforeAnOrderlyCloseArrives()
    {
        using LoopFixture fixture = new(),
            other = new();
        var address = new UnixDomainSocketEndPoint($"\0test/{Guid.NewGuid()}");
        const int Length = 3_000_000;
        long received = 0;
        fixture.Run(() =>
            _ = new StreamListener(
                fixture.Loop,
                address,
                _ => new Script
                {
                    Connected = s =>
                    {
                        s.PauseReceiving(); // until long after the end of the other side
                        fixture.Loop.Schedule(TimeSpan.FromMilliseconds(100), _ => s.ResumeReceiving(), null);
                    },
                    Received = (s, data) =>
                    {
                        Assert.True(((StreamSocket)s).IsShared);
                        received += data.Length;
                        return data.Length;
                    },
                    Closed = (_, error) =>
                    {
                        Assert.Equal(IoError.None, error);
                        fixture.Finished.Set();
                    },
                },
                shared: true
            )
        );
        other.Post(() =>
            StreamSocket.TryConnectShared(
                other.Loop,
                address,
                new Script
                {
                    Connected = s =>
                    {
                        s.Send(new byte[Length]);
                        s.CloseWhenFlushed();
                    },
                }
            )
        );
        fixture.Await();
        Assert.Equal(Length, received);
    }
}

public abstract class StreamSocketTests(LoopEngine engine, bool shared = false, bool isOld = false)
{
    private readonly ReactorOptions _options = new()
    {
        Engine = engine,
        Ring = isOld ? entries => new OldKernelRing(entries) : null,
    };

    private readonly EndPoint _address = shared
        ? new UnixDomainSocketEndPoint($"\0test/{Guid.NewGuid()}")
        : new IPEndPoint(IPAddress.Loopback, 0);

    private StreamListener Listen(
        LoopFixture fixture,
        Func<StreamListener, IStreamHandler?> accept,
        StreamOptions? options = null
    ) => new(fixture.Loop, _address, accept, options, shared);

    private StreamSocket Connect(
        LoopFixture fixture,
        EndPoint endPoint,
        IStreamHandler handler,
        StreamOptions? options = null
    ) =>
        shared
            ? StreamSocket.TryConnectShared(fixture.Loop, (UnixDomainSocketEndPoint)endPoint, handler, options)!
            : StreamSocket.Connect(fixture.Loop, endPoint, handler, options);

    [Fact]
    public void RandomStreamsAreEchoedWhole()
    {
        using var fixture = new LoopFixture(_options);
        var options = new StreamOptions
        {
            Pool = fixture.Pool,
            ReceiveBufferSize = 4096,
            StagingBufferSize = 4096,
        };
        byte[] sent = new byte[3_000_000];
        new Random(3).NextBytes(sent);
        var received = new MemoryStream();
        StreamListener? listener = null;
        fixture.Post(() =>
        {
            listener = Listen(fixture, _ => new Echo(), options);
            int position = 0;
            var random = new Random(4);
            var client = new Script();
            client.Connected = Pump;
            client.Writable = Pump;
            client.Received = (socket, data) =>
            {
                int take = random.Next(0, data.Length + 1); // leaves some for later, sometimes all
                if (data.Length > 3000 || received.Length + data.Length == sent.Length)
                {
                    take = data.Length;
                }

                received.Write(data.Span[..take]);
                if (received.Length == sent.Length)
                {
                    socket.Close();
                }

                return take;
            };
            client.Closed = (_, _) =>
            {
                listener.Dispose();
                fixture.Loop.Schedule(TimeSpan.FromMilliseconds(20), _ => fixture.Finished.Set(), null);
            };
            Connect(fixture, listener.LocalEndPoint, client, options with { HighWatermark = 100_000 });

            void Pump(IByteStream socket)
            {
                while (position < sent.Length && !socket.IsCongested)
                {
                    int count = Math.Min(random.Next(1, 20_000), sent.Length - position);
                    if (random.Next(2) == 0)
                    {
                        socket.Send(sent.AsSpan(position, count));
                    }
                    else
                    {
                        PageBuffer buffer = fixture.Pool.Rent(count);
                        sent.AsSpan(position, count).CopyTo(buffer.Span);
                        socket.Send(buffer.Slice(0, count));
                        buffer.Release();
                    }

                    position += count;
                    Assert.True(socket.QueuedBytes < 150_000);
                }
            }
        });
        fixture.Await();
        Assert.True(sent.AsSpan().SequenceEqual(received.ToArray()));
        fixture.AssertNoBuffersOut();
    }

    [Fact]
    public void PayloadsLandInTheCallersBuffer()
    {
        using var fixture = new LoopFixture(_options);
        var options = new StreamOptions { Pool = fixture.Pool, ReceiveBufferSize = 4096 };
        int seen = 0;
        fixture.Post(() =>
        {
            StreamListener? listener = null;
            var server = new Script();
            PageBuffer? payload = null;
            server.Received = (socket, data) =>
            {
                if (data.Length < 4)
                {
                    return 0;
                }

                int length = BitConverter.ToInt32(data.Span);
                payload = fixture.Pool.Rent(length);
                socket.ReceiveInto(payload.Slice(0, length));
                return 4;
            };
            server.Payload = (socket, segment) =>
            {
                Assert.True(segment.Span.IndexOfAnyExcept((byte)(seen + 1)) < 0);
                payload!.Release();
                if (++seen == 50)
                {
                    listener!.Dispose();
                    socket.Close();
                }
            };
            listener = Listen(fixture, _ => server, options);
            var client = new Script
            {
                Connected = socket =>
                {
                    var random = new Random(5);
                    for (int i = 1; i <= 50; i++)
                    {
                        int length = random.Next(1, 60_000);
                        socket.Send(BitConverter.GetBytes(length));
                        byte[] bytes = new byte[length];
                        bytes.AsSpan().Fill((byte)i);
                        socket.Send(bytes);
                    }
                },
                Closed = (_, _) => fixture.Finished.Set(),
            };
            Connect(fixture, listener.LocalEndPoint, client, options);
        });
        fixture.Await();
        fixture.Run(() => { });
        Assert.Equal(50, seen);
        fixture.AssertNoBuffersOut();
    }

    [Fact]
    public void APortThatIsTakenIsNamedWithItsErrorWhateverTheTextCalls()
    {
        using var fixture = new LoopFixture(_options);
        fixture.Run(() =>
        {
            using var first = new StreamListener(fixture.Loop, new IPEndPoint(IPAddress.Loopback, 0), _ => null);
            IoException e = Assert.Throws<IoException>(() =>
                new StreamListener(fixture.Loop, new CallingEndPoint(((IPEndPoint)first.LocalEndPoint).Port), _ => null)
            );
            Assert.Equal(IoError.AddressInUse, e.Error.Errno);
            Assert.Contains("Address already in use (EADDRINUSE)", e.Message, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void RefusedAndLocalCloseAreTold()
    {
        using var fixture = new LoopFixture(_options);
        var errors = new List<string>();
        fixture.Post(() =>
        {
            var listener = new StreamListener(fixture.Loop, new IPEndPoint(IPAddress.Loopback, 0), _ => null);
            EndPoint free = listener.LocalEndPoint;
            listener.Dispose();
            fixture.Loop.Schedule(
                TimeSpan.FromMilliseconds(10),
                _ =>
                    StreamSocket.Connect(
                        fixture.Loop,
                        free,
                        new Script
                        {
                            Closed = (_, error) =>
                            {
                                errors.Add(error.ToString());
                                StreamSocket
                                    .Connect(
                                        fixture.Loop,
                                        free,
                                        new Script
                                        {
                                            Closed = (_, e) =>
                                            {
                                                errors.Add(e.ToString());
                                                fixture.Finished.Set();
                                            },
                                        }
                                    )
                                    .Close();
                            },
                        }
                    ),
                null
            );
        });
        fixture.Await();
        Assert.Equal(["ECONNREFUSED (111)", "ECANCELED (125)"], errors);
    }

    [Fact]
    public void StoppingTheLoopEndsConnectionsAndReturnsBuffers()
    {
        var fixture = new LoopFixture(_options);
        var options = new StreamOptions { Pool = fixture.Pool };
        int closed = 0;
        fixture.Post(() =>
        {
            var listener = Listen(fixture, _ => new Script { Closed = (_, _) => closed++ }, options);
            Connect(
                fixture,
                listener.LocalEndPoint,
                new Script
                {
                    Received = (_, data) => data.Length,
                    Closed = (_, _) => closed++,
                    Connected = _ =>
                        fixture.Loop.Schedule(TimeSpan.FromMilliseconds(20), _ => fixture.Finished.Set(), null),
                },
                options
            );
        });
        fixture.Await();
        fixture.Dispose();
        Assert.Equal(2, closed);
        fixture.AssertNoBuffersOut();
    }

    [Fact]
    public void UnixSocketsWork()
    {
        string path = $"/tmp/reactor-{Environment.ProcessId}-{Guid.NewGuid():n}.sock";
        using var fixture = new LoopFixture(_options);
        fixture.Post(() =>
        {
            var listener = new StreamListener(fixture.Loop, new UnixDomainSocketEndPoint(path), _ => new Echo());
            StreamSocket.Connect(
                fixture.Loop,
                new UnixDomainSocketEndPoint(path),
                new Script
                {
                    Connected = s => s.Send("hello"u8),
                    Received = (s, data) =>
                    {
                        Assert.True(data.Span.SequenceEqual("hello"u8));
                        s.Close();
                        listener.Dispose();
                        return data.Length;
                    },
                    Closed = (_, _) => fixture.Finished.Set(),
                }
            );
        });
        fixture.Await();
        Assert.False(File.Exists(path));
    }

    [Fact]
    public void WritersToAPeerThatDoesNotReadAreBounded()
    {
        using var fixture = new LoopFixture(_options);
        var options = new StreamOptions { Pool = fixture.Pool, HighWatermark = 1 << 20 };
        long sent = 0;
        bool drained = false;
        fixture.Post(() =>
        {
            IByteStream? reader = null;
            var listener = Listen(
                fixture,
                _ => new Script
                {
                    Connected = s =>
                    {
                        reader = s;
                        s.PauseReceiving();
                    },
                    Received = (_, data) => data.Length,
                },
                options
            );
            byte[] block = new byte[16 << 10];
            StreamSocket? writer = null;
            writer = Connect(
                fixture,
                listener.LocalEndPoint,
                new Script
                {
                    Connected = Write,
                    Writable = socket =>
                    {
                        drained |= reader is not null && sent > 0 && _resumed;
                        if (_resumed)
                        {
                            listener.Dispose();
                            socket.Close();
                        }
                        else
                        {
                            Write(socket);
                        }
                    },
                    Closed = (_, _) => fixture.Finished.Set(),
                },
                options
            );
            fixture.Loop.Schedule(
                TimeSpan.FromMilliseconds(200),
                _ =>
                {
                    Assert.True(writer.IsCongested);
                    Assert.True(writer.QueuedBytes < 2 << 20);
                    _resumed = true;
                    reader!.ResumeReceiving();
                },
                null
            );

            void Write(IByteStream socket)
            {
                while (!socket.IsCongested)
                {
                    socket.Send(block);
                    sent += block.Length;
                }
            }
        });
        fixture.Await();
        Assert.True(drained);
    }

    private bool _resumed;

    /// <summary>Its text is put together with a system call that fails, as .NET does when it first reads a culture's
    /// data.</summary>
    private sealed class CallingEndPoint(int port) : IPEndPoint(IPAddress.Loopback, port)
    {
        public override string ToString()
        {
            System.Runtime.InteropServices.Marshal.SetLastPInvokeError(203);
            return base.ToString();
        }
    }

    protected sealed class Echo : IStreamHandler
    {
        public void OnConnected(IByteStream stream) { }

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            stream.Send(data.Span);
            return data.Length;
        }

        public void OnPayload(IByteStream stream, BufferSegment payload) { }

        public void OnWritable(IByteStream stream) { }

        public void OnClosed(IByteStream stream, IoError error) { }
    }

    protected sealed class Script : IStreamHandler
    {
        public Action<IByteStream>? Connected { get; set; }

        public Func<IByteStream, BufferSegment, int>? Received { get; set; }

        public Action<IByteStream, BufferSegment>? Payload { get; set; }

        public Action<IByteStream>? Writable { get; set; }

        public Action<IByteStream, IoError>? Closed { get; set; }

        public void OnConnected(IByteStream stream) => Connected?.Invoke(stream);

        public int OnReceived(IByteStream stream, BufferSegment data) => Received?.Invoke(stream, data) ?? data.Length;

        public void OnPayload(IByteStream stream, BufferSegment payload) => Payload!(stream, payload);

        public void OnWritable(IByteStream stream) => Writable?.Invoke(stream);

        public void OnClosed(IByteStream stream, IoError error) => Closed?.Invoke(stream, error);
    }
}
