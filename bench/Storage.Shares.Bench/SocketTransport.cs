using System.Buffers.Binary;
using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Simulation.Shares;

namespace Storage.Shares.Bench;

/// <summary>Carries calls over TCP. When the connection breaks, it connects again and repeats them.</summary>
internal sealed class SocketTransport(ReactorLoop loop, IPEndPoint server) : IStreamHandler
{
    private readonly Dictionary<uint, (Nfs4Request Request, TaskCompletionSource<BufferSegment> Reply)> _calls = [];
    private StreamSocket? _socket;

    public Task<BufferSegment> SendAsync(Nfs4Request request)
    {
        var reply = new TaskCompletionSource<BufferSegment>();
        _calls.Add(request.Id, (request, reply));
        if (_socket is null)
        {
            Connect();
        }
        else
        {
            request.Writer.SendTo(_socket);
        }

        return reply.Task;
    }

    public void OnConnected(IByteStream stream) { }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        if (data.Length < sizeof(uint))
        {
            return 0;
        }

        int length = BinaryPrimitives.ReadInt32BigEndian(data.Span) & int.MaxValue;
        PageBuffer buffer = BufferPool.Shared.Rent(length);
        stream.ReceiveInto(buffer.Slice(0, length));
        buffer.Release();
        return sizeof(uint);
    }

    public void OnPayload(IByteStream stream, BufferSegment payload)
    {
        _calls.Remove(BinaryPrimitives.ReadUInt32BigEndian(payload.Span), out var call);
        payload.Buffer!.Retain();
        call.Reply.SetResult(payload);
    }

    public void OnWritable(IByteStream stream) { }

    public void OnClosed(IByteStream stream, IoError error) =>
        loop.Schedule(TimeSpan.FromMilliseconds(20), _ => Connect(), null);

    private void Connect()
    {
        _socket = StreamSocket.Connect(loop, server, this);
        foreach ((Nfs4Request request, _) in _calls.Values)
        {
            request.Writer.SendTo(_socket);
        }
    }
}
