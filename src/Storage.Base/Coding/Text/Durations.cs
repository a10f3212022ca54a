using System.Globalization;

namespace Storage.Coding;

/// <summary>Lengths of time as people write and read them.</summary>
public static class Durations
{
    private static readonly TimeSpan s_longest = TimeSpan.FromDays(3650);

    /// <summary>Reads a number and a unit, from <c>ms</c> to <c>w</c>, also in words; seconds without one.</summary>
    /// <param name="text">Such as <c>500ms</c>, <c>10s</c> or <c>2 minutes</c>.</param>
    /// <param name="least">The shortest that is taken.</param>
    /// <param name="most">The longest that is taken; ten years if not given.</param>
    /// <exception cref="OperatorException">The text is no time, or out of this range.</exception>
    public static TimeSpan Parse(string text, TimeSpan least = default, TimeSpan? most = null)
    {
        ReadOnlySpan<char> all = text.AsSpan().Trim();
        ReadOnlySpan<char> number = all[..(all.LastIndexOfAnyInRange('0', '9') + 1)];
        double unit = all[number.Length..].Trim().ToString().ToUpperInvariant() switch
        {
            "MS" => 0.001,
            "" or "S" or "SEC" or "SECOND" or "SECONDS" => 1,
            "M" or "MIN" or "MINUTE" or "MINUTES" => 60,
            "H" or "HOUR" or "HOURS" => 3600,
            "D" or "DAY" or "DAYS" => 86_400,
            "W" or "WEEK" or "WEEKS" => 604_800,
            _ => double.NaN,
        };
        if (
            !double.TryParse(number, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double count)
            || double.IsNaN(unit)
        )
        {
            throw new OperatorException($"'{text}' is no time; write for example 500ms, 30s, 15m, 4h, 2d or 1w.");
        }

        TimeSpan limit = most ?? s_longest;
        double seconds = count * unit;
        return seconds >= least.TotalSeconds && seconds <= limit.TotalSeconds
            ? TimeSpan.FromSeconds(seconds)
            : throw new OperatorException($"'{text}' is out of range: from {Rough(least)} to {Rough(limit)}.");
    }

    /// <summary>In milliseconds or seconds, for what takes moments.</summary>
    public static string Exact(TimeSpan time) =>
        time < TimeSpan.FromSeconds(1)
            ? string.Create(CultureInfo.InvariantCulture, $"{time.TotalMilliseconds:0} ms")
            : string.Create(CultureInfo.InvariantCulture, $"{time.TotalSeconds:0.0} s");

    /// <summary>In the two largest units.</summary>
    public static string Rough(TimeSpan time) =>
        time.TotalDays >= 1 ? $"{(int)time.TotalDays}d {time.Hours}h"
        : time.TotalHours >= 1 ? $"{time.Hours}h {time.Minutes}m"
        : time.TotalMinutes >= 1 ? $"{time.Minutes}m {time.Seconds}s"
        : string.Create(CultureInfo.InvariantCulture, $"{time.TotalSeconds:0.0}s");
}
