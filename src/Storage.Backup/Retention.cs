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

    /// <summary>Chooses those that go.</summary>
    /// <param name="backups">All of one volume.</param>
    internal IReadOnlyList<BackupName> FindExpired(IReadOnlyList<BackupName> backups) =>
        FindExpired(backups, backup => backup.Time);

    /// <summary>The same for other things that were made at times, such as snapshots.</summary>
    public IReadOnlyList<T> FindExpired<T>(IReadOnlyList<T> backups, Func<T, DateTimeOffset> timeOf)
    {
        if (KeepsAll)
        {
            return [];
        }

        T[] newestFirst = [.. backups.OrderByDescending(timeOf)];
        var kept = new HashSet<T>(newestFirst.Take(Math.Max(1, Last)));

        // An hour that the clocks repeat counts twice.
        Keep(Hourly, time => (time.UtcTicks + (time.Offset.Ticks % TimeSpan.TicksPerHour)) / TimeSpan.TicksPerHour);
        Keep(Daily, time => time.Ticks / TimeSpan.TicksPerDay);
        Keep(Weekly, time => (ISOWeek.GetYear(time.DateTime) * 100) + ISOWeek.GetWeekOfYear(time.DateTime));
        Keep(Monthly, time => (time.Year * 100) + time.Month);
        return [.. backups.Where(backup => !kept.Contains(backup))];

        void Keep(int count, Func<DateTimeOffset, long> periodOf) =>
            kept.UnionWith(
                newestFirst.DistinctBy(backup => periodOf(TimeZoneInfo.ConvertTime(timeOf(backup), Zone))).Take(count)
            );
    }
}
