using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Tells the monitors how this OSD and the PGs that it leads are: now and then, and soon after a
/// change.</summary>
internal sealed class StatisticsReports(
    OsdState state,
    MonitorLink monitor,
    HostedGroups groups,
    DiskSpace space,
    DatabaseRoom database,
    DiskWatch disk,
    MemoryTarget memory,
    StoreScrubs storeScrubs,
    OperationsUnderWay operations,
    TierPolicy tiers
)
{
    private static readonly TimeSpan s_gathering = TimeSpan.FromMilliseconds(50);

    private bool _isDue;
    private OsdStatistics? _last;
    private TimeSpan _sentAt = TimeSpan.FromDays(-1);
    private (long Count, TimeSpan Time) _commits; // as of the last report

    /// <summary>Something changed that operators see; other changes may follow.</summary>
    public void OnChange()
    {
        if (!_isDue && state.IsRunning)
        {
            _isDue = true;
            state.Loop.Schedule(s_gathering, static reports => ((StatisticsReports)reports!).SendDue(), this);
        }
    }

    /// <summary>The next tick sends a report.</summary>
    public void SendSoon() => _isDue = true;

    /// <summary>Tells why the store has stopped. That store can be asked nothing, so the rest is of the last
    /// report.</summary>
    public void SendFailure(Exception failure)
    {
        if (_last is { } last)
        {
            var faults = new StoreFaults { Damage = last.Faults.Damage, Failure = failure.Message };
            Send(last with { Groups = [], Devices = [], Faults = faults });
        }
    }

    public void Tick()
    {
        if (
            (state.IsUp || database.MayBeAside || disk.MayBeAside)
            && (_isDue || state.Now - _sentAt >= state.Options.StatisticsInterval)
        )
        {
            Send();
        }
    }

    private void SendDue()
    {
        if (_isDue && state.IsUp)
        {
            Send();
        }
    }

    private void Send()
    {
        _isDue = false;
        _sentAt = state.Now;
        List<PgStatistics> leading =
        [
            .. groups.All.Where(group => state.IsUp && group.IsPrimary).Select(group => group.Report.Statistics()),
        ];
        StoreUsage usage = state.Store.Usage;
        OsdCounters counters = state.Counters;
        (int slow, string slowest) = operations.FindSlow();
        _last = new OsdStatistics(
            state.Id,
            state.Epoch,
            usage.TotalBytes,
            usage.UsedBytes,
            counters.ReadBytes,
            counters.WriteBytes,
            counters.Reads,
            counters.Writes,
            counters.RecoveryBytes,
            counters.ReadErrors,
            counters.RepairedErrors,
            leading,
            slow,
            slowest
        )
        {
            Compression = CompressionFigures(),
            RoomBytes = Math.Max(0, space.OwnRoom().Growth),
            LacksMetadataRoom = space.LacksMetadataRoom,
            Pools = PoolFigures(),
            Level = state.Options.Level,
            CommitLatency = NewCommits(),
            Traffic = counters.Pools,
            Device = state.Options.Device,
            IsUnconverted = state.Options.IsUnconverted,
            Database = database.Space,
            Disks = state.Options.Disks(),
            EmptyDisks = state.Options.EmptyDisks(),
            Devices = disk.TakeReports(),
            Faults = disk.TakeFaults() with { Damage = storeScrubs.Damage },
            Memory = memory.Report,
            Shards = ShardFigures(),
            ResharingGroups = groups.Resharing,
            Tiers = tiers.Statistics(),
            RecoveryObjects = counters.RecoveryObjects,
            Durability = new(state.IsUp ? state.Store.DurableTransactions : 0, state.Losses.Unchecked),
        };
        Send(_last);
    }

    private void Send(OsdStatistics statistics)
    {
        WireWriter body = state.Body();
        statistics.Encode(body);
        monitor.Send(MessageType.OsdStatistics, body.WrittenSpan);
    }

    /// <summary>The mean of all commits since the last report. Commits that hang must not look fast.</summary>
    private TimeSpan NewCommits()
    {
        (long Count, TimeSpan Time) now = (state.Counters.CommitLatency.Count, state.Counters.CommitLatency.Sum),
            before = _commits;
        _commits = now;
        TimeSpan mean = new RequestTimes(now.Count - before.Count, now.Time - before.Time).Mean;
        return disk.IsStalled && disk.Stall > mean ? disk.Stall : mean;
    }

    private Dictionary<PgId, ShardStatistics> ShardFigures()
    {
        var shards = new Dictionary<PgId, ShardStatistics>();
        foreach (PlacementGroup group in groups.All)
        {
            if (group.Report.Shard() is { } held)
            {
                shards[group.Id] = held;
            }
        }

        return shards;
    }

    private (long Pool, long Bytes)[] PoolFigures()
    {
        var pools = new SortedDictionary<long, long>();
        foreach (CollectionId collection in state.Store.ListCollections())
        {
            long bytes = state.Store.GetUse(collection).DiskBytes;
            if (bytes > 0)
            {
                pools[collection.Group.Pool] = pools.GetValueOrDefault(collection.Group.Pool) + bytes;
            }
        }

        return [.. pools.Select(pool => (pool.Key, pool.Value))];
    }

    private (long Pool, long OriginalBytes, long StoredBytes)[] CompressionFigures() =>
        state.Store is ICompressingStore { Compression: { Count: > 0 } figures }
            ? [.. figures.Select(pool => (pool.Key, pool.Value.OriginalBytes, pool.Value.StoredBytes))]
            : [];
}
