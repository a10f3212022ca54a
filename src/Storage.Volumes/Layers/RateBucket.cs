namespace Storage.Volumes;

/// <summary>
/// Holds a stream of requests to a rate. A request may go as long as the bucket is not above its brim, and then fills
/// it, maybe far above: so large requests pass as well, and over time the rate is exact whatever their size.
/// </summary>
public sealed class RateBucket
{
    // What may pass at once after a pause. It also makes up for a loop that is late by less than this.
    private const double SecondsSavedUp = 0.05;

    private readonly double _burstRate;
    private double _rate;
    private double _brim;
    private double _level;
    private double _burstLevel;
    private TimeSpan _at;
    private Lock? _lock; // only where several loops use it

    /// <summary>Creates a bucket that allows a burst at once.</summary>
    /// <param name="limit">The rates; set.</param>
    /// <param name="now">The time.</param>
    public RateBucket(RateLimit limit, TimeSpan now)
    {
        _rate = limit.PerSecond;
        _burstRate = limit.Burst;
        _brim = (SecondsSavedUp * _rate) + (Math.Max(0, _burstRate - _rate) * limit.BurstLength.TotalSeconds);
        _level = SecondsSavedUp * _rate;
        _burstLevel = SecondsSavedUp * _burstRate;
        _at = now;
    }

    /// <summary>Gives a bucket without bursts another rate; what requests owe stays.</summary>
    /// <param name="perSecond">Above 0.</param>
    /// <param name="now">The time.</param>
    internal void Change(double perSecond, TimeSpan now)
    {
        _ = WaitAt(now);
        _level = Math.Max(0, _level - _brim + (SecondsSavedUp * perSecond));
        _rate = perSecond;
        _brim = SecondsSavedUp * perSecond;
    }

    /// <summary>How long until the next request may go; zero if it may now.</summary>
    /// <param name="now">The time; never goes back.</param>
    /// <returns>The time to wait.</returns>
    internal TimeSpan WaitAt(TimeSpan now)
    {
        if (_lock is null)
        {
            return Drain(now);
        }

        lock (_lock)
        {
            return Drain(now > _at ? now : _at); // another loop may have read the clock later
        }
    }

    /// <summary>Lets several loops use it. Each of them may let one request go at the same moment, which later
    /// requests pay for.</summary>
    internal void Share() => _lock ??= new Lock();

    private TimeSpan Drain(TimeSpan now)
    {
        double passed = (now - _at).TotalSeconds;
        _at = now;
        _level = Math.Max(0, _level - (_rate * passed));
        double seconds = (_level - _brim) / _rate;
        if (_burstRate > 0)
        {
            _burstLevel = Math.Max(0, _burstLevel - (_burstRate * passed));
            seconds = Math.Max(seconds, (_burstLevel / _burstRate) - SecondsSavedUp);
        }

        return seconds > 0 ? TimeSpan.FromSeconds(seconds) : TimeSpan.Zero;
    }

    /// <summary>A request goes.</summary>
    /// <param name="cost">What it counts for.</param>
    internal void Take(double cost)
    {
        _lock?.Enter();
        _level += cost;
        _burstLevel += cost;
        _lock?.Exit();
    }
}
