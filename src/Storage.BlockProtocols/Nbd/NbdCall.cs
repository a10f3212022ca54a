using System.Buffers.Binary;
using System.Net;
using System.Text;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;
using static Storage.Nbd.NbdProtocol;

namespace Storage.Nbd;

/// <summary>
/// Asks another gateway about one of its exports, as any client may (NBD_OPT_INFO), and hangs up. A gateway that is
/// asked looks whether somebody wants the lock that it has on the volume.
/// </summary>
public sealed class NbdCall : IStreamHandler
{
    private const int GreetingLength = 18;
    private const int ReplyLength = 20;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(1);

    private readonly TaskCompletionSource<bool> _answered = new();
    private readonly byte[] _export;
    private readonly TlsLayer? _tls;

    private NbdCall(string export, TlsLayer? tls) => (_export, _tls) = (Encoding.UTF8.GetBytes(export), tls);

    /// <summary>Asks; on the loop.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="address">HOST:PORT, the host as an IP address.</param>
    /// <param name="export">The export's name.</param>
    /// <param name="identity">Whom this gateway proves to be; null for plain text.</param>
    /// <returns>False if the machine there says that nobody listens; true if somebody does, or if that cannot be
    /// told.</returns>
    public static async ValueTask<bool> AskAsync(
        ReactorLoop loop,
        string address,
        string export,
        TlsContext? identity = null
    )
    {
        if (!IPEndPoint.TryParse(address, out IPEndPoint? endPoint))
        {
            return true;
        }

        var call = new NbdCall(export, identity is null ? null : new TlsLayer(loop, identity, StreamOptions.Default));
        using StreamSocket socket = StreamSocket.Connect(loop, endPoint, call);
        ILoopTimer deadline = loop.Schedule(
            s_patience,
            static call => ((NbdCall)call!)._answered.TrySetResult(true),
            call
        );
        bool isThere = await call._answered.Task;
        deadline.Cancel();
        return isThere;
    }

    /// <inheritdoc/>
    public void OnConnected(IByteStream stream)
    {
        // The server's greeting changes nothing of what is said: it all goes out at once.
        if (stream is StreamSocket)
        {
            stream.Send([0, 0, 0, (byte)(HandshakeFlags.FixedNewstyle | HandshakeFlags.NoZeroes)]);
        }

        bool startsTls = _tls is not null && stream is StreamSocket;
        Span<byte> option = new byte[OptionHeaderLength + (startsTls ? 0 : 4 + _export.Length + 2)];
        BinaryPrimitives.WriteUInt64BigEndian(option, OptionMagic);
        BinaryPrimitives.WriteUInt32BigEndian(option[8..], (uint)(startsTls ? NbdOption.StartTls : NbdOption.Info));
        BinaryPrimitives.WriteUInt32BigEndian(option[12..], (uint)(option.Length - OptionHeaderLength));
        if (!startsTls)
        {
            BinaryPrimitives.WriteUInt32BigEndian(option[OptionHeaderLength..], (uint)_export.Length);
            _export.CopyTo(option[(OptionHeaderLength + 4)..]);
        }

        stream.Send(option);
    }

    /// <inheritdoc/>
    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        if (stream is StreamSocket && data.Length < GreetingLength + ReplyLength)
        {
            return 0;
        }

        if (_tls is not null && stream is StreamSocket socket)
        {
            socket.HandTo((IStreamHandler)_tls.Connect(_ => socket, this));
            return data.Length;
        }

        _answered.TrySetResult(true); // whatever it says: it has looked
        return data.Length;
    }

    /// <inheritdoc/>
    public void OnPayload(IByteStream stream, BufferSegment payload) { }

    /// <inheritdoc/>
    public void OnWritable(IByteStream stream) { }

    /// <inheritdoc/>
    public void OnClosed(IByteStream stream, IoError error) =>
        _answered.TrySetResult(error.Errno != IoError.ConnectionRefused);
}
