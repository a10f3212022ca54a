using System.Text;
using Storage.Cluster;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security;
using Storage.Security.Tls;

namespace Storage.Messaging.Tcp;

// Who the peer is: what its certificate says, or on a Unix socket of this node's what its user says.
internal sealed partial class TcpConnection
{
    private const byte TlsHandshake = 22;

    private bool _isWithinNode;

    public Principal Principal { get; private set; } = Principal.Anybody;

    /// <summary>The key that this process had when the connection began.</summary>
    public string? OwnKey { get; private set; }

    /// <summary>What the peer has shown; null without TLS.</summary>
    public PeerCertificate? Certificate => (_stream as TlsStream)?.Peer;

    public bool IsSigned => _stream is TlsStream { IsSigned: true };

    private ConnectionGuard Guard => _transport.Guard;

    private void Recognize(IByteStream stream)
    {
        if (stream is TlsStream tls)
        {
            Principal = tls.Peer?.Principal ?? Principal.Stranger;
        }
        else if (_isWithinNode && _transport.Options.Neighbours is not null)
        {
            // Its greeting decides. Until then it is known only that a trusted user listens there.
            Principal = Principal.Stranger;
            return;
        }
        else if (_isWithinNode && stream is StreamSocket { IsPeerTrusted: true })
        {
            Principal = Guard.Own!;
        }

        // Before what waits is sent to it. Whoever listens runs at least an OSD.
        if (_accept is null && JudgePeer(EntityKind.Osd, null) is { } why)
        {
            _transport.TellRefused($"{RemoteAddress} is not believed: {why}");
            Reject(why);
        }
    }

    // Returns why the peer is refused, or null.
    private string? RecognizeNeighbour()
    {
        if (_isWithinNode && _transport.Options.Neighbours is { } neighbours && _stream is StreamSocket socket)
        {
            Principal = neighbours.Recognize(socket.PeerUser, Peer, Label);
        }

        // A neighbour may have taken the name of any socket, and only OSDs may listen there.
        return _accept is null && _isWithinNode && _transport.Options.Neighbours is not null
            ? JudgePeer(EntityKind.Osd, Peer.Id)
            : null;
    }

    private string? JudgePeer(EntityKind kind, ulong? id) =>
        (_transport.Options.Clock is { } clock ? Certificate?.JudgeTime(clock.GetUtcNow()) : null)
        ?? Guard.Judge(Principal, kind, id);

    /// <summary>Goes on under TLS if that is what a caller begins with.</summary>
    private bool TryStartTls(IByteStream stream, BufferSegment data, out int consumed)
    {
        consumed = 0;
        if (
            _accept is null
            || stream is not StreamSocket socket
            || data.Span[0] != TlsHandshake
            || Guard.Layer() is not { } layer
        )
        {
            return false;
        }

        _helloTimer?.Cancel();
        OwnKey = Guard.Own!.Key;
        IStreamHandler tls = layer.Accept(this);
        socket.HandTo(tls);
        consumed = tls.OnReceived(socket, data);
        return true;
    }

    // Only who has a certificate of this cluster is told why.
    private void Refuse(string why)
    {
        if (_accept is not null)
        {
            _transport.TellCallerRefused(Principal.Name, RemoteAddress, why);
        }

        if (_accept is null || _stream is not TlsStream)
        {
            Reject(why);
            return;
        }

        _transport.Warn($"refusing {Peer} at {RemoteAddress}: {why}");
        byte[] text = Encoding.UTF8.GetBytes(why);
        Frame(FrameHeader.RefusalType, text.AsSpan(0, Math.Min(text.Length, Hello.LongestBody)), default);
        _reason = CloseReason.Protocol;
        _stream.CloseWhenFlushed();
    }

    private void OnRefusal(ReadOnlySpan<byte> body)
    {
        string text = Encoding.UTF8.GetString(body),
            why = $"{RemoteAddress} refuses: {text}";
        _transport.Warn(why);
        _transport.TellRefused(why, IdentityRefusal.Decode(text));
        CloseWith(CloseReason.Protocol);
    }

    private void OnTlsClosed(TlsStream tls, IoError error)
    {
        if (tls.Failure is { } failure)
        {
            string why = $"TLS with {RemoteAddress} failed: {failure}";
            _transport.Warn(why);
            if (_accept is null && !_open && error.Errno == IoError.Protocol)
            {
                _transport.TellRefused(why);
            }
            else if (_accept is not null && !_open && error.Errno == IoError.Protocol)
            {
                _transport.TellCallerRefused("", RemoteAddress, $"TLS has failed: {failure}");
            }
        }
        else if (_accept is null && tls.Peer is null && _reason == CloseReason.Reset)
        {
            Guard.NoteWithoutTls(RemoteAddress);
        }
    }
}
