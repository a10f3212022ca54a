using System.Buffers.Binary;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

/// <summary>
/// Finds the pre-shared key of a client before OpenSSL sees the connection. OpenSSL asks for a key in a callback that
/// cannot wait, and takes only one key for a name. Here the search may take time and give several keys, of which the
/// client's binder picks one. A client without a key causes no key exchange. The owner of the socket limits the time.
/// </summary>
/// <param name="layer">With a context from <see cref="TlsContext.ForSharedKeys"/>.</param>
/// <param name="findKeys">Gives the keys that an identity may stand for. It throws <see cref="IOException"/> or
/// <see cref="FormatException"/> if it cannot tell.</param>
/// <param name="handler">Whom the <see cref="TlsStream"/> is for. It hears of the socket's end in any case.</param>
/// <param name="refused">Told why, before a client is turned away.</param>
#pragma warning disable CA1001 // the source has no timer, so it holds nothing
public sealed class SharedKeyAcceptor(
    TlsLayer layer,
    Func<string, CancellationToken, Task<IEnumerable<PreSharedKey>>> findKeys,
    IStreamHandler handler,
    Action<string> refused
) : IStreamHandler
#pragma warning restore CA1001
{
    private const int MostIdentities = 4;
    private const int LongestShownIdentity = 512;

    private readonly CancellationTokenSource _closed = new();

    // A fatal alert, decrypt_error. It is the same for an unknown name and a wrong key, so that names cannot be probed.
    private static ReadOnlySpan<byte> Alert => [21, 3, 3, 0, 2, 2, 51];

    void IStreamHandler.OnConnected(IByteStream stream) { }

    void IStreamHandler.OnPayload(IByteStream stream, BufferSegment payload) { }

    void IStreamHandler.OnWritable(IByteStream stream) { }

    int IStreamHandler.OnReceived(IByteStream stream, BufferSegment data)
    {
        if (data.Length < ClientHello.RecordHeaderLength)
        {
            return 0;
        }

        int length = BinaryPrimitives.ReadUInt16BigEndian(data.Span[3..]);
        bool fits =
            length <= ClientHello.LongestRecord
            && ClientHello.RecordHeaderLength + length < layer.Options.ReceiveBufferSize;
        if (fits && data.Length < ClientHello.RecordHeaderLength + length)
        {
            return 0;
        }

        // Nothing is consumed: the socket shows the same bytes to OpenSSL later.
        stream.PauseReceiving();
        if (fits && ClientHello.Read(data.Span.Slice(ClientHello.RecordHeaderLength, length)) is { } hello)
        {
            layer.Loop.Post(state => AcceptAsync((StreamSocket)stream, hello).Watch(), null);
        }
        else
        {
            Refuse(stream, "its first TLS record is not one whole ClientHello");
        }

        return 0;
    }

    void IStreamHandler.OnClosed(IByteStream stream, IoError error)
    {
        _closed.Cancel();
        handler.OnClosed(stream, error);
    }

    private static string Printable(string text) =>
        string.Concat(text.Take(LongestShownIdentity).Select(letter => letter is >= ' ' and <= '~' ? letter : '?'));

    private async Task AcceptAsync(StreamSocket socket, ClientHello hello)
    {
        try
        {
            foreach (string identity in hello.Identities.Take(MostIdentities))
            {
                List<PreSharedKey> keys = [.. await findKeys(identity, _closed.Token)];
                if (keys.Find(hello.Proves) is { } key && socket.IsOpen)
                {
                    socket.HandTo((layer with { SharedKey = key }).Accept(handler));
                    socket.ResumeReceiving();
                    return;
                }
            }

            Refuse(
                socket,
                hello.Identities is [var first, ..]
                    ? $"its TLS key is unknown or wrong (identity '{Printable(first)}')"
                    : "it offers no pre-shared key for TLS 1.3"
            );
        }
        catch (Exception e) when (e is IOException or FormatException or OperationCanceledException)
        {
            Refuse(socket, $"its TLS key cannot be looked up: {e.Message}");
        }
#pragma warning disable CA1031 // nobody awaits this task, so the failure goes to the owner's log
        catch (Exception failure)
#pragma warning restore CA1031
        {
            Refuse(socket, $"starting TLS has failed: {failure}");
        }
    }

    private void Refuse(IByteStream stream, string why)
    {
        if (!_closed.IsCancellationRequested)
        {
            stream.Send(Alert);
            stream.CloseWhenFlushed();
            refused(why);
        }
    }
}
