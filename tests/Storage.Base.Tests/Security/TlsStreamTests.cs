using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;
using Storage.Tests.Kit.Reactor;
using Storage.Tests.Kit.Security;
using Xunit;

namespace Storage.Security.Tests;

/// <summary>Two ends over loopback, with somebody between them who sees the bytes and may change one.</summary>
public sealed class TlsStreamTests : IDisposable
{
    private readonly TestAuthority _cluster = new();
    private readonly LoopFixture _fixture = new();
    private readonly TlsContext _server;
    private readonly TlsContext _client;
    private readonly byte[] _sent = new byte[600_000];

    public TlsStreamTests()
    {
        _server = new TlsContext(_cluster.Issue("node.a", "node").Current!);
        _client = new TlsContext(_cluster.Issue("x", "admin").Current!);
        new Random(1).NextBytes(_sent);
    }

    public void Dispose() => Array.ForEach<IDisposable>([_fixture, _server, _client, _cluster], part => part.Dispose());

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void BytesArriveWholeAndAreReadableOnlyIfBothEndsSaySo(bool serverSigns, bool clientSigns)
    {
        for (int seed = 0; seed < 10; seed++)
        {
            (Reader reader, Tap tap) = Transfer(seed, serverSigns, clientSigns);
            Assert.Equal(_sent, reader.Got.ToArray());
            Assert.Equal("x", reader.Stream!.Peer!.Principal.Name);
            Assert.Equal(seed > 0, reader.Stream.IsResumed);
            Assert.Equal(serverSigns && clientSigns, tap.Seen.ToArray().AsSpan().IndexOf(_sent.AsSpan(0, 16)) >= 0);
        }
    }

    [Fact]
    public void PiecesOfAnyLengthThatAreSentTogetherFillTheirRecords()
    {
        const int Head = 5,
            Full = (16 << 10) + 1 + 16; // with its inner type and its tag
        for (int seed = 0; seed < 10; seed++)
        {
            byte[] seen = [.. Transfer(seed, false, false).Item2.Seen];
            List<int> lengths = [];
            for (int at = 0; at + Head <= seen.Length; at += Head + lengths[^1])
            {
                lengths.Add((seen[at + 3] << 8) | seen[at + 4]);
            }

            Assert.Equal((50_000 >> 14) + (550_000 >> 14), lengths.Count(length => length == Full));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AChangedByteEndsTheConnectionAndIsNeverDelivered(bool signs)
    {
        for (int seed = 0; seed < 30; seed++)
        {
            int at = new Random(seed).Next(2000, 100_000);
            (Reader reader, _) = Transfer(seed, signs, signs, at);
            Assert.NotNull(reader.Stream!.Failure);
            Assert.InRange(reader.Got.Count, 0, at);
            Assert.Equal(_sent[..reader.Got.Count], reader.Got.ToArray());
        }
    }

    [Fact]
    public void AConnectionThatMayNotChangeItsKeysEndsAtItsLimit()
    {
        // The handshake alone is above this limit, so the first write after it is the last.
        (Reader reader, _) = Transfer(0, false, false, serverLimit: 100);
        Assert.Contains("as much data as they may", reader.Stream!.Failure, StringComparison.Ordinal);
        Assert.Null(Transfer(0, false, false, serverLimit: 1 << 20).Item1.Stream!.Failure);
    }

    private (Reader, Tap) Transfer(
        int seed,
        bool serverSigns,
        bool clientSigns,
        int changeAt = -1,
        long? serverLimit = null
    )
    {
        var random = new Random(seed);
        var options = new StreamOptions { Pool = _fixture.Pool };
        using var closed = new CountdownEvent(2);
        var reader = new Reader(_fixture, random, _sent.Length, closed);
        Tap tap = null!;
        StreamListener listener = null!;
        _fixture.Post(() =>
        {
            var server = new TlsLayer(_fixture.Loop, _server, options)
            {
                MaySign = serverSigns,
                BytesWithoutKeyUpdate = serverLimit,
            };
            listener = new StreamListener(
                _fixture.Loop,
                new IPEndPoint(IPAddress.Loopback, 0),
                _ => tap = new Tap(server.Accept(reader), changeAt),
                options
            );
            var writer = new Writer(stream => Send(stream, _sent.AsSpan(50_000), random), closed);
            IByteStream early = new TlsLayer(_fixture.Loop, _client, options)
            {
                MaySign = clientSigns,
                Peer = "server",
            }.Connect(below => StreamSocket.Connect(_fixture.Loop, listener.LocalEndPoint, below, options), writer);
            Send(early, _sent.AsSpan(0, 50_000), random);
        });
        Assert.True(closed.Wait(TimeSpan.FromSeconds(30)), _fixture.Failure?.ToString());
        _fixture.Post(listener.Dispose);
        _fixture.AssertNoBuffersOut();
        return (reader, tap);
    }

    private void Send(IByteStream stream, ReadOnlySpan<byte> bytes, Random random)
    {
        while (!bytes.IsEmpty)
        {
            int length = Math.Min(bytes.Length, random.Next(1, 1 << random.Next(1, 18)));
            PageBuffer piece = _fixture.Pool.Rent(length);
            bytes[..length].CopyTo(piece.Span);
            switch (random.Next(3))
            {
                case 0 when length <= StreamOptions.Default.StagingBufferSize:
                    bytes[..length].CopyTo(stream.Reserve(length));
                    stream.Commit(length);
                    break;
                case 1:
                    stream.Send(bytes[..length]);
                    break;
                default:
                    stream.Send(piece.Slice(0, length));
                    break;
            }

            piece.Release();
            bytes = bytes[length..];
        }
    }

    // Sends when the reader has said something.
    private sealed class Writer(Action<IByteStream> send, CountdownEvent closed) : IStreamHandler
    {
        public void OnConnected(IByteStream stream) { }

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            send(stream);
            return data.Length;
        }

        public void OnPayload(IByteStream stream, BufferSegment payload) { }

        public void OnWritable(IByteStream stream) { }

        public void OnClosed(IByteStream stream, IoError error) => closed.Signal();
    }

    // Takes parts, asks for payloads and pauses as chance has it.
    private sealed class Reader(LoopFixture fixture, Random random, int length, CountdownEvent closed) : IStreamHandler
    {
        public List<byte> Got { get; } = [];

        public TlsStream? Stream { get; private set; }

        public void OnConnected(IByteStream stream)
        {
            Stream = (TlsStream)stream;
            stream.Send([1]);
        }

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            int taken = Math.Min(random.Next(1, 20_000), length - Got.Count);
            if (taken > data.Length)
            {
                return 0;
            }

            OnPayload(stream, data.Slice(0, taken));
            return taken;
        }

        public void OnPayload(IByteStream stream, BufferSegment payload)
        {
            Got.AddRange(payload.Span);
            if (Got.Count == length)
            {
                stream.Close();
            }
            else if (random.Next(3) == 0)
            {
                PageBuffer next = fixture.Pool.Rent(70_000);
                stream.ReceiveInto(next.Slice(0, Math.Min(random.Next(1, 70_000), length - Got.Count)));
                next.Release();
            }

            if (random.Next(3) == 0)
            {
                stream.PauseReceiving();
                fixture.Post(stream.ResumeReceiving);
            }
        }

        public void OnWritable(IByteStream stream) { }

        public void OnClosed(IByteStream stream, IoError error) => closed.Signal();
    }

    private sealed class Tap(IStreamHandler above, int changeAt) : IStreamHandler
    {
        private bool _hasChanged = changeAt < 0;

        public List<byte> Seen { get; } = [];

        public void OnConnected(IByteStream stream) => above.OnConnected(stream);

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            if (!_hasChanged && changeAt < Seen.Count + data.Length)
            {
                _hasChanged = true;
                data.Span[changeAt - Seen.Count] ^= 1;
            }

            int consumed = above.OnReceived(stream, data);
            Seen.AddRange(data.Span[..consumed]);
            return consumed;
        }

        public void OnPayload(IByteStream stream, BufferSegment payload) { }

        public void OnWritable(IByteStream stream) { }

        public void OnClosed(IByteStream stream, IoError error) => above.OnClosed(stream, error);
    }
}
