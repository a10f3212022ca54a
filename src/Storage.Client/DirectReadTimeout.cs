namespace Storage.Client;

/// <summary>How long a client waits for a direct read before it asks the primary. The time follows what reads usually
/// take: with a fixed time, busy hard disks would have every read done twice.</summary>
internal sealed class DirectReadTimeout
{
    private const int TimesUsual = 8;
    private const int SamplesAveraged = 16;
    private static readonly TimeSpan s_shortest = TimeSpan.FromMilliseconds(40);
    private static readonly TimeSpan s_longest = TimeSpan.FromMilliseconds(500);

    private long _usualTicks;

    /// <summary>From 40 to 500 ms.</summary>
    public TimeSpan Value => new(Math.Clamp(_usualTicks * TimesUsual, s_shortest.Ticks, s_longest.Ticks));

    /// <summary>A read has taken so long, or was given up after so long.</summary>
    public void Add(TimeSpan took) => _usualTicks += (took.Ticks - _usualTicks) / SamplesAveraged;
}
