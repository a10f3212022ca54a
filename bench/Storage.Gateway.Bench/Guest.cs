using System.Net;
using System.Text;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Gateway.Bench;

/// <summary>An NBD client that keeps a number of random requests under way. It lives on the loop of its volume, so
/// that it needs no core of its own, and adds the same cost to each request however many loops there are.</summary>
internal sealed class Guest(string export, Load load) : IStreamHandler
{
    public const long VolumeBytes = 256 << 20;
    public const int LongestRequest = 128 << 10;

    private const int HandshakeBytes = 18 + 10;
    private const int RequestBytes = 28;
    private const int ReplyBytes = 16;

    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Random _random = new(1);
    private readonly PageBuffer _data = new BufferPool().Rent(load.Bytes);
    private int _toSkip;
    private long _answers;

    /// <summary>The requests that have been answered; for any thread.</summary>
    public long Answers => Volatile.Read(ref _answers);

    public static byte[] Pattern(int length)
    {
        byte[] bytes = new byte[length];
        new Random(length).NextBytes(bytes);
        return bytes;
    }

    /// <summary>Connects, and completes when the first requests are on their way.</summary>
    public Task StartAsync(ReactorLoop loop, EndPoint gateway)
    {
        Pattern(load.Bytes).CopyTo(_data.Span);
        _ = StreamSocket.Connect(loop, gateway, this, new StreamOptions { ReceiveBufferSize = 256 << 10 });
        return _started.Task;
    }

    public void OnConnected(IByteStream stream)
    {
        // Fixed newstyle without zeroes, then NBD_OPT_EXPORT_NAME.
        byte[] name = Encoding.UTF8.GetBytes(export);
        stream.Send([0, 0, 0, 3, .. "IHAVEOPT"u8, 0, 0, 0, 1, 0, 0, 0, (byte)name.Length, .. name]);
    }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        if (_toSkip > 0)
        {
            int count = Math.Min(_toSkip, data.Length);
            _toSkip -= count;
            return count;
        }

        bool isStarted = _started.Task.IsCompleted;
        int header = isStarted ? ReplyBytes : HandshakeBytes;
        if (data.Length < header)
        {
            return 0;
        }

        if (!isStarted)
        {
            _started.SetResult();
        }
        else if (ReadUInt64BigEndian(data.Span) == 0x67446698_00000000) // a simple reply without an error
        {
            (_toSkip, _answers) = (load.Writes ? 0 : load.Bytes, _answers + 1);
        }
        else
        {
            throw new IOException($"a request has failed: {Convert.ToHexString(data.Span[..ReplyBytes])}");
        }

        for (int i = isStarted ? 1 : load.Depth; i > 0; i--)
        {
            Ask(stream);
        }

        return header;
    }

    public void OnPayload(IByteStream stream, BufferSegment payload) { }

    public void OnWritable(IByteStream stream) { }

    public void OnClosed(IByteStream stream, IoError error) =>
        _started.TrySetException(new IOException($"the gateway has refused {export}: {error}"));

    private void Ask(IByteStream stream)
    {
        Span<byte> request = stream.Reserve(RequestBytes);
        WriteUInt32BigEndian(request, 0x25609513);
        WriteInt32BigEndian(request[4..], load.Writes ? 1 : 0);
        WriteInt64BigEndian(request[8..], _answers);
        WriteInt64BigEndian(request[16..], _random.NextInt64(VolumeBytes / load.Bytes) * load.Bytes);
        WriteInt32BigEndian(request[24..], load.Bytes);
        stream.Commit(RequestBytes);
        if (load.Writes)
        {
            stream.Send(_data.Slice(0, load.Bytes));
        }
    }
}
