using System.Collections.Immutable;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>The cluster between one look and the one before. Rates are per second; latencies are means in seconds, 0
/// without operations.</summary>
public readonly record struct ClusterSample(
    long UnixSeconds,
    float Reads,
    float Writes,
    float ReadBytes,
    float WriteBytes,
    float ReadLatency,
    float WriteLatency,
    float RecoveryBytes,
    long StoredBytes
);

/// <summary>An OSD at one look.</summary>
public readonly record struct OsdSample(long UnixSeconds, float Fill, float CommitLatency, float Operations);

/// <summary>A pool at one look. Rates are per second, and means since the look before.</summary>
public readonly record struct PoolSample(
    long UnixSeconds,
    float Reads,
    float Writes,
    float ReadBytes,
    float WriteBytes,
    float StoredBytes,
    float UsedBytes
);

/// <summary>The last day: every sample of the last ten minutes, and means of a minute before. One writer; readers get
/// lists that never change.</summary>
public sealed class ClusterHistory
{
    private const int Day = 86_400;
    private const int Recent = 600;
    private const int LeastForGrowth = 6 * 3600;
    private const int Minute = 60;
    private const int ManyOsds = 100; // beyond, each is noted every five minutes

    private (long Time, Dictionary<int, IoTotals> Totals)? _before;
    private Dictionary<long, IoTotals?>? _poolTotals; // as they were at _osdsNotedAt
    private long _osdsNotedAt;

    /// <summary>Every sample of the last ten minutes, oldest first.</summary>
    public ImmutableList<ClusterSample> Latest { get; private set; } = [];

    /// <summary>The means of each minute of the last day, oldest first.</summary>
    public ImmutableList<ClusterSample> Minutes { get; set; } = [];

    /// <summary>The samples of each OSD, by its number.</summary>
    public ImmutableDictionary<int, OsdSample[]> Osds { get; private set; } =
        ImmutableDictionary<int, OsdSample[]>.Empty;

    /// <summary>The samples of each pool, by its id. They are taken with those of the OSDs.</summary>
    public ImmutableDictionary<long, PoolSample[]> Pools { get; private set; } =
        ImmutableDictionary<long, PoolSample[]>.Empty;

    /// <summary>Notes one look at the cluster, unless some PGs have not been reported yet.</summary>
    public void Add(ClusterPicture cluster, DateTimeOffset time)
    {
        long now = time.ToUnixTimeSeconds();
        if (cluster.Pools.Any(pool => pool.UnreportedPgs > 0))
        {
            return; // a new leader's figures are not whole yet
        }

        Dictionary<int, IoTotals> totals = cluster.Osds.ToDictionary(osd => osd.Id, osd => osd.Totals);
        (long then, Dictionary<int, IoTotals> before) = _before ?? (now, totals);
        _before = (now, totals);
        IoRates io = cluster.Status.ClientIo;
        var sample = new ClusterSample(
            now,
            (float)io.ReadOpsPerSecond,
            (float)io.WriteOpsPerSecond,
            (float)io.ReadBytesPerSecond,
            (float)io.WriteBytesPerSecond,
            All(one => one.ReadSeconds) / Math.Max(1, All(one => one.Reads)),
            All(one => one.WriteSeconds) / Math.Max(1, All(one => one.Writes)),
            (float)cluster.Status.Recovery.BytesPerSecond,
            (long)cluster.Status.Usage.StoredBytes
        );
        Latest = Latest.RemoveAll(old => IsOutside(old.UnixSeconds, Recent)).Add(sample);
        if (Minutes.IsEmpty || IsOutside(Minutes[^1].UnixSeconds, Minute))
        {
            Minutes = Minutes
                .RemoveAll(old => IsOutside(old.UnixSeconds, Day))
                .Add(MeanOf([.. Latest.Where(one => !IsOutside(one.UnixSeconds, Minute))]));
        }

        if (
            Osds.Count != cluster.Osds.Count
            || IsOutside(_osdsNotedAt, cluster.Osds.Count > ManyOsds ? 5 * Minute : Minute)
        )
        {
            Osds = cluster.Osds.ToImmutableDictionary(osd => osd.Id, Extend);
            Pools = cluster.Pools.ToImmutableDictionary(pool => pool.Id, ExtendPool);
            _poolTotals = cluster.Pools.ToDictionary(pool => pool.Id, pool => (IoTotals?)pool.Totals);
            _osdsNotedAt = now;
        }

        bool IsOutside(long at, int seconds) => at <= now - seconds || at > now;
        float More(int osd, Func<IoTotals, double> count) =>
            before.TryGetValue(osd, out IoTotals? known) ? (float)Math.Max(0, count(totals[osd]) - count(known)) : 0;
        float All(Func<IoTotals, double> count) => totals.Keys.Sum(osd => More(osd, count));
        PoolSample[] ExtendPool(PoolInfo pool)
        {
            IoRates rates = MeanRates(pool, now - _osdsNotedAt) ?? pool.ClientIo ?? new();
            return
            [
                .. Pools.GetValueOrDefault(pool.Id, []).Where(old => !IsOutside(old.UnixSeconds, Day)),
                new(
                    now,
                    (float)rates.ReadOpsPerSecond,
                    (float)rates.WriteOpsPerSecond,
                    (float)rates.ReadBytesPerSecond,
                    (float)rates.WriteBytesPerSecond,
                    pool.StoredBytes,
                    pool.UsedBytes
                ),
            ];
        }

        OsdSample[] Extend(OsdInfo osd)
        {
            IEnumerable<OsdSample> kept = (Osds.GetValueOrDefault(osd.Id) ?? []).Where(old =>
                !IsOutside(old.UnixSeconds, Day)
            );
            return !osd.Up
                ? [.. kept]
                :
                [
                    .. kept,
                    new(
                        now,
                        osd.UsedBytes / Math.Max(1f, osd.TotalBytes),
                        (float)osd.CommitLatencyMs / 1000,
                        More(osd.Id, one => one.Reads + one.Writes) / Math.Max(1, now - then)
                    ),
                ];
        }
    }

    // The rates of the moment miss whatever happened between two samples. Null if there is nothing to compare with: a
    // new leader counts from zero, and one of an older release counts nothing.
    private IoRates? MeanRates(PoolInfo pool, double seconds) =>
        seconds > 0
        && pool.Totals is { } now
        && _poolTotals?.GetValueOrDefault(pool.Id, new()) is { } then
        && now.Reads >= then.Reads
        && now.Writes >= then.Writes
        && now.ReadBytes >= then.ReadBytes
        && now.WriteBytes >= then.WriteBytes
            ? new IoRates
            {
                ReadOpsPerSecond = (now.Reads - then.Reads) / seconds,
                WriteOpsPerSecond = (now.Writes - then.Writes) / seconds,
                ReadBytesPerSecond = (now.ReadBytes - then.ReadBytes) / seconds,
                WriteBytesPerSecond = (now.WriteBytes - then.WriteBytes) / seconds,
            }
            : null;

    /// <summary>How fast clients' data grows, bytes a second, by least squares; null with less than six hours to go
    /// by, because one import in a short history would look like a cluster that is full today.</summary>
    public double? Growth()
    {
        ImmutableList<ClusterSample> known = Minutes;
        if (known.Count < LeastForGrowth / Minute)
        {
            return null;
        }

        double time = known.Average(one => one.UnixSeconds),
            stored = known.Average(one => (double)one.StoredBytes);
        return known.Sum(one => (one.UnixSeconds - time) * (one.StoredBytes - stored))
            / known.Sum(one => Math.Pow(one.UnixSeconds - time, 2));
    }

    private static ClusterSample MeanOf(ClusterSample[] some) =>
        new(
            some[^1].UnixSeconds,
            some.Average(one => one.Reads),
            some.Average(one => one.Writes),
            some.Average(one => one.ReadBytes),
            some.Average(one => one.WriteBytes),
            some.Sum(one => one.ReadLatency * one.Reads) / Math.Max(1, some.Sum(one => one.Reads)),
            some.Sum(one => one.WriteLatency * one.Writes) / Math.Max(1, some.Sum(one => one.Writes)),
            some.Average(one => one.RecoveryBytes),
            some[^1].StoredBytes
        );
}
