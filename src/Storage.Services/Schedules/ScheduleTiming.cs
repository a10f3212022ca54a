using System.Globalization;
using Cronos;
using Storage.Coding;
using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>
/// When a schedule's runs are due, in milliseconds since 1970. A cron line follows the clocks of its time zone, and so
/// do whole days that are counted from a time of day. A time that those clocks skip is due when they have jumped, and
/// one that they repeat is due once. Other intervals count the time that has passed.
/// </summary>
internal sealed class ScheduleTiming
{
    // Counting missed runs must not hold a gateway's loop when a clock has jumped by years.
    private const int MostCounted = 10_000;

    private readonly long _every;
    private readonly TimeOnly? _at;
    private readonly TimeZoneInfo _zone;
    private readonly CronExpression? _line;
    private readonly long _leastGap; // passes over the occurrences of a daily line between two runs

    /// <exception cref="ServiceException">This machine does not know the time zone, or a field is damaged.</exception>
    public ScheduleTiming(Schedule schedule)
    {
        _every = schedule.EverySeconds * 1000;
        _at = schedule.HasAt ? TypedFields.Read(schedule.At, Dates.ParseTimeOfDay) : null;
        _zone = schedule.HasTimeZone ? TypedFields.Read(schedule.TimeZone, TimeZones.Find) : TimeZoneInfo.Utc;
        if (schedule.HasCron)
        {
            _line = TypedFields.Read(schedule.Cron, CronLines.ExpressionOf);
        }
        else if (_at is { } at && schedule.HasTimeZone && _every % TimeSpan.MillisecondsPerDay == 0)
        {
            (_line, _leastGap) = (DailyAt(at), _every - (TimeSpan.MillisecondsPerDay / 2));
        }
    }

    /// <summary>Checks the times of a request, and copies them to a new schedule.</summary>
    /// <exception cref="ServiceException">They are missing, contradict each other, or are out of range.</exception>
    public static ScheduleTiming Set(Schedule schedule, CreateScheduleRequest request, TimeSpan shortest, long now)
    {
        const long LongestSeconds = 366 * TimeSpan.SecondsPerDay;
        if (request.TimeZone.Length > 0 && TypedFields.Read(request.TimeZone, TimeZones.Find) is { Id: not "UTC" } zone)
        {
            schedule.TimeZone = zone.Id;
        }

        if (request.Cron.Length > 0)
        {
            schedule.Cron = request is { EverySeconds: 0, At: "" }
                ? TypedFields.Read(request.Cron, CronLines.Parse)
                : throw Invalid("a cron line says all about the times: leave --every and --at out");

            // Commands of release 1.4 take a schedule without an interval for damaged.
            var timing = new ScheduleTiming(schedule);
            long first = timing.First(now);
            schedule.EverySeconds = (timing.After(first) - first) / 1000;
            return timing;
        }

        schedule.EverySeconds =
            request.EverySeconds >= shortest.TotalSeconds && request.EverySeconds <= LongestSeconds
                ? request.EverySeconds
                : throw Invalid(
                    $"the time between two runs (--every) is {shortest.TotalSeconds} seconds to 366 days; or give a "
                        + "cron line (--cron)"
                );
        if (request.At.Length > 0)
        {
            schedule.At = TypedFields
                .Read(request.At, Dates.ParseTimeOfDay)
                .ToString("HH:mm", CultureInfo.InvariantCulture);
        }

        return new ScheduleTiming(schedule);
    }

    /// <summary>Gives a record its next due time.</summary>
    /// <param name="record">The schedule.</param>
    /// <param name="reached">A time that has come.</param>
    /// <param name="due">The due time.</param>
    public static void Plan(ScheduleRecord record, long reached, long due)
    {
        // Health takes a run that lies further ahead for the work of a wrong clock. A claim moves the record by up to a
        // minute, which must not look so.
        bool isRegular = record.Schedule is { HasCron: false, HasTimeZone: false };
        record.Lead = isRegular ? 0 : Math.Max(due - reached, TimeSpan.MillisecondsPerMinute);
        record.Due = record.ActAt = due;
    }

    /// <summary>Whether two schedules were given the same times.</summary>
    public static bool AreSame(Schedule one, Schedule other) =>
        (one.Cron, one.At, one.TimeZone) == (other.Cron, other.At, other.TimeZone)
        && (one.HasCron || one.EverySeconds == other.EverySeconds);

    /// <summary>The due time of a new schedule's first run.</summary>
    public long First(long now)
    {
        now -= now % 1000;
        return _at is { } at ? now + ((Next(DailyAt(at), now - 1000) - now) % (_line is null ? _every : long.MaxValue))
            : _line is null ? now
            : Next(_line, now - 1000);
    }

    /// <summary>The due time that follows another.</summary>
    public long After(long due) => _line is null ? due + _every : Next(_line, due + _leastGap);

    /// <summary>Finds the last due time that has come, from one that lies ahead.</summary>
    public long GoBack(long due, long now) =>
        _line is null
            ? due - (Math.Max(0, due - now + _every - 1) / _every * _every)
            : _line
                .GetPreviousOccurrence(DateTimeOffset.FromUnixTimeMilliseconds(now), _zone, inclusive: true)
                ?.ToUnixTimeMilliseconds()
                ?? now;

    /// <summary>Finds the last due time that has come.</summary>
    /// <returns>That time, and how many before it have passed; of a cron line at most 10 000 are counted.</returns>
    public (long Due, long Passed) CatchUp(long due, long now)
    {
        if (_line is null)
        {
            long intervals = Math.Max(0, (now - due) / _every);
            return (due + (intervals * _every), intervals);
        }

        long passed = 0;
        for (long next; passed < MostCounted && (next = After(due)) <= now; passed++)
        {
            due = next;
        }

        DateTimeOffset? last =
            passed < MostCounted
                ? null
                : _line.GetPreviousOccurrence(DateTimeOffset.FromUnixTimeMilliseconds(now), _zone, inclusive: true);
        return (last?.ToUnixTimeMilliseconds() ?? due, passed);
    }

    private static CronExpression DailyAt(TimeOnly at) =>
        CronExpression.Parse(string.Create(CultureInfo.InvariantCulture, $"{at.Minute} {at.Hour} * * *"));

    private static ServiceException Invalid(string why) => new(ErrorCode.Invalid, why);

    // The library's calendar ends in the year 2499. A clock beyond that puts the run off, which health reports.
    private long Next(CronExpression line, long after) =>
        (
            after < new DateTimeOffset(2490, 1, 1, 0, 0, 0, TimeSpan.Zero).ToUnixTimeMilliseconds()
                ? line.GetNextOccurrence(DateTimeOffset.FromUnixTimeMilliseconds(after), _zone)
                : null
        )?.ToUnixTimeMilliseconds()
        ?? after + TimeSpan.MillisecondsPerDay;
}
