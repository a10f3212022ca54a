using System.Globalization;

namespace Storage.Services;

/// <summary>Times as results show them.</summary>
public static class Times
{
    /// <summary>Writes milliseconds since 1970 in UTC and to the second, as in <c>2026-01-31T23:59:00Z</c>.</summary>
    public static string Text(long unixMilliseconds) => Text(DateTimeOffset.FromUnixTimeMilliseconds(unixMilliseconds));

    /// <summary>Writes a time in UTC and to the second.</summary>
    public static string Text(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-ddTHH:mm:ssZ", CultureInfo.InvariantCulture);
}
