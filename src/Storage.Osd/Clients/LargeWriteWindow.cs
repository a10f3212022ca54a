namespace Storage.Osd;

/// <summary>
/// How many bytes of large writes a primary may have under way. Without small writes there is no limit. Beside them,
/// the window shrinks while they take much longer than they do at best, and grows while they do not. So it stays wide
/// where distance and not a queue makes writes slow. No clock: time is passed in.
/// </summary>
/// <param name="leastBytes">The narrowest window.</param>
internal sealed class LargeWriteWindow(long leastBytes)
{
    private const int WidestOverLeast = 64;
    private const int ToleratedSlowdown = 3;

    // The window rests where one small write in ten is too slow.
    private const double Shrinking = 0.9;
    private const double Growth = 1.012;

    // Small writes count from 8 a second on. Gateways' signs of life alone are fewer.
    private const int LeastArrivals = 4;
    private static readonly TimeSpan s_arrivalsWithin = TimeSpan.FromMilliseconds(500);

    // A guest that waits for each answer sends fewer writes the more it suffers, so slow ones count for longer.
    private const int LongerPerLatency = 30;
    private static readonly TimeSpan s_mostLonger = TimeSpan.FromSeconds(2);

    // The best latency is that of this period and the one before, so it follows a disk or a network that changes.
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);

    private readonly TimeSpan[] _countsUntil = new TimeSpan[LeastArrivals]; // of the last arrivals, in a ring
    private int _oldest;
    private TimeSpan _longer;
    private double _overLeast = 1;
    private TimeSpan _best = TimeSpan.MaxValue;
    private TimeSpan _bestBefore = TimeSpan.MaxValue;
    private TimeSpan _periodEnd;

    /// <summary>The window in bytes; <see cref="long.MaxValue"/> while there is no limit.</summary>
    public long BytesAt(TimeSpan now) =>
        _countsUntil[_oldest] is { Ticks: > 0 } until && now < until + _longer
            ? (long)(leastBytes * _overLeast)
            : long.MaxValue;

    /// <summary>A small write has arrived.</summary>
    public void OnSmallArrived(TimeSpan now)
    {
        _countsUntil[_oldest] = now + s_arrivalsWithin;
        _oldest = (_oldest + 1) % LeastArrivals;
    }

    /// <summary>A small write was acknowledged after so long.</summary>
    /// <param name="now">The time.</param>
    /// <param name="took">From its arrival on.</param>
    /// <param name="isWindowFull">Large writes wait. A window that nobody fills is not known to be harmless.</param>
    public void OnSmallWritten(TimeSpan now, TimeSpan took, bool isWindowFull)
    {
        if (now >= _periodEnd)
        {
            (_bestBefore, _best, _periodEnd) = (_best, took, now + s_period);
        }

        _longer = TimeSpan.FromTicks(Math.Min(took.Ticks * LongerPerLatency, s_mostLonger.Ticks));
        _best = took < _best ? took : _best;
        bool isSlow = took.Ticks > ToleratedSlowdown * Math.Min(_best.Ticks, _bestBefore.Ticks);
        double change =
            isSlow ? Shrinking
            : isWindowFull ? Growth
            : 1;
        _overLeast = Math.Clamp(_overLeast * change, 1, WidestOverLeast);
    }
}
