namespace Storage.Osd;

/// <summary>The time of tiering, in whole minutes. The setting <c>tier_time_scale</c> says how long such a minute
/// really is, and may change at any time.</summary>
internal sealed class HeatClock
{
    /// <summary>Minutes in which heat falls to a half. So what is used by day is still warm the next morning.</summary>
    public const int HalfLife = 12 * 60;

    private const int MinutesPerDay = 24 * 60;

    private double _minutes;

    /// <summary>Minutes since the start. It may wrap around, so only differences have a meaning.</summary>
    public uint Now { get; private set; }

    /// <summary>Real minutes in one of these.</summary>
    public double Scale { get; private set; } = 1;

    /// <summary>What is left of a count after some minutes.</summary>
    public static float Decay(uint minutes) => float.Exp2(-(float)minutes / HalfLife);

    /// <summary>Lets real time pass.</summary>
    public void Advance(TimeSpan elapsed, double scale)
    {
        _minutes += elapsed.TotalMinutes / scale;
        (Now, Scale) = ((uint)(ulong)_minutes, scale);
    }

    /// <summary>Whether a time has come. The time must be less than 2³¹ minutes away.</summary>
    public bool HasReached(uint time) => (int)(Now - time) >= 0;

    /// <summary>The share of its final value that the count of a steady load has reached, if counting began at some
    /// time. It is never 0.</summary>
    public float CoverageSince(uint began) => 1 - Decay(Now - began + 1);

    /// <summary>The requests in a real day that a decaying count stands for.</summary>
    /// <param name="count">The count.</param>
    /// <param name="began">When counting began.</param>
    public long PerDay(double count, uint began) =>
        (long)Math.Round(count / CoverageSince(began) * Math.Log(2) / HalfLife * MinutesPerDay / Scale);
}
