using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Monitor.Status;

/// <summary>Operations and bytes per second.</summary>
/// <param name="ReadBytes">Bytes that clients read.</param>
/// <param name="WriteBytes">Bytes that clients wrote.</param>
/// <param name="Reads">Client reads.</param>
/// <param name="Writes">Client writes.</param>
/// <param name="RecoveryBytes">Bytes recovered or backfilled.</param>
public readonly record struct Rates(
    double ReadBytes,
    double WriteBytes,
    double Reads,
    double Writes,
    double RecoveryBytes
)
{
    /// <summary>Sum of two.</summary>
    /// <param name="other">The other one.</param>
    /// <returns>The sum.</returns>
    public Rates Plus(Rates other) =>
        new(
            ReadBytes + other.ReadBytes,
            WriteBytes + other.WriteBytes,
            Reads + other.Reads,
            Writes + other.Writes,
            RecoveryBytes + other.RecoveryBytes
        );
}

/// <summary>What is known of one PG now.</summary>
/// <param name="Group">The PG.</param>
/// <param name="State">State words joined by '+'. <c>unknown</c>: never reported to this leader; <c>stale</c> first:
/// the report is too old to be trusted; <c>peering</c>: another OSD has become primary and has not reported
/// yet.</param>
/// <param name="Mapping">Where the map places it.</param>
/// <param name="Report">The newest report, or null.</param>
/// <param name="ReportEpoch">Its reporter's map.</param>
public readonly record struct PgView(
    PgId Group,
    string State,
    PgMapping Mapping,
    PgStatistics? Report,
    Epoch ReportEpoch
)
{
    /// <summary>In an erasure-coded pool: the shard of each OSD of the acting set, in its order; -1 where an OSD has
    /// not reported one yet. Empty in a pool of copies.</summary>
    public IReadOnlyList<int> Shards { get; init; } = [];

    /// <summary>Whether it peers with none of its OSDs down, and has done so only for a few seconds. Each move of a
    /// copy or a primary makes it do that.</summary>
    internal bool PeersBriefly { get; init; }

    /// <summary>Whether a scrub or a read has found damage in it that is not repaired yet.</summary>
    internal bool IsInconsistent => Is("inconsistent") || Report is { ScrubErrors: > 0 };

    /// <summary>Whether the state has a word.</summary>
    /// <param name="word">As in <c>degraded</c>.</param>
    /// <returns>True if so.</returns>
    public bool Is(string word)
    {
        foreach (Range part in State.AsSpan().Split('+'))
        {
            if (State.AsSpan()[part].SequenceEqual(word))
            {
                return true;
            }
        }

        return false;
    }
}

/// <summary>Soft state of the leader: what OSDs report. Nothing here is agreed upon or kept.</summary>
public sealed class ClusterStatistics
{
    private static readonly TimeSpan RateLifetime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan ReportLifetime = TimeSpan.FromSeconds(6);
    private static readonly TimeSpan UsualPeering = TimeSpan.FromSeconds(8);
    private readonly Dictionary<int, OsdReport> _osds = [];
    private readonly Dictionary<PgId, PgReport> _groups = [];
    private readonly Dictionary<long, Traffic> _pools = [];
    private ClusterMap? _expiredFor;

    /// <summary>What the tiers have served and moved since this monitor leads.</summary>
    internal Tiers.TierCounters Tiers { get; } = new();

    /// <summary>How fast OSDs have recovered since this monitor leads.</summary>
    internal RecoveryPace Pace { get; } = new();

    /// <summary>The hosts for whose data the other hosts have no room.</summary>
    internal HealingRoom Healing { get; } = new();

    /// <summary>The OSDs that run but harm their PGs.</summary>
    internal Sickness.SickList Sick { get; } = new();

    /// <summary>The name of a monitor whose files are damaged; null if none is known.</summary>
    internal string? DamagedMonitor { get; set; }

    /// <summary>Forgets everything.</summary>
    public void Clear()
    {
        _osds.Clear();
        _groups.Clear();
        _pools.Clear();
        Tiers.Clear();
        Pace.Clear();
        Healing.Clear();
        Sick.All = [];
        _expiredFor = null;
    }

    /// <summary>Takes a report.</summary>
    /// <param name="statistics">The report.</param>
    /// <param name="map">The newest map.</param>
    /// <param name="now">Time on the loop.</param>
    public void Record(OsdStatistics statistics, ClusterMap map, TimeSpan now)
    {
        int osd = statistics.Osd.Value;
        if (!_osds.TryGetValue(osd, out OsdReport? before))
        {
            _osds[osd] = new OsdReport(statistics, now, default, statistics, now);
        }
        else if (now - before.RatesAt < TimeSpan.FromSeconds(1))
        {
            // Reports that follow each other closely (a PG changed its state) would make the rates jump.
            _osds[osd] = before with { Statistics = statistics, At = now };
        }
        else
        {
            Pace.Record(before.RatesOf, statistics, (now - before.RatesAt).TotalSeconds);
            _osds[osd] = new OsdReport(
                statistics,
                now,
                Between(before.RatesOf, statistics, (now - before.RatesAt).TotalSeconds),
                statistics,
                now
            );
        }

        // By differences: a sum of the OSDs' own counts would fall whenever one of them restarts.
        foreach ((long pool, Traffic traffic) in statistics.Traffic)
        {
            long owner = map.FindPool(pool)?.OwnerId ?? pool;
            _pools[owner] = TrafficOf(owner)
                .Plus(traffic.Since(before?.Statistics.Traffic.GetValueOrDefault(pool) ?? traffic));
        }

        Tiers.Record(statistics, before?.Statistics);
        RecordGroups(statistics, map, now);
    }

    /// <summary>The last sweep of a PG of a tier, as its present primary has reported it; null if there is
    /// none.</summary>
    public TierSweep? SweepOf(ClusterMap map, PgId group) =>
        Of(map.Locate(group).Primary)?.Tiers.GetValueOrDefault(group.Pool) is { } figures
        && figures.Sweeps.TryGetValue(group.Seed, out TierSweep sweep)
            ? sweep
            : null;

    /// <summary>Clients' operations in a pool, with all its tiers, since this monitor leads.</summary>
    public Traffic TrafficOf(long pool) => _pools.GetValueOrDefault(pool);

    /// <summary>Drops what the map has no longer.</summary>
    /// <param name="map">The newest map.</param>
    public void Expire(ClusterMap map)
    {
        if (ReferenceEquals(map, _expiredFor))
        {
            return;
        }

        // Reports are taken only of PGs that the map has, and a pool loses all its PGs or none.
        bool lostPools =
            _expiredFor?.Pools.All(pool => map.FindPool(pool.Id)?.PgCount >= pool.PgCount) != true
            || _expiredFor.LastPoolId != map.LastPoolId;
        _expiredFor = map;
        foreach (int osd in _osds.Keys.Where(osd => map.FindOsd(new OsdId(osd)) is null).ToArray())
        {
            _osds.Remove(osd);
            Pace.Forget(new OsdId(osd));
        }

        foreach (PgId group in lostPools ? _groups.Keys.Where(group => !map.Contains(group)).ToArray() : [])
        {
            _groups.Remove(group);
        }
    }

    /// <summary>An OSD's newest report.</summary>
    /// <param name="osd">The OSD.</param>
    /// <returns>The report, or null.</returns>
    public OsdStatistics? Of(OsdId osd) => _osds.GetValueOrDefault(osd.Value)?.Statistics;

    /// <summary>The <see cref="OsdInfo.ConfirmedTransactions"/> of an OSD that boots; 0 unless its newest report is
    /// of the process before.</summary>
    internal ulong ConfirmedBefore(OsdBoot boot, OsdInfo osd, byte level) =>
        level >= FormatLevel.SickDisks
        && osd.Instance != boot.Instance
        && Of(osd.Id) is { } last
        && last.Epoch >= osd.UpFrom
            ? last.Durability.Transactions
            : 0;

    /// <summary>Whether an OSD's newest report is recent enough to tell of the present.</summary>
    internal bool IsReporting(OsdId osd, TimeSpan now) => now - ReportedAt(osd) <= ReportLifetime;

    /// <summary>When an OSD's newest report came, by the loop's clock; null if none has.</summary>
    internal TimeSpan? ReportedAt(OsdId osd) => _osds.GetValueOrDefault(osd.Value)?.At;

    /// <summary>The shard of an erasure-coded PG that an OSD has reported; null if it has reported none.</summary>
    public ShardStatistics? ShardOn(OsdId osd, PgId group) =>
        Of(osd) is { } report && report.Shards.TryGetValue(group, out ShardStatistics held) ? held : null;

    /// <summary>Used share of an OSD's disk.</summary>
    /// <param name="osd">The OSD.</param>
    /// <returns>0 to 1, or null if it has not reported.</returns>
    public double? UsedRatio(OsdId osd) =>
        _osds.TryGetValue(osd.Value, out OsdReport? report) && report.Statistics.TotalBytes > 0
            ? (double)report.Statistics.UsedBytes / report.Statistics.TotalBytes
            : null;

    /// <summary>What clients may add to an OSD's disk before it is full, as the OSD itself says; of one that does not,
    /// its use is judged.</summary>
    /// <param name="osd">The OSD.</param>
    /// <param name="fullRatio">Use from which such a one is full, 0 to 1.</param>
    /// <returns>Bytes, 0 if it is full; null if it has not reported.</returns>
    public long? RoomOf(OsdId osd, double fullRatio) =>
        Of(osd) is not { TotalBytes: > 0 } report
            ? null
            : report.RoomBytes ?? Math.Max(0, (long)(report.TotalBytes * fullRatio) - report.UsedBytes);

    /// <summary>The OSDs that say themselves that they are full: their writes fail from then on.</summary>
    internal OsdId[] FindFull(ClusterMap map, double fullRatio) =>
        [.. map.Osds.Where(osd => osd.IsUp && RoomOf(osd.Id, fullRatio) == 0).Select(osd => osd.Id)];

    /// <summary>Rates of the whole cluster.</summary>
    /// <param name="now">Time on the loop.</param>
    /// <returns>The sum over the OSDs that reported lately.</returns>
    public Rates TotalRates(TimeSpan now)
    {
        Rates sum = default;
        foreach (OsdReport report in _osds.Values)
        {
            sum = now - report.At <= RateLifetime ? sum.Plus(report.Rates) : sum;
        }

        return sum;
    }

    /// <summary>What is known of a PG.</summary>
    /// <param name="map">The newest map; it contains the PG.</param>
    /// <param name="group">The PG.</param>
    /// <param name="now">Time on the loop.</param>
    /// <param name="staleAfter">Age at which a report is stale.</param>
    /// <returns>The view.</returns>
    public PgView View(ClusterMap map, PgId group, TimeSpan now, TimeSpan staleAfter)
    {
        PgMapping mapping = map.Locate(group);
        if (!_groups.TryGetValue(group, out PgReport report))
        {
            return new PgView(group, "unknown", mapping, null, Epoch.None);
        }

        string state =
            !mapping.Primary.IsSome || now - report.At > staleAfter ? "stale+" + report.Statistics.State
            : report.Reporter != mapping.Primary ? "peering"
            : report.Statistics.State;
        var view = new PgView(group, state, mapping, report.Statistics, report.Epoch);
        if (view.Is("peering") && !view.Is("stale"))
        {
            view = view with
            {
                PeersBriefly = now - report.SettledAt < UsualPeering && map.AssignedTo(group).All(map.IsUp),
            };
        }

        return map.FindPool(group.Pool)?.Layout is { } layout ? WithShards(view, layout) : view;
    }

    /// <summary>The removed snapshots of a pool of which no PG holds a clone any more. A report is true for ever,
    /// whoever made it: no write brings a removed snapshot back.</summary>
    /// <param name="pool">The pool, as the newest map has it.</param>
    /// <returns>Those that every PG reported.</returns>
    public SnapshotIntervals PurgedSnapshots(PoolInfo pool)
    {
        SnapshotIntervals purged = pool.RemovedSnapshots;
        for (uint seed = 0; seed < (uint)pool.PgCount && !purged.IsEmpty; seed++)
        {
            purged = _groups.TryGetValue(new PgId(pool.Id, seed), out PgReport report)
                ? purged.Intersect(report.Statistics.PurgedSnapshots)
                : SnapshotIntervals.Empty;
        }

        return purged;
    }

    /// <summary>Every PG of the map but those of the trash, which nothing lists or waits for.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="now">Time on the loop.</param>
    /// <param name="staleAfter">Age at which a report is stale.</param>
    /// <returns>The views, in order of id.</returns>
    public IEnumerable<PgView> Views(ClusterMap map, TimeSpan now, TimeSpan staleAfter) =>
        ViewsOfAll(map.WithoutTrash, now, staleAfter);

    /// <summary>The same with the PGs of the trash.</summary>
    internal IEnumerable<PgView> ViewsWithTrash(ClusterMap map, TimeSpan now, TimeSpan staleAfter) =>
        ViewsOfAll(map.WithTrash, now, staleAfter);

    /// <summary>What removed pools take on an OSD, in bytes. They are purged when it needs that room.</summary>
    internal long TrashBytesOn(ClusterMap map, OsdId osd) =>
        Of(osd)?.Pools.Where(one => map.WithTrash.FindPool(one.Pool)?.Trash is not null).Sum(one => one.Bytes) ?? 0;

    private IEnumerable<PgView> ViewsOfAll(ClusterMap map, TimeSpan now, TimeSpan staleAfter)
    {
        foreach (PoolInfo pool in map.Pools)
        {
            for (uint seed = 0; seed < (uint)pool.PgCount; seed++)
            {
                yield return View(map, new PgId(pool.Id, seed), now, staleAfter);
            }
        }
    }

    private PgView WithShards(PgView view, StripeLayout layout) =>
        view with
        {
            Report = view.Report! with { Bytes = ShardSum.Of(layout, view.Report, this) },
            Shards = [.. view.Mapping.Acting.Select(osd => ShardOn(osd, view.Group)?.Shard ?? -1)],
        };

    private void RecordGroups(OsdStatistics statistics, ClusterMap map, TimeSpan now)
    {
        foreach (PgStatistics group in statistics.Groups)
        {
            if (!map.Contains(group.Group))
            {
                continue;
            }

            // Two may think they are primary while a map spreads; the present primary is right, else the one with the
            // newer map.
            OsdId primary = map.Locate(group.Group).Primary;
            if (
                !_groups.TryGetValue(group.Group, out PgReport known)
                || known.Reporter == statistics.Osd
                || primary == statistics.Osd
                || (primary != known.Reporter && statistics.Epoch > known.Epoch)
            )
            {
                bool isUnsettled =
                    known.Statistics is not null && !group.State.Contains("active", StringComparison.Ordinal);
                _groups[group.Group] = new PgReport(
                    group,
                    statistics.Osd,
                    statistics.Epoch,
                    now,
                    isUnsettled ? known.SettledAt : now
                );
            }
        }
    }

    private static Rates Between(OsdStatistics before, OsdStatistics after, double seconds)
    {
        return new Rates(
            Rate(before.ClientReadBytes, after.ClientReadBytes),
            Rate(before.ClientWriteBytes, after.ClientWriteBytes),
            Rate(before.ClientReads, after.ClientReads),
            Rate(before.ClientWrites, after.ClientWrites),
            Rate(before.RecoveryBytes, after.RecoveryBytes)
        );

        // A counter that went back was started anew with the process.
        double Rate(long from, long to) => (to >= from ? to - from : to) / seconds;
    }

    private sealed record OsdReport(
        OsdStatistics Statistics,
        TimeSpan At,
        Rates Rates,
        OsdStatistics RatesOf,
        TimeSpan RatesAt
    );

    // SettledAt is the time of the last report in which the PG was active, or else of its first one.
    private readonly record struct PgReport(
        PgStatistics Statistics,
        OsdId Reporter,
        Epoch Epoch,
        TimeSpan At,
        TimeSpan SettledAt
    );
}
