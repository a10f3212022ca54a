using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Client;

/// <summary>Keeps a subscription to the cluster map at one monitor, and goes to the next one when it breaks or stays
/// silent.</summary>
internal sealed class MonitorLink(ObjectClient client, ClientOptions options, Random random) : IConnectionHandler
{
    private readonly WireWriter _body = new(16);
    private readonly List<NodeAddress> _addresses = [];
    private LifeWatch _life = new(options.MonitorPing, options.MonitorSilence);
    private IConnection? _connection;
    private ILoopTimer? _timer;
    private TimeSpan _pause;
    private int _next = -1;
    private bool _open;
    private bool _closed;

    /// <summary>The newest formats that the monitor reads; null while no connection is open.</summary>
    public byte? Level => _open ? _connection!.Peer.Level : null;

    public MonitorCalls Calls { get; } = new(client);

    public TimeFollower Time { get; } = new(client.Loop.TimeProvider);

    public void Dial()
    {
        _addresses.Clear();
        _addresses.AddRange(options.MonitorAddresses);
        foreach (MonitorInfo monitor in client.Map?.Monitors ?? [])
        {
            if (!monitor.Address.IsNone && !_addresses.Contains(monitor.Address))
            {
                _addresses.Add(monitor.Address);
            }
        }

        Invariant.Holds(_addresses.Count > 0);
        _next = _next < 0 ? random.Next(_addresses.Count) : (_next + 1) % _addresses.Count;
        _open = false;
        _connection = client.Transport.Connect(_addresses[_next], this);
        _life.Asked(client.Loop.Now);
        WatchLife();
    }

    /// <summary>Asks the monitor for what is missing since our map.</summary>
    public void Subscribe()
    {
        if (_open)
        {
            _body.Clear();
            new MapClaim(client.Map?.Stamp ?? default).Encode(_body);
            _connection!.Send(MessageType.MapSubscribe, _body.WrittenSpan);
        }
    }

    /// <summary>Asks which epoch is the newest; asked again of the next monitor if this one gives no answer.</summary>
    /// <param name="question">Comes back with the answer.</param>
    public void AskNewest(ulong question)
    {
        if (_open)
        {
            Time.Ask(_connection!); // who doubts its map may have been paused, and then its time is old too
            _body.Clear();
            _body.WriteByte(1);
            _body.WriteUInt64(question);
            _connection!.Send(MessageType.NewestEpoch, _body.WrittenSpan);
        }
    }

    /// <summary>Sends a message. The connection has to be open.</summary>
    public void Send(MessageType type, ReadOnlySpan<byte> body) => _connection!.Send(type, body);

    /// <summary>Sends a message that a monitor answers like a ping: one that stays silent is left for the next. The
    /// connection has to be open.</summary>
    public void SendAsPing(MessageType type, ReadOnlySpan<byte> body)
    {
        if (!_life.IsWaiting)
        {
            _life.Asked(client.Loop.Now);
            WatchLife();
        }

        _connection!.Send(type, body);
        Time.Tick(_connection); // frequent reports keep the timer from ever firing
    }

    /// <summary>Leaves this monitor, which does not send what others have, for the next one.</summary>
    public void Rotate()
    {
        Drop();
        if (!_closed)
        {
            Dial();
        }
    }

    public void Close()
    {
        _closed = true;
        Drop();
    }

    public void OnOpened(IConnection connection)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        _open = true;
        _life.Heard(client.Loop.Now);
        Time.Ask(connection);
        Subscribe();
        if (client.OpenQuestion is > 0 and var question)
        {
            AskNewest(question);
        }

        WatchLife();
        Calls.OnOpened();
    }

    // While calls wait, a monitor that hangs or was cut off must be left before an OSD that went with it is marked
    // down: it sends no map.
    private void WatchLife()
    {
        _timer?.Cancel();
        _timer = client.Loop.Schedule(
            _life.IsWaiting ? options.MonitorSilence : options.MonitorPing,
            static l => ((MonitorLink)l!).OnLifeDue(),
            this
        );
    }

    private void OnLifeDue()
    {
        TimeSpan now = client.Loop.Now;
        if (_life.IsSilent(now))
        {
            Rotate();
            return;
        }

        if (_open)
        {
            Time.Tick(_connection!);
        }

        if (_life.IsPingDue(now) && (client.Map is null || client.OperationsPending > 0))
        {
            _life.Asked(now);
            _connection!.Send(MessageType.MonitorPing, [1]);
        }

        WatchLife();
    }

    public void OnMessage(IConnection connection, in Message message)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        if (message.Type == MessageType.ClusterTimeReply)
        {
            Time.OnAnswer(connection, message.Body);
            return;
        }

        bool wasAsked = _life.IsWaiting;
        _life.Heard(client.Loop.Now);
        if (wasAsked)
        {
            WatchLife();
        }

        if (message.Type == MessageType.MapUpdate)
        {
            _pause = TimeSpan.Zero;
            client.OnMapUpdate(MapUpdate.Decode(message.Body));
        }
        else if (message.Type == MessageType.NewestEpochReply)
        {
            var reader = new WireReader(message.Body);
            reader.ReadVersion(1, "newest epoch");
            client.OnNewestEpoch(reader.ReadUInt64(), new Epoch(reader.ReadUInt32()));
        }
        else if (message.Type == MessageType.MonitorCallReply)
        {
            Calls.OnReply(MonitorCall.Decode(message.Body));
        }
    }

    public void OnDrained(IConnection connection) { }

    public void OnClosed(IConnection connection, CloseReason reason)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        _connection = null;
        Drop();
        _pause = client.NextPause(_pause);
        _timer = client.Loop.Schedule(_pause, static l => ((MonitorLink)l!).Dial(), this);
    }

    private void Drop()
    {
        _timer?.Cancel();
        IConnection? connection = _connection;
        _connection = null;
        _open = false;
        connection?.Close();
    }
}
