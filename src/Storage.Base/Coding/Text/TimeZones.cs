using System.Security;

namespace Storage.Coding;

/// <summary>Time zones by the names of the system's database, the package <c>tzdata</c>.</summary>
public static class TimeZones
{
    private const string Advice = "write UTC, or an area and a city, such as Europe/Berlin or America/New_York";

    /// <summary>Finds a zone. The case of its name does not matter; <see cref="TimeZoneInfo.Id"/> has the right one.
    /// </summary>
    /// <exception cref="OperatorException">This machine does not know the name. Or it is an abbreviation or an offset:
    /// <c>EST</c> may or may not include daylight saving time, and <c>Etc/GMT+1</c> lies west of Greenwich.</exception>
    public static TimeZoneInfo Find(string text)
    {
        string name = text.Trim();
        string upper = name.ToUpperInvariant();
        if (upper is "UTC" or "GMT" or "Z" or "ETC/UTC" or "ETC/GMT")
        {
            return TimeZoneInfo.Utc;
        }

        // The name becomes a path below the database's folder.
        if (
            name.Length > TypedNumber.LongestText
            || upper.Split('/') is not ([not ("ETC" or "POSIX" or "RIGHT"), _, ..] and var parts)
            || parts.Any(part => part.Length == 0 || !part.All(c => char.IsAsciiLetter(c) || c is '_' or '-'))
        )
        {
            throw new OperatorException(
                $"{TypedNumber.Quote(text)} is no time zone; {Advice}. An abbreviation or an offset does not tell "
                    + "whether daylight saving time applies."
            );
        }

        try
        {
            return TimeZoneInfo.FindSystemTimeZoneById(name);
        }
        catch (Exception e) when (e is TimeZoneNotFoundException or InvalidTimeZoneException or SecurityException)
        {
            TimeZoneInfo[] known = [.. TimeZoneInfo.GetSystemTimeZones(skipSorting: true)];
            return known.FirstOrDefault(zone => zone.Id.Equals(name, StringComparison.OrdinalIgnoreCase))
                ?? throw new OperatorException(
                    $"{Environment.MachineName} does not know the time zone {TypedNumber.Quote(text)}: "
                        + (known.Length > 1 ? $"{Advice}, or update" : "install")
                        + " its package tzdata.",
                    e
                );
        }
    }
}
