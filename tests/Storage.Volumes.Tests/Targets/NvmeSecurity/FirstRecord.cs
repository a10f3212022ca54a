using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;

namespace Storage.Targets.Tests.NvmeSecurity;

/// <summary>Listens for the first record of a TLS client, and hangs up.</summary>
internal sealed class FirstRecord : IStreamHandler
{
    private const int HeaderLength = 5;

    private readonly TaskCompletionSource<byte[]> _content = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public static async Task<byte[]> OfAsync(ReactorLoop loop, TlsLayer client)
    {
        var first = new FirstRecord();
        using var listener = new StreamListener(loop, new IPEndPoint(IPAddress.Loopback, 0), _ => first);
        client.Connect(below => StreamSocket.Connect(loop, listener.LocalEndPoint, below), new FirstRecord());
        return await first._content.Task;
    }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        if (data.Length > HeaderLength && data.Length == HeaderLength + (data.Span[3] << 8) + data.Span[4])
        {
            _content.SetResult(data.Span[HeaderLength..].ToArray());
            stream.Close();
        }

        return 0;
    }

    public void OnConnected(IByteStream stream) { }

    public void OnPayload(IByteStream stream, BufferSegment payload) { }

    public void OnWritable(IByteStream stream) { }

    public void OnClosed(IByteStream stream, IoError error) { }
}
