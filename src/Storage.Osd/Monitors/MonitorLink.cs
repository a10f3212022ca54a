using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>The connection to a monitor, whichever answers.</summary>
internal sealed class MonitorLink(OsdState state, ITransport transport, Random random, IMonitorEvents events)
    : IConnectionHandler
{
    private static readonly TimeSpan s_retry = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    private IConnection? _connection;
    private TimeSpan _openedAt;
    private int _next = -1;
    private TimeSpan _askedAt = TimeSpan.MaxValue;

    // A monitor that hangs or was cut off must be left before the grace of an OSD that went with it has passed: reports
    // to it are lost.
    private LifeWatch _life = new(pingAfter: TimeSpan.FromSeconds(1), silence: TimeSpan.FromSeconds(2));

    public bool IsOpen { get; private set; }

    /// <summary>How long this monitor has been there to send newer maps.</summary>
    public TimeSpan OpenFor => IsOpen ? state.Now - _openedAt : TimeSpan.Zero;

    public void Connect()
    {
        if (!state.IsRunning)
        {
            return;
        }

        // Those of the map first: the ones that the configuration names may have been replaced.
        List<NodeAddress> addresses =
        [
            .. (state.Map?.Monitors.Select(monitor => monitor.Address) ?? [])
                .Concat(state.Options.MonitorAddresses)
                .Where(address => !address.IsNone)
                .Distinct(),
        ];
        _next = _next < 0 ? random.Next(addresses.Count) : (_next + 1) % addresses.Count;
        IsOpen = false;
        _life.Asked(state.Now);
        _connection = transport.Connect(addresses[_next], this);
    }

    public void Close()
    {
        IConnection? connection = _connection;
        _connection = null;
        IsOpen = false;
        connection?.Close();
    }

    /// <summary>Sends a message, if there is a monitor.</summary>
    public void Send(MessageType type, ReadOnlySpan<byte> body)
    {
        if (IsOpen)
        {
            _connection!.Send(type, body);
        }
    }

    /// <summary>Sends a request that a new map answers; a monitor that gives none is left.</summary>
    public void Ask(MessageType type, ReadOnlySpan<byte> body)
    {
        _askedAt = _askedAt == TimeSpan.MaxValue ? state.Now : _askedAt;
        Send(type, body);
    }

    /// <summary>Asks for maps after the newest one that is here.</summary>
    public void Subscribe()
    {
        WireWriter body = state.Body();
        new MapClaim(state.Map?.Stamp ?? default).Encode(body);
        Send(MessageType.MapSubscribe, body.WrittenSpan);
    }

    public void Tick()
    {
        TimeSpan now = state.Now;
        if (IsOpen && _life.IsPingDue(now))
        {
            _life.Asked(now);
            Send(MessageType.MonitorPing, [1]);
        }

        if (IsOpen)
        {
            state.Time.Tick(_connection!);
        }

        bool gaveNoMap = IsOpen && _askedAt != TimeSpan.MaxValue && now - _askedAt > s_patience;
        if (gaveNoMap || (_connection is not null && _life.IsSilent(now)))
        {
            _askedAt = TimeSpan.MaxValue;
            IConnection silent = _connection!;
            Connect();
            silent.Close();
        }
    }

    void IConnectionHandler.OnOpened(IConnection connection)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        if (connection.Peer.Kind != EntityKind.Monitor)
        {
            connection.Close();
            return;
        }

        IsOpen = true;
        _openedAt = state.Now;
        _life.Heard(state.Now);
        state.Time.Ask(connection);
        Subscribe();
        events.OnMonitorOpened();
    }

    void IConnectionHandler.OnMessage(IConnection connection, in Message message)
    {
        if (!state.IsRunning)
        {
            return;
        }

        if (message.Type == MessageType.ClusterTimeReply)
        {
            state.Time.OnAnswer(connection, message.Body);
            return;
        }

        if (ReferenceEquals(connection, _connection))
        {
            _life.Heard(state.Now);
        }

        if (message.Type == MessageType.MonitorPong)
        {
            return;
        }

        if (message.Type == MessageType.MapUpdate)
        {
            _askedAt = TimeSpan.MaxValue;
        }

        events.OnMonitorMessage(connection, in message);
    }

    void IConnectionHandler.OnDrained(IConnection connection) { }

    void IConnectionHandler.OnClosed(IConnection connection, CloseReason reason)
    {
        if (ReferenceEquals(connection, _connection) && state.IsRunning)
        {
            IsOpen = false;
            _connection = null;
            state.Loop.Schedule(s_retry, static link => ((MonitorLink)link!).Reconnect(), this);
        }
    }

    private void Reconnect()
    {
        if (_connection is null)
        {
            Connect();
        }
    }
}
