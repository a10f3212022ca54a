using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.MappedVolumes.Shares;

/// <summary>Tells a gateway that works from one that is frozen or cut off. The kernel of a frozen process still accepts
/// connections, so the probe waits for the greeting of NBD. It then ends the handshake in good order.</summary>
internal sealed class GatewayProbe : IStreamHandler
{
    private readonly TaskCompletionSource<bool> _answered = new();

    /// <summary>Whether a gateway greets in time; on the loop.</summary>
    public static async Task<bool> AnswersAsync(ReactorLoop loop, EndPoint gateway, TimeSpan patience)
    {
        var probe = new GatewayProbe();
        var socket = StreamSocket.Connect(loop, gateway, probe);
        loop.Schedule(patience, static socket => ((StreamSocket)socket!).Close(), socket);
        return await probe._answered.Task;
    }

    // The client's flags, and NBD_OPT_ABORT without data.
    public void OnConnected(IByteStream stream) => stream.Send("\0\0\0\u0003IHAVEOPT\0\0\0\u0002\0\0\0\0"u8);

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        _answered.TrySetResult(true);
        return data.Length;
    }

    public void OnPayload(IByteStream stream, BufferSegment payload) { }

    public void OnWritable(IByteStream stream) { }

    public void OnClosed(IByteStream stream, IoError error) => _answered.TrySetResult(false);
}
