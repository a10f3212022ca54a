using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

/// <summary>
/// A stream under TLS, on the loop's own thread. Its handler hears of it when the peer has proved who it is, and may
/// close it then: nothing that was queued has left before.
/// </summary>
#pragma warning disable CA1001 // disposed of in OnClosed, the last call there is
public sealed partial class TlsStream : IByteStream, IStreamHandler
#pragma warning restore CA1001
{
    private IStreamHandler _handler;
    private readonly RecordCarrier _carrier = new();
    private readonly TlsSession _session;
    private readonly bool _dials;
    private TlsLayer _layer;
    private SignedRecords? _signed;
    private IRecords? _records; // from the end of the handshake on
    private ILoopTimer? _deadline;
    private bool _isEnding;
    private bool _isClosed;
    private bool _hasTimedOut;

    internal TlsStream(TlsLayer layer, IStreamHandler handler, Func<IStreamHandler, IByteStream>? connect)
    {
        _layer = layer;
        _handler = handler;
        _dials = connect is not null;
        _session = new TlsSession(layer, _carrier, _dials);
        try
        {
            _carrier.Stream = connect?.Invoke(this)!;
        }
        catch
        {
            _session.Dispose();
            throw;
        }
    }

    /// <summary>The peer's certificate, whose signature is checked and whose times are not; null if it has a pre-shared
    /// key.</summary>
    public PeerCertificate? Peer { get; private set; }

    /// <summary>The name whose pre-shared key the peer has; null if it has a certificate.</summary>
    public string? SharedKeyName { get; private set; }

    /// <summary>The <see cref="TlsLayer.SharedKey"/> that it was made with, which the peer has too.</summary>
    public PreSharedKey? SharedKey => _layer.SharedKey;

    /// <summary>Whether the handshake went on from an earlier one.</summary>
    public bool IsResumed { get; private set; }

    /// <summary>Whether bytes are signed and not encrypted.</summary>
    public bool IsSigned => _signed is not null;

    /// <summary>Why TLS has ended the connection; null if it has not.</summary>
    public string? Failure => _carrier.Failure is { Length: > 0 } reason ? reason : null;

    /// <inheritdoc/>
    public EndPoint? RemoteEndPoint { get; private set; }

    /// <inheritdoc/>
    public long BytesReceived => _carrier.Stream.BytesReceived;

    /// <inheritdoc/>
    public long BytesSent => _carrier.Stream.BytesSent;

    /// <summary>Gives the stream another handler, which hears of it by <see cref="IStreamHandler.OnConnected"/>.
    /// </summary>
    public void HandTo(IStreamHandler handler)
    {
        _handler = handler;
        handler.OnConnected(this);
    }

    /// <inheritdoc/>
    public void Close()
    {
        _isEnding = true;
        _carrier.Stream.Close();
    }

    /// <inheritdoc/>
    public void CloseWhenFlushed()
    {
        Seal();
        if (!_isEnding && _records == _session)
        {
            _session.SayGoodbye();
        }

        _isEnding = true;
        _carrier.Stream.CloseWhenFlushed();
    }

    void IStreamHandler.OnConnected(IByteStream stream)
    {
        _carrier.Stream = stream;
        RemoteEndPoint = stream.RemoteEndPoint;
        _deadline = _layer.Loop.Schedule(
            _layer.Options.ConnectTimeout,
            static self => ((TlsStream)self!).OnDeadline(),
            this
        );
        Advance();
    }

    int IStreamHandler.OnReceived(IByteStream stream, BufferSegment data)
    {
        _carrier.Show(data);
        Advance();
        int consumed = _isEnding ? data.Length : _carrier.Consumed;
        _carrier.Show(default);
        return consumed;
    }

    void IStreamHandler.OnPayload(IByteStream stream, BufferSegment payload) { }

    void IStreamHandler.OnClosed(IByteStream stream, IoError error)
    {
        _isEnding = _isClosed = true;
        _deadline?.Cancel();
        _signed?.Dispose();
        _session.Dispose();
        ReleaseSender();
        ReleaseReceiver();
        _handler.OnClosed(
            this,
            Failure is null ? error : new IoError(_hasTimedOut ? IoError.TimedOut : IoError.Protocol)
        );
    }

    private void Advance()
    {
        if (_records is null && !_isEnding)
        {
            Shake();
        }

        if (_records is not null)
        {
            Deliver();
        }

        EndIfFailed();
    }

    private void Shake()
    {
        if (_signed is null)
        {
            if (!_session.Shake())
            {
                return;
            }

            if (_session.IsSigned)
            {
                // One byte is each end's last word in TLS: tickets have come by then.
                _signed = new SignedRecords(_session, _carrier, _dials);
                _session.Write([0]);
            }
        }

        if (_signed is not null && _session.Read(stackalloc byte[1]) == 0)
        {
            return;
        }

        _deadline!.Cancel();
        IsResumed = _session.IsResumed;
        Peer = _session.ReadPeer();
        SharedKeyName = Peer is null && IsResumed ? _session.SharedKeyName : null;
        _handler.OnConnected(this);
        _records = (IRecords?)_signed ?? _session;
        SendEarly();
    }

    private void EndIfFailed()
    {
        if (_carrier.Failure is null || _isEnding)
        {
            return;
        }

        // With the alert, which tells the peer why.
        _isEnding = true;
        _carrier.Stream.CloseWhenFlushed();
    }

    private void OnDeadline()
    {
        _hasTimedOut = true;
        _carrier.Failure ??= "the handshake took too long; if the peer runs, large packets may get lost (MTU)";
        Close();
    }
}
