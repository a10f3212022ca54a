using System.Net;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;

namespace Storage.Nbd;

/// <summary>One client: first the handshake (NbdConnection.Handshake.cs), then requests
/// (NbdConnection.Transmission.cs).</summary>
#pragma warning disable CA1001 // the source is disposed of in OnClosed, the last call there is
internal sealed partial class NbdConnection : IStreamHandler, IServedConnection
#pragma warning restore CA1001
{
    private readonly CancellationTokenSource _gone = new();
    private readonly ConnectionMemory _memory;
    private readonly StallWatch _stalls;
    private readonly bool _isLocal;
    private NbdServer _server;
    private IByteStream _socket = null!;
    private EndPoint? _remote;
    private ILoopTimer? _deadline;
    private Phase _phase;
    private VolumeSession? _session;
    private string? _problem;
    private bool _closed;
    private bool _saidGoodbye;
    private bool _reconnects;
    private bool _isAnswering; // the handshake waits for the gateway, and not for the client

    /// <param name="server">Its owner.</param>
    /// <param name="isLocal">It came through a Unix socket, which only the listener knows for sure: a TCP peer that
    /// has reset its connection has no address either.</param>
    public NbdConnection(NbdServer server, bool isLocal)
    {
        _isLocal = isLocal;
        _server = server;
        _stalls = new StallWatch(server.Options.StallTimeout);
        AcceptedAt = server.Loop.Now;
        _memory = new ConnectionMemory(
            server.Memory,
            server.Options.OwnBytesPerConnection,
            server.Options.MaxBytesPerConnection,
            ResumeIfRoom
        );
    }

    private enum Phase
    {
        ClientFlags,
        Options,
        Transmission,
        Ending, // nothing more is read; what is under way is answered
    }

    /// <summary>The client has not chosen an export yet.</summary>
    public bool IsShakingHands => _phase is Phase.ClientFlags or Phase.Options;

    /// <summary>When the client came, by the loop's clock, plus its long waits for the cluster.</summary>
    public TimeSpan AcceptedAt { get; private set; }

    /// <summary>Whether it may make room for a newer connection: the client has been greeted, and has no
    /// export.</summary>
    public bool MayBeDisplaced => IsShakingHands && _deadline is not null;

    /// <summary>Requests under way are neither answered nor counted any more: their volume has failed.</summary>
    public bool HasAbandonedRequests { get; private set; }

    public void Close() => _socket.Close();

    public void Displace() =>
        Fail($"its handshake was the oldest of {_server.Options.MaxConnections} connections, and another came");

    public void OnConnected(IByteStream stream)
    {
        _socket = stream;
        if (stream is TlsStream tls)
        {
            OnTlsStarted(tls);
            return;
        }

        _remote = _isLocal ? new LocalClient((stream as StreamSocket)?.PeerProcess ?? 0) : stream.RemoteEndPoint;
        if (_phase == Phase.Transmission)
        {
            return; // an earlier program has shaken hands
        }

        LimitHandshake(TimeSpan.Zero);
        SendGreeting();
    }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        try
        {
            return _phase switch
            {
                Phase.ClientFlags => ReceiveClientFlags(data.Span),
                Phase.Options => ReceiveOption(data.Span),
                Phase.Transmission when !_session!.IsRevoked => ReceiveRequest(data.Span),
                _ => data.Length,
            };
        }
#pragma warning disable CA1031 // logged, and the other clients are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
            return data.Length;
        }
    }

    public void OnPayload(IByteStream stream, BufferSegment payload)
    {
        try
        {
            ReceivedPayload();
        }
#pragma warning disable CA1031 // logged, and the other clients are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
        }
    }

    public void OnWritable(IByteStream stream) => OnDrained(stream);

    public void OnDrained(IByteStream stream)
    {
        Settle();
        ResumeIfRoom();
        HandOverIfIdle();
    }

    public void OnClosed(IByteStream stream, IoError error)
    {
        _closed = true;
        _deadline?.Cancel();
        _gone.Cancel();
        _gone.Dispose();
        _session?.WasCutOff = !_saidGoodbye;
        _session?.HangUp();
        ReleasePayload();
        Settle();
        _memory.Close();
        ReleaseSessionIfIdle();
        _handingOver?.TrySetResult(null);
        ReportTlsFailure(stream);
        _server.Remove(this, _remote, _problem ?? (stream as TlsStream)?.Failure);
    }

    /// <summary>Serving the client has thrown an unexpected exception. The connection ends, and with it all others to
    /// the same volume, whose state can no longer be trusted.</summary>
    public void OnFailure(Exception failure)
    {
        if (_session?.TryReportFailure(failure) != true)
        {
            _server.ReportFailure(_session is null ? "a handshake" : $"volume {_export}", failure);
        }

        Abandon();
    }

    /// <summary>The client is not to be served: only its own connection ends.</summary>
    public void Fail(string problem)
    {
        if (!_closed)
        {
            _problem ??= problem;
            _phase = Phase.Ending;
            _socket.Close();
        }
    }

    /// <summary>Ends the connection of a client that speaks NBD, but has broken its rules.</summary>
    private void FailForViolation(string problem)
    {
        string place = ProtocolViolation.PlaceOf(_remote);
        _server.ReportViolation(_session is null ? place : $"of {_session.Info.Name} {place}", problem);
        Fail(problem);
    }

    private void LimitHandshake(TimeSpan spent) =>
        _deadline = _server.Loop.Schedule(
            spent < _server.Options.HandshakeTimeout ? _server.Options.HandshakeTimeout - spent : TimeSpan.Zero,
            static c => ((NbdConnection)c!).FailIfOverdue(),
            this
        );

    private void FailIfOverdue()
    {
        if (!_isAnswering)
        {
            Fail("the handshake took too long");
        }
    }

    // Short answers count, or a client could stay for ever by asking one question after the other.
    private void OnAnswered(TimeSpan took)
    {
        _isAnswering = false;
        if (_closed || !IsShakingHands)
        {
            return;
        }

        TimeSpan limit = _server.Options.HandshakeTimeout;
        AcceptedAt += took > limit / 10 ? took : TimeSpan.Zero;
        _deadline?.Cancel();
        if (_server.Loop.Now - AcceptedAt < limit)
        {
            LimitHandshake(_server.Loop.Now - AcceptedAt);
        }
        else
        {
            FailIfOverdue();
        }
    }

    // Requests of a failed volume may never end, so the memory that they count for is given back at once. Their
    // buffers stay theirs: an operation that is under way may still read them.
    private void Abandon()
    {
        if (!HasAbandonedRequests)
        {
            HasAbandonedRequests = true;
            Fail("the gateway has failed to serve it; its log says why");
            (_underWay, _sending) = (0, 0);
            _memory.Give(_memory.Held);
            ReleaseSessionIfIdle();
        }
    }

    /// <summary>The client is to come back: what it has asked for is answered, then the connection ends.</summary>
    private void EndForReconnect()
    {
        _reconnects = true;
        EndIfAsked();
    }

    // Not in the middle of a write's payload.
    private void EndIfAsked()
    {
        if (_reconnects && _receiving is null && _phase == Phase.Transmission && !_closed)
        {
            BeginDisconnect();
        }
    }

    private void ReleaseSessionIfIdle()
    {
        if (_closed && _underWay == 0 && _session is { } session)
        {
            _session = null;
            session.WasCutOff = !_saidGoodbye && !HasAbandonedRequests;
            session.Dispose();
        }
    }
}
