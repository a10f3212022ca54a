using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>One life of another OSD: our connections to it, and whether it answers.</summary>
internal sealed partial class Peer(
    OsdInfo record,
    OsdState state,
    ITransport transport,
    MonitorLink monitor,
    DiskSpace space,
    ProvenDeaths deaths,
    IPeerEvents events
) : IConnectionHandler
{
    private static readonly TimeSpan s_retry = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan s_proveAgain = TimeSpan.FromMilliseconds(10);

    private Pulse? _pulse;
    private IConnection? _connection;
    private TimeSpan _dataHeardAt = state.Now;
    private bool _isWatched;
    private TimeSpan _heardAt = state.Now;
    private TimeSpan _slowest;
    private bool _isReported;
    private bool _isRetired;
    private TimeSpan _proveUntil;

    public OsdId Osd => record.Id;

    public NodeAddress Address => record.Address;

    public bool IsOpen { get; private set; }

    /// <summary>The way to it over the cluster network.</summary>
    public ClusterRoute Route { get; } = new();

    /// <summary>Whether the connection for data does not open, or its pings go unanswered.</summary>
    public bool IsDataLate => !IsRefused && state.Now - _dataHeardAt > state.Options.HeartbeatInterval * 2.5;

    /// <summary>Whether the last attempt to connect found no process.</summary>
    public bool IsRefused { get; private set; }

    /// <summary>When the latest ping that was answered had been sent.</summary>
    public TimeSpan AnsweredAt { get; private set; } = TimeSpan.MinValue;

    /// <summary>Whether this OSD pings it and reports its silence.</summary>
    public bool IsWatched
    {
        get => _isWatched;
        set
        {
            if (value && !_isWatched)
            {
                _heardAt = state.Now;
            }

            _isWatched = value;
        }
    }

    // Answers that take long at other times too are waited for longer: twice what the slowest of the last few took, on
    // top.
    private TimeSpan Grace =>
        state.Options.HeartbeatGrace
        + TimeSpan.FromTicks(Math.Min(_slowest.Ticks * 2, state.Options.HeartbeatGrace.Ticks));

    /// <summary>Whether the map still shows this life.</summary>
    public bool IsIn(ClusterMap map) =>
        map.FindOsd(Osd) is { IsUp: true } now
        && now.Instance == record.Instance
        && now.Address == record.Address
        && now.UpFrom == record.UpFrom;

    /// <summary>Whether it is the process at the other end of a connection.</summary>
    public bool Is(PeerIdentity peer) => IsOsd(peer) && peer.Instance == record.Instance;

    public void Connect()
    {
        if (state.IsRunning && _connection is null)
        {
            _connection = transport.Connect(Route.IsInUse ? Route.Address : Address, this);
            _pulse ??= new Pulse(state, transport, events, this);
            _pulse.Connect();
        }
    }

    /// <summary>Replaces the connection for data by one that goes as <see cref="Route"/> says now.</summary>
    public void Redial()
    {
        state.RarePaths.Reached(Route.IsInUse ? RarePath.ClusterNetworkTaken : RarePath.ClusterNetworkLeft);
        IConnection? old = _connection;
        (_connection, IsOpen) = (null, false);
        old?.Close();
        Connect();
    }

    /// <summary>Asks where it listens in the cluster network.</summary>
    public void AskForAddress() => Send(OsdMessageType.AddressRequest, [], []);

    /// <summary>Whether a connection that we made shows that clients can reach it too.</summary>
    public bool ShowsLife(IConnection connection) => !Route.IsInUse || !ReferenceEquals(connection, _connection);

    public void Send(MessageType type, ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data)
    {
        if (!IsOpen)
        {
            return; // all that is due is sent when it opens
        }

        if (Pulse.Carries(type) && _pulse is { IsOpen: true })
        {
            _pulse.Send(type, body);
            return;
        }

        if (data.Length <= 1)
        {
            _connection!.Send(type, body, data.IsEmpty ? default : data[0]);
        }
        else
        {
            _connection!.Send(type, body, data);
        }
    }

    /// <summary>It has answered a ping that was sent then, on a connection that we made.</summary>
    public void Answered(TimeSpan sentAt)
    {
        // Not the time of any ping of ours. A time to come would keep a dead peer alive for ever.
        if (sentAt > state.Now || sentAt < state.Now - TimeSpan.FromDays(1))
        {
            return;
        }

        AnsweredAt = AnsweredAt > sentAt ? AnsweredAt : sentAt;
        TimeSpan took = state.Now - sentAt,
            faded = _slowest * 0.875;
        _slowest = took > faded ? took : faded;
    }

    /// <summary>It has said something on a connection that we made.</summary>
    public void Heard()
    {
        _heardAt = state.Now;
        if (_isReported && IsOpen)
        {
            _isReported = false;
            state.Options.Observer?.OnPeerHeard(Osd);
            Report(false, withdrawn: true);
        }
    }

    /// <summary>Pings it, and reports it if it has been silent for too long.</summary>
    /// <param name="now">Now.</param>
    /// <param name="pause">How long this OSD itself stood still.</param>
    public void Heartbeat(TimeSpan now, TimeSpan pause)
    {
        _heardAt += pause;
        _dataHeardAt += pause;
        if (IsOpen)
        {
            WireWriter body = PeerMessages.BeginPing(state, now.Ticks);
            space.Encode(body);

            // Also where data goes, to whoever shares a PG: it must get through there too, if later, and it tells of
            // space.
            _connection!.Send(OsdMessageType.Ping, body.WrittenSpan);
            if (IsWatched && _pulse is { IsOpen: true })
            {
                _pulse.Send(OsdMessageType.Ping, body.WrittenSpan);
            }

            if (now - _dataHeardAt > state.Options.HeartbeatGrace * 5)
            {
                // It lives, but nothing comes through on the connection for data: a new one may do better.
                Log.DataStuck(state.Logger, state.Id, Osd);
                _connection.Close();
            }
        }

        // Who was marked down accuses nobody: the others may be right.
        if (state.IsUp && (IsRefused || (IsWatched && now - _heardAt > Grace)))
        {
            Report(IsRefused, withdrawn: false);
        }
    }

    /// <summary>The map has moved on. Attempts to connect may prove that this life is over, for as long as its lease
    /// can last: one that stops in good order listens until it has seen the map that we have.</summary>
    public void Retire()
    {
        Close();
        if (!IsRefused)
        {
            _proveUntil = state.Now + state.Options.LeaseLength;
            Prove();
        }
    }

    public void Close()
    {
        _isRetired = true;
        IsOpen = false;
        Route.Distrust();
        _pulse?.Close();
        IConnection? connection = _connection;
        _connection = null;
        connection?.Close();
    }

    void IConnectionHandler.OnOpened(IConnection connection)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        bool isSame = Is(connection.Peer);
        if (!isSame && IsOsd(connection.Peer) && !Route.IsInUse)
        {
            deaths.Add(Osd, record.UpFrom); // another process has taken its place
        }

        if (!isSame || _isRetired)
        {
            connection.Close();
            return;
        }

        IsOpen = true;
        IsRefused = false;
        _dataHeardAt = state.Now;
        if (ShowsLife(connection))
        {
            Heard();
        }

        events.OnPeerOpened(Osd);
    }

    void IConnectionHandler.OnMessage(IConnection connection, in Message message)
    {
        if (ReferenceEquals(connection, _connection) && IsOpen)
        {
            _dataHeardAt = state.Now;
            events.OnPeerMessage(this, connection, in message);
        }
    }

    void IConnectionHandler.OnDrained(IConnection connection) { }

    void IConnectionHandler.OnClosed(IConnection connection, CloseReason reason)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        _connection = null;
        IsOpen = false;
        if (!state.IsRunning)
        {
            return;
        }

        // A refusal in the cluster network may be a firewall's. Only the first network proves a death.
        if (Route.IsInUse)
        {
            Route.Distrust();
            Redial();
            return;
        }

        if (reason == CloseReason.Refused)
        {
            deaths.Add(Osd, record.UpFrom);
            if (!IsRefused && !_isRetired && state.IsUp)
            {
                Report(true, withdrawn: false);
            }

            IsRefused = true;
        }

        if (_isRetired)
        {
            state.Loop.Schedule(s_proveAgain, static peer => ((Peer)peer!).Prove(), this);
        }
        else
        {
            // A reset may mean that the process died: then the next attempt is refused, which proves it.
            TimeSpan delay = reason == CloseReason.Reset ? TimeSpan.FromMilliseconds(5) : s_retry;
            state.Loop.Schedule(delay, static peer => ((Peer)peer!).Reconnect(), this);
        }
    }

    private bool IsOsd(PeerIdentity peer) => peer.Kind == EntityKind.Osd && peer.Id == (ulong)Osd.Value;

    private void Reconnect()
    {
        if (!_isRetired)
        {
            Connect();
        }
    }

    private void Prove()
    {
        if (
            state.IsRunning
            && _connection is null
            && !deaths.IsProven(Osd, record.UpFrom)
            && state.Now <= _proveUntil
            && !(state.Map!.FindOsd(Osd) is { } later && later.UpFrom > record.UpFrom)
        )
        {
            _connection = transport.Connect(Address, this);
        }
    }

    private void Report(bool refused, bool withdrawn)
    {
        if (!withdrawn && !_isReported)
        {
            Log.Reports(state.Logger, state.Id, Osd, refused ? "its port refuses connections" : "silent");
            state.Options.Observer?.OnPeerReported(Osd, refused, state.Now - _heardAt);
        }

        _isReported = !withdrawn;
        WireWriter body = state.Body();
        new OsdFailure(
            Osd,
            record.UpFrom,
            state.Epoch,
            refused,
            (int)(state.Now - _heardAt).TotalMilliseconds,
            withdrawn
        ).Encode(body);
        monitor.Send(MessageType.OsdFailure, body.WrittenSpan);
    }

    private static partial class Log
    {
        [LoggerMessage(4, LogLevel.Information, "{Osd} reports {Target}: {Why}")]
        public static partial void Reports(ILogger logger, OsdId osd, OsdId target, string why);

        [LoggerMessage(
            20,
            LogLevel.Warning,
            "{Osd}: {Target} lives, but its connection for data has been silent; connecting anew"
        )]
        public static partial void DataStuck(ILogger logger, OsdId osd, OsdId target);
    }
}
