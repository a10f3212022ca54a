using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Reactor;

namespace Storage.Monitor;

/// <summary>What all duties of a monitor share: its surroundings, the replicated state and the Raft node. Used on the
/// monitor's loop only.</summary>
/// <param name="loop">The monitor's loop.</param>
/// <param name="transport">Makes and accepts connections.</param>
/// <param name="options">The monitor's settings.</param>
/// <param name="time">The machine's wall clock.</param>
/// <param name="log">The daemon's own log.</param>
internal sealed class MonitorContext(
    IEventLoop loop,
    ITransport transport,
    MonitorOptions options,
    TimeProvider time,
    ILogger log
)
{
    private RaftNode? _raft;
    private MapLeader? _mapLeader;

    public IEventLoop Loop => loop;

    public ITransport Transport => transport;

    public MonitorOptions Options => options;

    public TimeProvider Time => time;

    /// <summary>The cluster's time as this monitor keeps it. Only <see cref="Clocks.TimeKeeper"/> sets it.</summary>
    public CarriedTime Carried { get; } = new(loop.TimeProvider);

    /// <summary>Shows <see cref="Carried"/>.</summary>
    public ClusterClock Clock => field ??= new ClusterClock(time, Carried.Read);

    public ILogger Log => log;

    public ulong Id => options.Id;

    public string Name => options.Self.Name;

    /// <summary>The state machine that Raft replicates.</summary>
    public MapState State { get; } = new();

    /// <summary>Decides on changes of the map while this monitor leads.</summary>
    public MapLeader Leader => _mapLeader ??= new MapLeader(State, options.Policy, "mon." + Name);

    /// <summary>The newest map that was applied here; null before the cluster is founded.</summary>
    public ClusterMap? Map => State.Map;

    /// <summary>The Raft node, which exists once <see cref="HasStarted"/> is true.</summary>
    public RaftNode Raft
    {
        get => _raft ?? throw new InvalidOperationException($"mon.{Name} has not started");
        set => _raft = value;
    }

    public bool HasStarted => _raft is not null;

    public bool IsStopped { get; set; }

    public long UnixMilliseconds => Clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>The identity under which this monitor sends its own requests to the leader. Leaders of a release
    /// without identities know only <see cref="Principal.Anybody"/>.</summary>
    public Principal Itself => Map?.Level >= FormatLevel.Identities ? Principal.Inside : Principal.Anybody;

    /// <summary>Whether the other end is a daemon that does not know the formats which the cluster writes.</summary>
    public bool IsTooOld(IConnection connection) =>
        connection.Peer.Level < Map?.Level
        && (
            connection.Peer.Kind != EntityKind.Client
            || (connection.Label is { } label && GatewayRecord.Kinds.Contains(label.Name.Split('.')[0]))
        );

    /// <summary>Whether this monitor's map may be far too old. A new monitor has caught up when it may vote.</summary>
    public bool IsCatchingUp => Map is null || !Raft.Configuration.IsVoter(new NodeId(Id));

    /// <summary>Whether this monitor can serve its clients: it has a current map and knows a leader.</summary>
    public bool IsInTouch => !Raft.Leader.IsNone && !IsCatchingUp;
}
