using System.Globalization;

namespace Storage.Coding;

/// <summary>Moments, months and times of day as people write them. A date in numbers begins with its year, and the
/// machine's own time zone never counts, so that a text means the same on every machine.</summary>
public static class Dates
{
    private static readonly string[] s_named =
    [
        "d MMM yyyy",
        "d MMMM yyyy",
        "MMM d, yyyy",
        "MMMM d, yyyy",
        "MMM d yyyy",
    ];
    private static readonly string[] s_days = ["yyyy-M-d", "yyyy'/'M'/'d", "yyyy.M.d", "yyyyMMdd", .. s_named];

    private static readonly string[] s_moments =
    [
        .. from day in s_days[..2]
        from separator in (string[])["'T'", " "]
        from time in (string[])["H:mm", "H:mm:ss.FFFFFFF"]
        select day + separator + time,
        "yyyyMMdd'T'HHmmss",
        "ddd, d MMM yyyy HH:mm:ss",
        .. s_named.SelectMany(day => (string[])[day + " H:mm", day + " H:mm:ss"]),
    ];

    private static CultureInfo Culture => CultureInfo.InvariantCulture;

    /// <summary>Reads a moment such as <c>2026-12-24T20:50:00Z</c>, <c>2026-12-24 21:50+01:00</c> or
    /// <c>2026-12-24 21:50 Europe/Berlin</c>. A day without a time means its end. Without a zone, both are in UTC.
    /// </summary>
    /// <param name="text">What was typed.</param>
    /// <param name="warn">Told if there is no zone.</param>
    /// <exception cref="OperatorException">It is no moment, or can be read in two ways.</exception>
    public static DateTimeOffset ParseMoment(string text, Action<string>? warn = null)
    {
        string all = text.Length > TypedNumber.LongestText ? "" : text.Trim();
        if (EndOfDay(all) is { } end)
        {
            warn?.Invoke(
                $"the day {all} ends at {Plain(end)}Z, in UTC. For another time zone write for example "
                    + $"'{all} Europe/Berlin'."
            );
            return new DateTimeOffset(end, TimeSpan.Zero);
        }

        if (WallTime(all) is { } wall)
        {
            warn?.Invoke(
                $"a time without a zone is in UTC: '{all}' is {Plain(wall)}Z. For local time add its offset or zone, "
                    + $"as in {Plain(wall)}+01:00 or '{all} Europe/Berlin'."
            );
            return new DateTimeOffset(wall, TimeSpan.Zero);
        }

        RefuseYearLast(all);
        int space = all.LastIndexOf(' ');
        string? zone = space > 0 && char.IsAsciiLetter(all[space + 1]) ? all[(space + 1)..] : null;
        if (zone is not null && (WallTime(all[..space]) ?? EndOfDay(all[..space])) is { } local)
        {
            return InZone(text, local, TimeZones.Find(zone));
        }

        int sign = all.LastIndexOfAny(['+', '-', 'Z', 'z']);
        return sign > 0 && WallTime(all[..sign].TrimEnd()) is { } time && OffsetOf(all[sign..]) is { } offset
            ? new DateTimeOffset(time, offset)
            : throw new OperatorException(
                $"{TypedNumber.Quote(text)} is no time; write for example 2026-12-24T20:50:00Z."
            );
    }

    /// <summary>Reads a month, <c>YYYY-MM</c>.</summary>
    /// <returns>Its first day.</returns>
    /// <exception cref="OperatorException">It is none.</exception>
    public static DateOnly ParseMonth(string text) =>
        DateOnly.TryParseExact(text.Trim(), ["yyyy-M", "yyyy'/'M"], Culture, DateTimeStyles.None, out DateOnly month)
            ? month
            : throw new OperatorException($"{TypedNumber.Quote(text)} is no month; write for example 2026-11.");

    /// <summary>Reads a time of day, such as <c>02:30</c> or <c>2:30pm</c>.</summary>
    /// <exception cref="OperatorException">It is none.</exception>
    public static TimeOnly ParseTimeOfDay(string text) =>
        TimeOnly.TryParseExact(
            text.Trim().ToUpperInvariant(),
            ["H:mm", "h:mmtt", "h:mm tt", "htt", "h tt"],
            Culture,
            DateTimeStyles.None,
            out TimeOnly time
        )
            ? time
            : throw new OperatorException($"{TypedNumber.Quote(text)} is no time of day; write for example 02:30.");

    private static string Plain(DateTime time) => time.ToString("yyyy-MM-dd'T'HH:mm:ss", Culture);

    private static DateTime? EndOfDay(string text) => Exact(text, s_days)?.AddTicks(TimeSpan.TicksPerDay - 1);

    private static DateTime? WallTime(string text) => Exact(text, s_moments);

    // An offset could carry a time of the calendar's first or last year beyond its ends.
    private static DateTime? Exact(string text, string[] formats) =>
        DateTime.TryParseExact(text, formats, Culture, DateTimeStyles.None, out DateTime time)
        && time.Year is > 1 and < 9999
            ? time
            : null;

    private static TimeSpan? OffsetOf(string text) =>
        text is "Z" or "z" ? TimeSpan.Zero
        : text[0] is '+' or '-'
        && TimeSpan.TryParseExact(text[1..], [@"hh\:mm", "hhmm", "hh"], Culture, out TimeSpan offset)
        && offset <= TimeSpan.FromHours(14)
            ? text[0] == '-' ? -offset
                : offset
        : null;

    private static DateTimeOffset InZone(string text, DateTime time, TimeZoneInfo zone)
    {
        if (zone.IsInvalidTime(time))
        {
            throw new OperatorException($"{TypedNumber.Quote(text)} does not exist: the clocks skip that time.");
        }

        return zone.IsAmbiguousTime(time) && zone.GetAmbiguousTimeOffsets(time) is [var one, var other]
            ? throw TypedNumber.TwoReadings(
                text,
                $"{With(one > other ? one : other)} for the time before the clocks go back",
                $"{With(one > other ? other : one)} for the time after"
            )
            : new DateTimeOffset(time, zone.GetUtcOffset(time));

        string With(TimeSpan offset) => new DateTimeOffset(time, offset).ToString("yyyy-MM-dd'T'HH:mm:sszzz", Culture);
    }

    // 01/02/2027 is in January or in February. 13/02/2027 is refused too, or a script would work on some days only.
    private static void RefuseYearLast(string text)
    {
        string date = text.Split(' ', 'T')[0].Replace('.', '-').Replace('/', '-');
        DateTime?[] readings = [Exact(date, ["d-M-yyyy", "d-M-yy"]), Exact(date, ["M-d-yyyy", "M-d-yy"])];
        string[] advice =
        [
            .. readings.OfType<DateTime>().Distinct().Select(day => day.ToString("yyyy-MM-dd 'for' d MMMM", Culture)),
        ];
        if (advice.Length > 0)
        {
            throw advice is [var one, var other]
                ? TypedNumber.TwoReadings(text, one, other)
                : new OperatorException($"{TypedNumber.Quote(text)} does not begin with its year: write {advice[0]}.");
        }
    }
}
