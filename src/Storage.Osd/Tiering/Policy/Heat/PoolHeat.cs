using Storage.Messaging;

namespace Storage.Osd;

/// <summary>The sums over the objects that an OSD leads in one pool of the map.</summary>
/// <param name="began">When the OSD began to count for the pool.</param>
internal sealed class PoolHeat(uint began)
{
    private const double RecentHalfLifeMinutes = 7;
    private const double ShortestRecentSeconds = 2;
    private const int MostSamplesPerSecond = 2000;

    private long _requestsAtTick;
    private double _recentPerSecond;
    private int _skipped;

    // Both decay as heat does.
    private double _runs;
    private double _runBytes;

    public uint Began => began;

    /// <summary>Requests since the OSD's start.</summary>
    public long Requests { get; private set; }

    /// <summary>Their bytes.</summary>
    public long RequestBytes { get; private set; }

    public long RecentRequestsPerDay => (long)(_recentPerSecond * TimeSpan.SecondsPerDay);

    /// <summary>The heat of all objects, also of those whose counters went to hotter ones.</summary>
    public double Heat { get; set; }

    /// <summary>The data of the PGs, as of the last survey.</summary>
    public long StoredBytes { get; set; }

    /// <summary>As of the last survey.</summary>
    public IReadOnlyList<HeatBucket> Histogram { get; set; } = [];

    /// <summary>One of so many requests is counted in a pool without tiers.</summary>
    public int Stride { get; private set; } = 1;

    /// <summary>The mean bytes of a request, where a sequential run is one request.</summary>
    public double BytesPerRequest => _runs > 0 ? _runBytes / _runs : 0;

    /// <summary>A request was served.</summary>
    public void OnServed(int bytes)
    {
        Requests++;
        RequestBytes += bytes;
    }

    /// <summary>Whether the next request is one of the sample.</summary>
    public bool TakeSample() => (_skipped = _skipped + 1 < Stride ? _skipped + 1 : 0) == 0;

    /// <summary>An object's counter has seen requests.</summary>
    /// <param name="counted">How many have added to its heat.</param>
    /// <param name="bytes">The bytes of all of them.</param>
    public void OnCounted(int counted, long bytes)
    {
        Heat += counted;
        _runs += counted;
        _runBytes += bytes;
    }

    /// <summary>Time has passed.</summary>
    /// <param name="elapsed">Real time, above zero.</param>
    /// <param name="scale">See <see cref="HeatClock.Scale"/>.</param>
    /// <param name="decay">What is left of heat.</param>
    public void Tick(TimeSpan elapsed, double scale, float decay)
    {
        (Heat, _runs, _runBytes) = (Math.Max(0, Heat) * decay, _runs * decay, _runBytes * decay);
        double perSecond = (Requests - _requestsAtTick) / elapsed.TotalSeconds,
            halfLife = Math.Max(ShortestRecentSeconds, RecentHalfLifeMinutes * 60 * scale);
        _recentPerSecond += (perSecond - _recentPerSecond) * (1 - double.Exp2(-elapsed.TotalSeconds / halfLife));
        _requestsAtTick = Requests;

        // An odd stride does not keep step with loads that take turns among two or four objects.
        Stride = (int)Math.Min(perSecond / MostSamplesPerSecond, byte.MaxValue) | 1;
    }
}
