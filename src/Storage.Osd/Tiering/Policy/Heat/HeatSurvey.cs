using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Goes through the heat counters in small steps. It makes each pool's histogram, and frees the counters that have
/// cooled down or belong to another primary now.
/// </summary>
/// <remarks>
/// Sorting objects by their counts would show a skew even in a uniform load, because some objects are lucky, and would
/// advise buying flash that brings nothing. So one half of an object's count decides its level, and the other half is
/// added to that level; then the halves change roles. A level thus shows the requests that its objects can expect.
/// </remarks>
/// <param name="meter">Has the counters.</param>
/// <param name="isLed">Whether this OSD is the primary for a counter's key.</param>
internal sealed class HeatSurvey(HeatMeter meter, Func<ulong, bool> isLed)
{
    private const int CountersPerStep = 4096;

    // What is left of one request after two days.
    private const float LeastHeat = 1f / 16;

    private readonly Dictionary<long, (double Bytes, double Heat)[]> _sums = [];
    private int _next;
    private int _tableLength;

    /// <summary>A survey has begun and not ended.</summary>
    public bool IsUnderWay => _next > 0;

    /// <summary>Looks at the next counters. After the last, it gives each pool its histogram.</summary>
    public void Step()
    {
        Span<HeatCounter> counters = meter.Table.Counters;
        if (_next == 0 || counters.Length != _tableLength)
        {
            _sums.Clear();
            (_next, _tableLength) = (0, counters.Length);
        }

        foreach (ref HeatCounter counter in counters.Slice(_next, Math.Min(CountersPerStep, counters.Length - _next)))
        {
            if (counter.Key != 0)
            {
                Add(ref counter);
            }
        }

        if ((_next += CountersPerStep) >= counters.Length)
        {
            _next = 0;
            foreach ((long id, PoolHeat pool) in meter.Pools)
            {
                pool.Histogram = HistogramOf(pool, _sums.GetValueOrDefault(id));
            }
        }
    }

    private static int LevelOf(float half, float coverage, int bytes) =>
        half < LeastHeat / 2
            ? 0
            : Math.Clamp((int)(2 * (float.Log2(half / coverage / bytes) + 40)), 1, HeatBucket.Levels - 1);

    private void Add(ref HeatCounter counter)
    {
        HeatClock clock = meter.Clock;
        long id = HeatTable.PoolOf(counter.Key);
        (float first, float second) = counter.HalvesAt(clock.Now);
        if (
            !meter.Pools.TryGetValue(id, out PoolHeat? pool)
            || !isLed(counter.Key)
            || (first + second < LeastHeat && clock.HasReached(counter.RestsUntil))
        )
        {
            meter.Forget(counter.Key);
            return;
        }

        if (!_sums.TryGetValue(id, out (double Bytes, double Heat)[]? sums))
        {
            _sums.Add(id, sums = new (double, double)[HeatBucket.Levels]);
        }

        float coverage = clock.CoverageSince(pool.Began);
        foreach ((float sorting, float counted) in (ReadOnlySpan<(float, float)>)[(first, second), (second, first)])
        {
            ref (double Bytes, double Heat) sum = ref sums[LevelOf(sorting, coverage, counter.Bytes)];
            sum = (sum.Bytes + (counter.Size / 2.0), sum.Heat + counted);
        }
    }

    private List<HeatBucket> HistogramOf(PoolHeat pool, (double Bytes, double Heat)[]? sums)
    {
        var histogram = new List<HeatBucket>();
        (double bytes, double heat) = (0, 0);

        // Sizes include holes, so thin objects seem to have more data than the pool.
        double sizes = sums?.Sum(sum => sum.Bytes) ?? 0,
            filled = sizes > pool.StoredBytes ? pool.StoredBytes / sizes : 1;
        for (int level = HeatBucket.Levels - 1; level > 0 && sums is not null; level--)
        {
            if (sums[level] != default)
            {
                (bytes, heat) = (bytes + (sums[level].Bytes * filled), heat + sums[level].Heat);
                histogram.Add(Bucket(level, sums[level].Bytes * filled, sums[level].Heat));
            }
        }

        // A survey of a large table takes half a minute, in which the sum of the pool has gone on.
        HeatBucket rest = Bucket(0, Math.Max(0, pool.StoredBytes - bytes), Math.Max(0, pool.Heat - heat));
        return rest == default ? histogram : [.. histogram, rest];

        HeatBucket Bucket(int level, double bytes, double heat) =>
            new(level, (long)bytes, meter.Clock.PerDay(heat, pool.Began));
    }
}
