using System.Collections.Concurrent;
using Storage.Contracts;
using Storage.Daemons.Monitors;
using Storage.Nodes.Benchmark;
using Storage.Nodes.Results;
using Storage.Observability;
using Storage.Reactor;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The reads that all users of a monitor's dashboard share. They use the monitor's own rights, so a page
/// checks its user's before it shows one. Safe for concurrent use.</summary>
internal sealed class ClusterReadings
{
    // A costly read keeps the leader or the OSDs busy for a twentieth of the time at most.
    private const int RestPerWork = 20;
    private const int MostHosts = 1000;

    private readonly ClusterObserver _view;
    private readonly SharedReading<ClusterPicture> _picture;
    private readonly SharedReading<HealthReply> _health;
    private readonly SharedReading<MonStatusReply> _monitors;
    private readonly SharedReading<IReadOnlyList<ScrapeTarget>> _daemons;
    private readonly SharedReading<Dictionary<string, VolumeLoad>> _loads;
    private readonly SharedReading<MirrorReport> _mirrors;
    private readonly ConcurrentDictionary<(DateOnly, BillGrouping), SharedReading<List<BillRow>>> _bills = new();
    private readonly ConcurrentDictionary<string, SharedReading<HostLoad>> _hosts = new();
    private int _billsInWork;

    public ClusterReadings(ClusterObserver view)
    {
        _view = view;
        _picture = Share(token => ClusterPicture.TakeAsync(view.Admin, token), 30, took => Rest(took, 0, 30));
        _health = Share(AskHealthAsync, 30, took => Rest(took, 0, 30));
        _monitors = Share(AskMonitorsAsync, 15, _ => TimeSpan.Zero);
        _daemons = Share(view.ListDaemonsAsync, 15, took => Rest(took, 10, 60));
        _loads = Share(MeasureLoadsAsync, 15, _ => TimeSpan.FromSeconds(1));
        _mirrors = Share(AskMirrorsAsync, 60, _ => TimeSpan.FromSeconds(4));
    }

    /// <summary>The loads of volumes since <see cref="StartRecording"/>.</summary>
    public VolumeHistory Volumes { get; } = new();

    /// <summary>Fills <see cref="Volumes"/> until the monitor ends. Call it once.</summary>
    public void StartRecording() => RecordLoadsAsync(_view.Ending).Watch();

    /// <summary>Reads the state of the cluster, or gives the last known one. It never fails.</summary>
    public async Task<ClusterState> ReadStateAsync()
    {
        bool hasQuorum = _view.HasLeader;
        Reading<ClusterPicture> own = await _picture.GetAsync(TimeSpan.FromSeconds(hasQuorum ? 2 : 0));
        ClusterPicture? newest = new[] { own.Value, _view.LastPicture }.MaxBy(picture => picture?.Time);
        return new ClusterState(newest, hasQuorum && _view.HasLeader, own.Problem);
    }

    /// <summary>Reads the health checks with their details and advice; null if the monitors do not tell them.</summary>
    public async Task<IReadOnlyList<HealthCheck>?> ReadChecksAsync() =>
        _view.HasLeader && await _health.GetAsync(TimeSpan.FromSeconds(2)) is { Problem: null, Value: { } health }
            ? health.Checks
            : null;

    /// <summary>Lists the monitors. Without a quorum, their states are as this monitor sees them. A state is
    /// unspecified while no answer fits, as during the first seconds without a leader.</summary>
    public async Task<IReadOnlyList<MonitorInfo>> ReadMonitorsAsync()
    {
        Reading<MonStatusReply> read = await _monitors.GetAsync(TimeSpan.FromSeconds(1));
        return read is { Problem: null, Value: { } status } && (_view.HasLeader || status.Leader.Length == 0)
            ? status.Monitors
            : _view.Map.Monitors.Select(Describe).ToList();

        static MonitorInfo Describe(Cluster.MonitorInfo known) =>
            new() { Name = known.Name, Address = known.Address.ToString() };
    }

    /// <summary>Lists the daemons that have been connected to a monitor, with their machines and builds.</summary>
    public async Task<IEnumerable<SessionInfo>> ReadDaemonsAsync() =>
        from daemon in (await _daemons.GetAsync(TimeSpan.FromSeconds(0.3))).Value ?? []
        select new SessionInfo
        {
            Name = daemon.Name,
            Host = daemon.Host,
            Build = daemon.Build,
        };

    /// <summary>Gives the load of each volume in use, by its whole name; null if there is no recent measurement. One
    /// takes more than a second, so a page gets it when it is next refreshed.</summary>
    public async Task<IReadOnlyDictionary<string, VolumeLoad>?> ReadLoadsAsync()
    {
        Reading<Dictionary<string, VolumeLoad>> read = await _loads.GetAsync(TimeSpan.FromSeconds(0.1));
        return DateTimeOffset.UtcNow - read.Time < TimeSpan.FromSeconds(15) ? read.Value : null;
    }

    /// <summary>Asks a daemon of a node how busy its machine is. That takes a second, so a page gets the figures when
    /// it is next refreshed.</summary>
    public Task<Reading<HostLoad>> ReadHostAsync(ListedNode node)
    {
        // It is kept by the daemons that may be asked, so a node whose daemons change gets another one.
        string[] up = [.. node.Daemons.Except(node.Down)];
        if (_hosts.Count > MostHosts)
        {
            _hosts.Clear();
        }

        return _hosts
            .GetOrAdd(string.Join(' ', up), _ =>
                Share(token => MeasureHostAsync(up, token), 15, _ => TimeSpan.FromSeconds(3))
            )
            .GetAsync(TimeSpan.FromSeconds(0.1));
    }

    /// <summary>Reports on all mirrors. A peer that does not answer delays that by seconds.</summary>
    public Task<Reading<MirrorReport>> ReadMirrorsAsync() => _mirrors.GetAsync(TimeSpan.FromSeconds(1));

    /// <summary>Adds up the usage of a month, given by its first day. The result is kept, so callers offer only a few
    /// months.</summary>
    public Task<Reading<List<BillRow>>> ReadBillAsync(DateOnly month, BillGrouping by) =>
        _bills
            .GetOrAdd((month, by), _ => Share(token => MakeBillAsync(month, by, token), 900, RestOfBill))
            .GetAsync(TimeSpan.FromSeconds(2));

    /// <summary>Makes the next page show what a user has just changed.</summary>
    public void Expire()
    {
        _picture.Expire();
        _health.Expire();
        _mirrors.Expire();
    }

    private static TimeSpan Rest(TimeSpan took, double leastSeconds, double mostSeconds) =>
        TimeSpan.FromSeconds(Math.Clamp(took.TotalSeconds * RestPerWork, leastSeconds, mostSeconds));

    private static TimeSpan RestOfBill(TimeSpan took) => Rest(took, 10, 3600);

    private SharedReading<T> Share<T>(Func<CancellationToken, Task<T>> read, int seconds, Func<TimeSpan, TimeSpan> rest)
        where T : class => new(read, TimeSpan.FromSeconds(seconds), rest, _view.Context.Log);

    // A read that fails leaves a gap in the graphs.
    private Task RecordLoadsAsync(CancellationToken ending)
    {
        DateTimeOffset recorded = default;
        return _view.Chores.RepeatAsync(
            "the history of the volumes' loads",
            VolumeHistory.Interval,
            RecordAsync,
            ending
        );

        async Task RecordAsync()
        {
            if (
                _view.HasLeader
                && await _loads.GetAsync(VolumeHistory.Interval) is { Value: { } loads } read
                && read.Time != recorded
            )
            {
                Volumes.Add((recorded = read.Time).ToUnixTimeSeconds(), loads);
            }
        }
    }

    private async Task<HealthReply> AskHealthAsync(CancellationToken cancellation) =>
        await _view.Admin.HealthAsync(new() { Detail = true }, cancellationToken: cancellation);

    private async Task<MonStatusReply> AskMonitorsAsync(CancellationToken cancellation) =>
        await _view.Admin.MonStatusAsync(new(), cancellationToken: cancellation);

    private async Task<Dictionary<string, VolumeLoad>> MeasureLoadsAsync(CancellationToken cancellation)
    {
        MonitorDataClient client = await _view.OpenClientAsync(cancellation);
        return (await client.CallAsync(all => all.VolumeUsage.ListAllTrafficAsync(Caller.Self, cancellation)))
            .GroupBy(traffic => traffic.Volume.Split('@')[0])
            .ToDictionary(volume => volume.Key, VolumeLoad.Of);
    }

    // A monitor's web server runs anyway, while that of an OSD would be started for this.
    private async Task<HostLoad> MeasureHostAsync(string[] daemons, CancellationToken cancellation)
    {
        IEnumerable<ScrapeTarget> known = (await _daemons.GetAsync(TimeSpan.FromSeconds(3))).Value ?? [];
        ScrapeTarget asked = known.Where(one => daemons.Contains(one.Name)).MinBy(one => one.Role != "mon")
            ?? throw new IOException("no monitor or OSD of the node has told its address.");
        return await HostLoad.MeasureAsync(
            _view.Cluster,
            asked.Address,
            asked.Host == _view.Context.Label.Host,
            cancellation
        );
    }

    private async Task<MirrorReport> AskMirrorsAsync(CancellationToken cancellation) =>
        await (await _view.OpenClientAsync(cancellation)).CallAsync(all =>
            all.MirrorReports.GetAsync(new(), Caller.Self, cancellation)
        );

    // A month of many volumes has millions of records, so the monitor reads one month at a time.
    private async Task<List<BillRow>> MakeBillAsync(DateOnly month, BillGrouping by, CancellationToken cancellation)
    {
        try
        {
            return Interlocked.Increment(ref _billsInWork) == 1
                ? await (await _view.OpenDataAsync(cancellation)).MakeBillAsync(month, by, cancellation)
                : throw new TimeoutException("this monitor is adding up another table, and starts this one later.");
        }
        finally
        {
            Interlocked.Decrement(ref _billsInWork);
        }
    }
}
