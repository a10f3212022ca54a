using System.Globalization;
using System.Text.RegularExpressions;
using Storage.Coding;

namespace Storage.Dashboard;

/// <summary>Writes times as the clock of a page's viewer shows them.</summary>
internal sealed partial class ViewerClock(TimeZoneInfo zone)
{
    /// <summary>The cookie in which the pages' script tells the browser's zone and its present offset in minutes, as in
    /// <c>Europe/Berlin|60</c>. The offset serves a monitor that does not know the zone.</summary>
    public const string Cookie = "storage-zone";

    /// <summary>The zone's name, such as <c>Europe/Berlin</c>, <c>UTC+05:30</c> or <c>UTC</c>.</summary>
    public string Zone => zone.Id;

    /// <summary>Reads the value of <see cref="Cookie"/>. Without a valid one, times are in UTC.</summary>
    public static ViewerClock Of(string? cookie)
    {
        if (Told().Match(cookie ?? "") is not { Success: true } told)
        {
            return new(TimeZoneInfo.Utc);
        }

        try
        {
            return new(TimeZones.Find(told.Groups["zone"].Value));
        }
        catch (OperatorException)
        {
            return WithOffset(
                TimeSpan.FromMinutes(int.Parse(told.Groups["minutes"].Value, CultureInfo.InvariantCulture))
            );
        }
    }

    /// <summary>The same moment with the viewer's offset.</summary>
    public DateTimeOffset At(DateTimeOffset time) => TimeZoneInfo.ConvertTime(time, zone);

    /// <summary>A time to the second. Only UTC is named, since it may not be the viewer's choice.</summary>
    public string Text(DateTimeOffset time) => Write(time, "yyyy-MM-dd HH:mm:ss");

    /// <summary>Rewrites the times in a sentence of the cluster, such as <c>14:02 UTC</c>.</summary>
    /// <param name="sentence">The sentence.</param>
    /// <param name="now">A time of day without a date is the last such one before this.</param>
    public string Rewrite(string sentence, DateTimeOffset now) =>
        TimeInUtc()
            .Replace(sentence, found =>
            {
                Group day = found.Groups["day"];
                string date = day.Success
                    ? day.Value
                    : now.UtcDateTime.ToString("yyyy-MM-dd", CultureInfo.InvariantCulture);
                return Show.MomentOf($"{date}T{found.Groups["time"]}Z") is not { } time ? found.Value
                    : day.Success ? Write(time, "yyyy-MM-dd HH:mm")
                    : Write(time > now.AddHours(1) ? time.AddDays(-1) : time, "HH:mm");
            });

    private static ViewerClock WithOffset(TimeSpan offset)
    {
        string name = string.Create(
            CultureInfo.InvariantCulture,
            $"UTC{(offset.Ticks < 0 ? '-' : '+')}{offset:hh\\:mm}"
        );
        return new(
            offset.Duration().TotalHours is > 0 and <= 14
                ? TimeZoneInfo.CreateCustomTimeZone(name, offset, name, name)
                : TimeZoneInfo.Utc
        );
    }

    [GeneratedRegex(@"^(?<zone>[A-Za-z][A-Za-z0-9_+/-]{0,63})\|(?<minutes>-?[0-9]{1,3})$")]
    private static partial Regex Told();

    // A time after '@' is part of a backup's name, which has to stay as commands take it.
    [GeneratedRegex(@"(?<![\w@:-])((?<day>\d{4}-\d\d-\d\d)[ T])?(?<time>\d\d:\d\d(:\d\d)?)(\.\d+)?( UTC|Z)\b")]
    private static partial Regex TimeInUtc();

    private string Write(DateTimeOffset time, string format) =>
        At(time).ToString(format, CultureInfo.InvariantCulture) + (Zone == "UTC" ? " UTC" : "");
}
