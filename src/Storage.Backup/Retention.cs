using System.Globalization;

namespace Storage.Backup;

/// <summary>Which backups of a volume stay: the newest ones, and the newest of each of the last hours, days, weeks and
/// months that have one (weeks begin on Monday).</summary>
public sealed record Retention(int Last, int Hourly, int Daily, int Weekly, int Monthly)
{
    /// <summary>The time zone in which days begin.</summary>
    public TimeZoneInfo Zone { get; init; } = TimeZoneInfo.Utc;

    /// <summary>It says nothing: all stay.</summary>
    public bool KeepsAll => this is (0, 0, 0, 0, 0);

    /// <summary>Chooses the backups or snapshots that go. If their dates contradict their order, a clock was wrong, and
    /// nobody knows when. So the rules are applied by order and by date, and what either keeps stays.</summary>
    /// <param name="made">All of one volume, in the order in which they were made.</param>
    /// <param name="timeOf">Gives the date of one.</param>
    /// <param name="horizon">One with a later date stays, and displaces no other; null for no such limit.</param>
    public IReadOnlyList<T> FindExpired<T>(
        IReadOnlyList<T> made,
        Func<T, DateTimeOffset> timeOf,
        DateTimeOffset? horizon = null
    )
    {
        T[] counted = KeepsAll ? [] : [.. made.Where(one => !(timeOf(one) > horizon))];
        T[] newestFirst = [.. Enumerable.Reverse(counted)];
        HashSet<T> kept =
        [
            .. FindKept(newestFirst, timeOf),
            .. FindKept([.. newestFirst.OrderByDescending(timeOf)], timeOf),
        ];
        return [.. counted.Where(one => !kept.Contains(one))];
    }

    private IEnumerable<T> FindKept<T>(T[] newestFirst, Func<T, DateTimeOffset> timeOf)
    {
        return
        [
            .. newestFirst.Take(Math.Max(1, Last)),
            // An hour that the clocks repeat counts twice.
            .. Keep(Hourly, time =>
                (time.UtcTicks + (time.Offset.Ticks % TimeSpan.TicksPerHour)) / TimeSpan.TicksPerHour
            ),
            .. Keep(Daily, time => time.Ticks / TimeSpan.TicksPerDay),
            .. Keep(Weekly, time => (ISOWeek.GetYear(time.DateTime) * 100) + ISOWeek.GetWeekOfYear(time.DateTime)),
            .. Keep(Monthly, time => (time.Year * 100) + time.Month),
        ];

        IEnumerable<T> Keep(int count, Func<DateTimeOffset, long> periodOf) =>
            newestFirst.DistinctBy(one => periodOf(TimeZoneInfo.ConvertTime(timeOf(one), Zone))).Take(count);
    }
}
