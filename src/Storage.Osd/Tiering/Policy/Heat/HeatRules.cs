namespace Storage.Osd;

/// <summary>
/// Says when heat is a reason to move an object. Counts are random: under a uniform load some objects get more requests
/// than others, and moving those would gain nothing. The square root of a count varies by about 0.35 whatever the count
/// is, so the margins against chance are taken from square roots.
/// </summary>
internal static class HeatRules
{
    /// <summary>Minutes for which an object that has moved does not move again because of its heat.</summary>
    public const uint ResidenceMinutes = 3 * 60;

    // A hard disk transfers about so many bytes in the time of one seek.
    private const float SeekBytes = 1 << 20;

    // A move reads its object once, and the object that it displaces is written about three times.
    private const float TransfersPerMove = 4;
    private const float LeastRequests = 2;

    // Five standard deviations above the mean of its tier.
    private const float StandingOut = 1.75f;

    // The coldest resident is cold partly by chance too. An object that stands out of its own tier is known to be hot,
    // and needs only a small margin above that resident. Any other needs one that a uniform load never reaches.
    private const float SmallMargin = 0.7f;
    private const float LargeMargin = 3.5f;
    private const float LeastGain = 1.25f;

    /// <summary>Whether an object's requests have cost its disks more than a move would.</summary>
    /// <param name="steady">See <see cref="HeatCounter.SteadyAt"/>.</param>
    /// <param name="bytes">The object's size.</param>
    /// <param name="pool">Its pool.</param>
    public static bool PaysForMove(float steady, int bytes, PoolHeat pool) =>
        steady >= LeastRequests
        && steady >= LeastRequests + (TransfersPerMove * bytes / (SeekBytes + pool.BytesPerRequest));

    /// <summary>The part of an object's heat that is not due to chance.</summary>
    /// <param name="counter">The object's.</param>
    /// <param name="pool">Its pool.</param>
    /// <param name="now">Now.</param>
    public static float CertainHeat(in HeatCounter counter, PoolHeat pool, uint now)
    {
        // Requests that come in bursts vary more than single ones. Up to three fall into one visit by chance.
        float spread = float.Sqrt(Math.Max(1, counter.BusiestVisit - 2)),
            root = float.Sqrt(counter.SteadyAt(now));
        double mean = pool.Heat * counter.Bytes / Math.Max(pool.StoredBytes, counter.Bytes);
        bool standsOut = root - Math.Sqrt(Math.Max(0, mean)) > StandingOut * spread;
        float certain = Math.Max(0, root - ((standsOut ? SmallMargin : LargeMargin) * spread));
        return certain * certain;
    }

    /// <summary>The heat for each byte that a resident of a faster tier may have. A primary that has not counted for
    /// long knows little, so after a restart hot residents are not taken for cold ones.</summary>
    /// <param name="heat">See <see cref="HeatCounter.HeatAt"/>.</param>
    /// <param name="coverage">See <see cref="HeatClock.CoverageSince"/>.</param>
    /// <param name="bytes">The object's size.</param>
    public static float DensityOf(float heat, float coverage, long bytes) =>
        (heat + 1) / coverage / Math.Max(bytes, HeatCounter.LeastBytes);

    /// <summary>Whether an object is to take the place of a resident.</summary>
    /// <param name="certain">Its <see cref="CertainHeat"/>.</param>
    /// <param name="bytes">Its size.</param>
    /// <param name="resident">The resident's <see cref="DensityOf"/>.</param>
    public static bool Displaces(float certain, long bytes, float resident) =>
        certain / Math.Max(bytes, HeatCounter.LeastBytes) > resident * LeastGain;
}
