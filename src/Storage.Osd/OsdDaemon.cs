using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// An object storage daemon: hosts the placement groups of one disk, talks to monitors, other OSDs and clients. Lives
/// on one event loop; every member is called there.
/// </summary>
public sealed partial class OsdDaemon
{
    private const uint MapsInMemory = 256;
    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(250);

    private readonly ITransport _transport;
    private readonly OsdState _state;
    private readonly MapStore _maps;
    private readonly AcceptedConnections _accepted = new();
    private readonly BackgroundWork _work;
    private readonly PendingSplits _splits;
    private readonly SplitMover _mover;
    private readonly CopyRemovals _removals;
    private readonly HostedGroups _groups;
    private readonly LogLengths _logs;
    private readonly LossCheck _lossCheck;
    private readonly RecoverySlots _slots;
    private readonly ScrubTurns _scrubs;
    private readonly StoreScrubs _storeScrubs;
    private readonly DatabaseRoom _database;
    private readonly DiskSpace _space;
    private readonly DiskWatch _disk;
    private readonly StoreSettings _storeSettings;
    private readonly MemoryTarget _memory;
    private readonly MonitorLink _monitor;
    private readonly Membership _membership;
    private readonly MapFollower _follower;
    private readonly OperationsUnderWay _operations;
    private readonly ClientGate _clients;
    private readonly ProvenDeaths _deaths;
    private readonly PeerTable _peers;
    private readonly InboundPeers _inbound;
    private readonly BootRequests _boot;
    private readonly StatisticsReports _reports;
    private readonly MonitorOrders _orders;
    private readonly TierServices _tiers;
    private readonly GroupHost _host;
    private readonly GroupInbox _inbox;
    private readonly PeerMessages _messages;

    private IListener? _listener;
    private ILoopTimer? _tickTimer;

    /// <summary>Creates the daemon; nothing happens before <see cref="Start"/>.</summary>
    /// <param name="loop">The loop that it lives on.</param>
    /// <param name="transport">Its transport; the identity it shows must be this OSD with
    /// <see cref="OsdOptions.Instance"/>.</param>
    /// <param name="store">Its disk, formatted with <see cref="Format"/>.</param>
    /// <param name="options">Settings.</param>
    /// <param name="random">For jitter.</param>
    /// <param name="logger">Where to log.</param>
    public OsdDaemon(
        IEventLoop loop,
        ITransport transport,
        IObjectStore store,
        OsdOptions options,
        Random random,
        ILogger logger
    )
    {
        _transport = transport;
        _maps = new MapStore(store, options.Instance);
        _state = new OsdState(loop, store, options, logger, _maps);
        var past = new GroupPast(_state, _maps);
        ReadCacheMetrics.AddTo(_state.Counters.All, store);
        _work = new BackgroundWork(_state);
        _splits = new PendingSplits(store);
        _mover = new SplitMover(_state, _splits, _work);
        _removals = new CopyRemovals(_state, _splits, _work);
        _groups = new HostedGroups(_state, _maps, past, _removals);
        _lossCheck = new LossCheck(_state, _maps.Losses, _groups);
        _logs = new LogLengths(_state, _groups);
        _slots = new RecoverySlots(_state, _groups);
        _scrubs = new ScrubTurns(_state, _groups);
        _storeScrubs = new StoreScrubs(_state, _work, () => _host!.IsScrubTime, ended: () => _reports!.OnChange());
        _database = new DatabaseRoom(_state);
        _space = new DiskSpace(_state, _database);
        _disk = new DiskWatch(_state, s_tick);
        _storeSettings = new StoreSettings(_state);
        _memory = new MemoryTarget(_state);
        _monitor = new MonitorLink(_state, transport, random, this);
        _membership = new Membership(_state, Fail);
        _follower = new MapFollower(_state, _maps, _groups, _membership, _monitor, this);
        _operations = new OperationsUnderWay(_state, _groups);
        _deaths = new ProvenDeaths(_groups);
        var clusterListener = new ClusterListener(_state, transport, Accept);
        var routes = new ClusterRoutes(_state, transport, _monitor, clusterListener);
        _peers = new PeerTable(_state, transport, _groups, _monitor, _space, _deaths, routes, this);
        _tiers = new TierServices(_state, random, Fail);
        var policy = new TierPolicy(_state, _groups, _splits, _peers, _space, _work, _tiers, random);
        _tiers.Policy = policy;
        _clients = new ClientGate(_state, _groups, _follower, _monitor, _work, _operations, _accepted, policy);
        _inbound = new InboundPeers(_accepted);
        _boot = new BootRequests(_state, _membership, _monitor, _peers, _database, _disk);
        _reports = new StatisticsReports(
            _state,
            _monitor,
            _groups,
            _space,
            _database,
            _disk,
            _memory,
            _storeScrubs,
            _operations,
            policy
        );
        _orders = new MonitorOrders(_state, _groups, _scrubs, _storeScrubs, _reports, _operations, policy);
        _host = new GroupHost(
            _state,
            _maps,
            _groups,
            _splits,
            _logs,
            _peers,
            _inbound,
            _clients,
            _work,
            _slots,
            _scrubs,
            _space,
            new MonitorRequests(_state, _monitor, _deaths),
            _reports,
            _tiers
        );
        _inbox = new GroupInbox(_state, _groups, past, _follower, _host);
        _messages = new PeerMessages(
            _state,
            _follower,
            _space,
            _boot,
            _membership,
            _orders,
            _inbox,
            policy.Requests,
            clusterListener
        );
    }

    /// <summary>For how long the loop should go on after <see cref="Failed"/>, so that a last report reaches the
    /// monitors. The daemon serves nobody meanwhile.</summary>
    public static TimeSpan LastReportTime { get; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Raised once when the daemon cannot go on: its disk failed. The process must end.</summary>
    public event Action<Exception>? Failed;

    /// <summary>The OSD's number; known after <see cref="Start"/>.</summary>
    public OsdId Id => _state.Id;

    /// <summary>Where it listens.</summary>
    public NodeAddress Address => _state.Address;

    /// <summary>The newest map it has, or null.</summary>
    public ClusterMap? Map => _state.Map;

    /// <summary>Whether its map shows it up in this run.</summary>
    public bool IsUp => _state.IsUp;

    /// <summary>Whether a monitor has answered, and the OSD waits a few seconds before it asks to be marked up, because
    /// it returns from a maintenance.</summary>
    public bool IsSettling => _monitor.IsOpen && _boot.IsSettling;

    /// <summary>True from <see cref="Start"/> until it stops or fails.</summary>
    public bool IsRunning => _state.IsRunning;

    /// <summary>Makes an empty disk an OSD's. Durable when the completion is called.</summary>
    /// <param name="store">The empty store.</param>
    /// <param name="fsid">The cluster.</param>
    /// <param name="osd">The OSD's number.</param>
    /// <param name="uuid">The disk's identity.</param>
    /// <param name="completion">Told when it is durable; may be null.</param>
    /// <param name="token">Handed to the completion.</param>
    /// <exception cref="InvalidOperationException">The disk already belongs to an OSD.</exception>
    public static void Format(
        IObjectStore store,
        Guid fsid,
        OsdId osd,
        Guid uuid,
        IStoreCompletion? completion = null,
        ulong token = 0
    )
    {
        if (MapStore.ReadIdentity(store) is { } owner)
        {
            throw new InvalidOperationException($"the disk already belongs to {owner.Osd} of cluster {owner.Fsid}");
        }

        MapStore.Format(store, new OsdIdentity(fsid, osd, uuid), completion, token);
    }

    /// <summary>Reads whose disk this is.</summary>
    /// <param name="store">The store.</param>
    /// <returns>The identity, or null if it was not formatted.</returns>
    public static OsdIdentity? ReadIdentity(IObjectStore store) => MapStore.ReadIdentity(store);

    /// <summary>Loads the PGs, listens, and joins the cluster.</summary>
    /// <exception cref="InvalidOperationException">The disk is not formatted.</exception>
    /// <exception cref="IOException">The address cannot be had.</exception>
    public void Start()
    {
        Invariant.Holds(!_state.IsRunning && _listener is null);
        OsdOptions options = _state.Options;
        _state.Identity = MapStore.ReadIdentity(_state.Store)
            ?? throw new InvalidOperationException("the disk is not formatted as an OSD");
        _state.StartedAt = _state.Now;
        _state.IsRunning = true;
        _state.Store.Failed += OnStoreFailed;
        _maps.Load();
        _maps.Losses.Load(Id, _maps.DiskSince == Epoch.None ? Epoch.None : _state.Epoch);
        _splits.Load();
        if (_splits.Count > 0)
        {
            _state.RarePaths.Reached(RarePath.SplitResumed);
        }

        _groups.Load(_host);
        _mover.Start();
        _maps.ForgetBefore(new Epoch(Math.Max(_state.Epoch.Value, MapsInMemory + 1) - MapsInMemory));
        _listener = _transport.Listen(
            options.BindHost is { } host ? options.ListenAddress with { Host = host } : options.ListenAddress,
            Accept
        );
        _state.Address = options.ListenAddress with { Port = _listener.Address.Port };
        _monitor.Connect();
        _peers.Start();
        _tickTimer = _state.Loop.Schedule(s_tick, static state => ((OsdDaemon)state!).OnTick(), this);
        Log.Started(_state.Logger, Id, _groups.Count, _state.Epoch);
    }

    /// <summary>Says goodbye: the monitors mark it down at once, so that nobody waits for it. It goes on serving until
    /// then.</summary>
    /// <param name="stopped">Called once it has stopped, at most about two seconds later.</param>
    /// <param name="state">Handed to the callback.</param>
    public void Stop(Action<object?>? stopped = null, object? state = null)
    {
        if (!IsRunning)
        {
            stopped?.Invoke(state);
            return;
        }

        _state.IsStopping = true;
        TimeSpan deadline = _state.Now + TimeSpan.FromSeconds(2),
            sayAt = _state.Now;
        Poll();

        void Poll()
        {
            if (!IsUp || _state.Now >= deadline)
            {
                Kill();
                stopped?.Invoke(state);
                return;
            }

            if (_state.Now >= sayAt)
            {
                // Again where it finds no leader: without it clients wait until somebody notices.
                sayAt = _state.Now + TimeSpan.FromMilliseconds(250);
                _boot.Leave();
            }

            // Others wait for our lease to end until our port refuses them, so soon.
            _state.Loop.Schedule(TimeSpan.FromMilliseconds(5), _ => Poll(), null);
        }
    }

    /// <summary>Ends at once, as a crash would: no goodbye. Connections close.</summary>
    public void Kill()
    {
        End();
        _monitor.Close();
    }

    private void End()
    {
        if (!IsRunning)
        {
            return;
        }

        _state.IsRunning = false;
        _state.Store.Failed -= OnStoreFailed;
        _tickTimer?.Cancel();
        _listener?.Dispose();
        foreach (PlacementGroup group in _groups.All)
        {
            group.Stop();
        }

        _tiers.Close();
        _peers.Close();
        _accepted.Close();
        _inbound.Clear();
        _inbox.DropHeld();
        _clients.DropHeld();
    }

    // The monitors count such ends, and keep an OSD away from clients that has one after the other.
    private void OnStoreFailed(Exception error)
    {
        if (IsRunning)
        {
            Log.Failed(_state.Logger, error, Id);
            _reports.SendFailure(error);
            End();
            _state.Loop.Schedule(LastReportTime, static link => ((MonitorLink)link!).Close(), _monitor);
            Failed?.Invoke(error);
        }
    }

    private void Fail(Exception error)
    {
        if (IsRunning)
        {
            Log.Failed(_state.Logger, error, Id);
            Kill();
            Failed?.Invoke(error);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "{Osd} started with {Groups} PGs, map {Epoch}")]
        public static partial void Started(ILogger logger, OsdId osd, int groups, Epoch epoch);

        [LoggerMessage(2, LogLevel.Critical, "{Osd} cannot go on")]
        public static partial void Failed(ILogger logger, Exception error, OsdId osd);
    }
}
