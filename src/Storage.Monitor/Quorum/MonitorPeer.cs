using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Reactor;

namespace Storage.Monitor.Quorum;

/// <summary>The way to another monitor: a connection that this one dials, and dials again. What it sends goes this way;
/// answers come back on it.</summary>
internal sealed class MonitorPeer : IConnectionHandler
{
    private static readonly TimeSpan s_afterReset = TimeSpan.FromMilliseconds(5);
    private readonly IPeerListener _listener;
    private readonly IEventLoop _loop;
    private readonly ITransport _transport;
    private readonly Random _random;
    private readonly TimeSpan _longestPause;
    private readonly SnapshotParts.Sender _parts;
    private readonly NodeAddress _told;
    private IConnection? _connection;
    private ILoopTimer? _redial;
    private TimeSpan _pause;
    private bool _stopped;

    public MonitorPeer(
        IPeerListener listener,
        MonitorInfo info,
        IEventLoop loop,
        ITransport transport,
        Random random,
        MonitorOptions options
    )
    {
        _listener = listener;
        Info = info;
        _loop = loop;
        _transport = transport;
        _random = random;
        _parts = new SnapshotParts.Sender(options.SnapshotPartBytes);
        _longestPause = options.ReconnectPause;
        _told = options.ToldAddresses.GetValueOrDefault(info.Id, info.Address);
        _pause = _longestPause / 20;
    }

    public MonitorInfo Info { get; }

    /// <summary>The address that was dialled last: the map's, or the one that this machine was told. They take turns
    /// until one answers.</summary>
    public NodeAddress Dialled { get; private set; }

    public bool IsOpen { get; private set; }

    /// <summary>Whether the last attempt to connect has found no process.</summary>
    public bool IsRefused { get; private set; }

    /// <summary>The newest formats that the other one reads; 0 while it is not connected.</summary>
    public byte Level => IsOpen ? _connection!.Peer.Level : (byte)0;

    /// <summary>The process that answers; 0 while it is not connected.</summary>
    public ulong Instance => IsOpen ? _connection!.Peer.Instance : 0;

    /// <summary>When the present connection was dialled, by the loop's time.</summary>
    public TimeSpan DialledAt { get; private set; }

    /// <summary>Begins to dial.</summary>
    /// <param name="prefersMap">The map's address is news, and so is tried first.</param>
    public void Start(bool prefersMap)
    {
        Dialled = prefersMap ? Info.Address : _told;
        Dial();
    }

    public void Stop()
    {
        _stopped = true;
        _redial?.Cancel();
        _connection?.Close();
    }

    /// <summary>The other monitor has dialled this one. If it has restarted, our connection leads to its former
    /// process and is dialled again: after a loss of power, nothing else would end it before a timeout.</summary>
    public void OnDialledBy(PeerIdentity other)
    {
        if (IsOpen && _connection!.Peer.Instance != other.Instance)
        {
            _connection.Close();
        }
    }

    /// <summary>Sends if the connection is open; Raft and the protocols above it repeat what is lost.</summary>
    public bool TrySend(MessageType type, ReadOnlySpan<byte> body)
    {
        if (!IsOpen || _connection is null)
        {
            return false;
        }

        _connection.Send(type, body);
        return true;
    }

    /// <summary>Sends a Raft message with a snapshot, in parts if the other one's build knows them.</summary>
    public bool TrySendSnapshot(ReadOnlySpan<byte> message)
    {
        if (Level < FormatLevel.GrowingMap)
        {
            return TrySend(MessageType.Raft, message);
        }

        _parts.Send(_connection!, message);
        return true;
    }

    public void OnOpened(IConnection connection)
    {
        if (
            connection.Peer.Kind != EntityKind.Monitor
            || connection.Peer.Id != Info.Id
            || !_listener.Admits(connection)
        )
        {
            connection.Close(); // somebody else has this address now, or a release that must get no entries
            return;
        }

        IsOpen = true;
        IsRefused = false;
        _pause = _longestPause / 20;
        _listener.OnPeerOpened(this);
    }

    public void OnMessage(IConnection connection, in Message message) =>
        _listener.OnPeerReply(this, message.Type, message.Body);

    public void OnDrained(IConnection connection) => _parts.Continue(connection);

    public void OnClosed(IConnection connection, CloseReason reason)
    {
        _connection = null;
        _parts.Stop();
        IsRefused = reason == CloseReason.Refused && Dialled == Info.Address;
        bool wasOpen = IsOpen;
        IsOpen = false;
        if (_stopped)
        {
            return;
        }

        if (wasOpen)
        {
            _listener.OnPeerClosed(this);
        }
        else if (IsRefused)
        {
            _listener.OnPeerRefused(this);
        }

        if (!wasOpen)
        {
            Dialled = Dialled == _told ? Info.Address : _told;
        }

        // A reset may mean that the process died: then the next attempt is refused, which proves it.
        TimeSpan pause = wasOpen && reason == CloseReason.Reset ? s_afterReset : _pause * (0.5 + _random.NextDouble());
        _pause = _pause * 2 < _longestPause ? _pause * 2 : _longestPause;
        _redial = _loop.Schedule(pause, static self => ((MonitorPeer)self!).Dial(), this);
    }

    private void Dial()
    {
        if (!_stopped)
        {
            DialledAt = _loop.Now;
            _connection = _transport.Connect(Dialled, this);
        }
    }
}
