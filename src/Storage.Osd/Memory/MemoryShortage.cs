namespace Storage.Osd;

/// <summary>
/// Tells when an OSD's memory is too small: for minutes, most of many requests have read the database although the
/// cache of metadata was full. After a start that cache has room, and a scrub's reads are no requests. No clock: the
/// caller ends each period.
/// </summary>
internal sealed class MemoryShortage
{
    /// <summary>The time between two calls of <see cref="EndPeriod"/>.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromMinutes(1);

    private const int PeriodsToBegin = 5;
    private const int PeriodsToEnd = 15;
    private const int PercentToBegin = 50;
    private const int PercentToGoOn = 30;
    private const int LeastRequests = 200 * 60; // at a lower rate, the database's reads cost nothing that matters

    private (long Requests, long Misses) _before;
    private int _contrary; // periods in a row that speak against the verdict

    /// <summary>While memory is too small: the share of requests that read the database, 1 to 100. Else 0.</summary>
    public int MissPercent { get; private set; }

    /// <summary>The OSD has got much more memory, so the verdict is void.</summary>
    public void Forget() => (MissPercent, _contrary) = (0, 0);

    /// <summary>Judges the time since the last call.</summary>
    /// <param name="requests">Clients' requests since the start.</param>
    /// <param name="misses">Those that have waited for the database.</param>
    /// <param name="wasCacheFull">The cache of metadata has had to drop records in this period.</param>
    public void EndPeriod(long requests, long misses, bool wasCacheFull)
    {
        (long count, long missed) = (requests - _before.Requests, misses - _before.Misses);
        _before = (requests, misses);
        int percent = wasCacheFull && count >= LeastRequests ? (int)Math.Min(100, missed * 100 / count) : 0;
        bool wasShort = MissPercent > 0;
        bool isShort = percent > (wasShort ? PercentToGoOn : PercentToBegin);
        if (isShort == wasShort || ++_contrary == (wasShort ? PeriodsToEnd : PeriodsToBegin))
        {
            (MissPercent, _contrary) = (isShort ? percent : 0, 0);
        }
    }
}
