namespace Storage.Dashboard;

/// <summary>Chooses round figures for the axes of a chart.</summary>
internal static class ChartAxes
{
    /// <summary>The intervals of the vertical axis.</summary>
    public const int Steps = 4;

    private static readonly int[] s_minutes = [2, 15, 120, 360];

    /// <summary>Returns the least round step with which the vertical axis reaches a value.</summary>
    /// <param name="most">The value.</param>
    /// <param name="least">The smallest step that the unit can show: a power of ten, or of two for bytes.</param>
    /// <param name="isBinary">Round steps are powers of two; otherwise 1, 2 or 5 times a power of ten.</param>
    public static double StepFor(double most, double least, bool isBinary)
    {
        double step = least;
        for (int i = 0; step * Steps < most; i++)
        {
            step *= isBinary || i % 3 != 1 ? 2 : 2.5;
        }

        return step;
    }

    /// <summary>Lists the round times, in seconds since 1970, of a span of up to a day that ends now.</summary>
    public static IEnumerable<long> TimesIn(long now, long spanSeconds)
    {
        long step = 60L * s_minutes.FirstOrDefault(minutes => 60 * minutes * 5 >= spanSeconds, s_minutes[^1]);
        for (long time = (now - spanSeconds + step - 1) / step * step; time <= now; time += step)
        {
            yield return time;
        }
    }
}
