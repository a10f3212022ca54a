using System.Collections.Concurrent;
using Storage.Contracts;
using Storage.Daemons.Monitors;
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

    private readonly ClusterObserver _view;
    private readonly SharedReading<ClusterPicture> _picture;
    private readonly SharedReading<HealthReply> _health;
    private readonly SharedReading<MonStatusReply> _monitors;
    private readonly SharedReading<IReadOnlyList<ScrapeTarget>> _daemons;
    private readonly SharedReading<Dictionary<string, VolumeLoad>> _loads;
    private readonly SharedReading<MirrorReport> _mirrors;
    private readonly ConcurrentDictionary<(DateOnly, BillGrouping), SharedReading<List<BillRow>>> _bills = new();
    private int _billsInWork;
    private int _isRecording;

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

    /// <summary>The loads of volumes since somebody has first looked at one through this monitor.</summary>
    public VolumeHistory Volumes { get; } = new();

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
        if (Interlocked.Exchange(ref _isRecording, 1) == 0)
        {
            RecordLoadsAsync(_view.Ending).Watch();
        }

        Reading<Dictionary<string, VolumeLoad>> read = await _loads.GetAsync(TimeSpan.FromSeconds(0.1));
        return DateTimeOffset.UtcNow - read.Time < TimeSpan.FromSeconds(15) ? read.Value : null;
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
            ending,
            beginsAtOnce: true
        );

        async Task RecordAsync()
        {
            if (await _loads.GetAsync(VolumeHistory.Interval) is { Value: { } loads } read && read.Time != recorded)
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
