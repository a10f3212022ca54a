using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What all duties of an OSD look at: who it is, whether it lives, and the newest map.</summary>
internal sealed class OsdState(IEventLoop loop, IObjectStore store, OsdOptions options, ILogger logger, MapStore maps)
{
    private readonly WireWriter _body = new(256);
    private OsdOptions? _options;
    private IReadOnlyDictionary<string, string>? _configuration; // that the options were made from

    public IEventLoop Loop => loop;

    public IObjectStore Store => store;

    /// <summary>What is in effect, with the settings of the map.</summary>
    public OsdOptions Options => _options ?? options;

    public ILogger Logger => logger;

    public TimeSpan Now => loop.Now;

    /// <summary>The cluster's time.</summary>
    public Messaging.TimeFollower Time { get; } = new(loop.TimeProvider);

    /// <summary>The newest map, or null.</summary>
    public ClusterMap? Map => maps.Newest;

    /// <summary>Of the newest map.</summary>
    public Epoch Epoch => Map?.Epoch ?? Epoch.None;

    /// <summary>What its disk has lost.</summary>
    public DiskLosses Losses => maps.Losses;

    public OsdCounters Counters { get; } = new();

    /// <summary>How far its own disk and those of its peers are behind their commits.</summary>
    public BacklogPace Backlogs => field ??= new BacklogPace(this);

    public RarePathCounts RarePaths { get; } = new();

    // ---- Only OsdDaemon changes these.

    /// <summary>Whose disk it is; known from the start on.</summary>
    public OsdIdentity? Identity { get; set; }

    public OsdId Id => Identity?.Osd ?? OsdId.None;

    /// <summary>Where others find it.</summary>
    public NodeAddress Address { get; set; }

    /// <summary>When this process began.</summary>
    public TimeSpan StartedAt { get; set; }

    /// <summary>Nothing happens any more once this is false: the process is as good as dead.</summary>
    public bool IsRunning { get; set; }

    /// <summary>It is on its way out, and does not want to be up again.</summary>
    public bool IsStopping { get; set; }

    // ---- Only Membership changes this.

    /// <summary>The newest map shows a life of this process that may serve.</summary>
    public bool IsInMap { get; set; }

    /// <summary>Whether it serves.</summary>
    public bool IsUp => IsRunning && IsInMap;

    /// <summary>Takes the settings of the newest map into <see cref="Options"/>.</summary>
    public void ApplySettings()
    {
        // An epoch that sets nothing shares the configuration of the one before.
        if (!ReferenceEquals(_configuration, Map!.Configuration))
        {
            (_options, _configuration) = (options.WithSettings(Map, Id), Map.Configuration);
        }
    }

    /// <summary>Begins the body of a message.</summary>
    /// <returns>An empty writer; good until the next call.</returns>
    public WireWriter Body()
    {
        _body.Clear();
        return _body;
    }
}
