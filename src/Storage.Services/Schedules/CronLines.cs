using Cronos;
using Storage.Coding;

namespace Storage.Services;

/// <summary>Reads the lines of five fields that <c>cron</c> takes, and its words such as <c>@daily</c>.</summary>
public static class CronLines
{
    private const int Longest = 200;
    private const string Example = "write minute, hour, day, month and weekday, as in '0 2 * * SUN', or @daily";

    private static readonly string[] s_words =
    [
        "@hourly",
        "@daily",
        "@midnight",
        "@weekly",
        "@monthly",
        "@yearly",
        "@annually",
    ];

    /// <summary>Whether a text that was given for an interval is meant as a cron line.</summary>
    public static bool LooksLikeOne(string text) => text.TrimStart().StartsWith('@') || text.Contains('*');

    /// <summary>Checks a line.</summary>
    /// <returns>The line with single spaces, as it is stored.</returns>
    /// <exception cref="OperatorException">It is none, never comes, or can be read in two ways.</exception>
    internal static string Parse(string text)
    {
        string[] fields = text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        string line = string.Join(' ', fields);
        if (line.Length > Longest || line.Any(char.IsControl))
        {
            throw new OperatorException($"a cron line has up to {Longest} printable characters: {Example}.");
        }

        if (fields.Length != 5 && !s_words.Contains(line, StringComparer.OrdinalIgnoreCase))
        {
            throw new OperatorException(
                $"'{line}' is no cron line: {Example}. It has no seconds, no command and no time zone."
            );
        }

        if (ExpressionOf(line).GetNextOccurrence(DateTime.UnixEpoch) is null)
        {
            throw new OperatorException($"'{line}' names a day that no year has.");
        }

        // The cron of Linux runs on either day, and Cronos only on a day that is both.
        return fields is [_, _, not ("*" or "?") and var day, _, not ("*" or "?") and var weekday]
            ? throw new OperatorException(
                $"'{line}' can be read in two ways. For the days {day} and also the weekdays {weekday}, create two "
                    + "schedules. For a weekday in one week of the month, leave the day out, as in '0 2 * * SUN#1'."
            )
            : line;
    }

    /// <exception cref="OperatorException">It is no cron line.</exception>
    internal static CronExpression ExpressionOf(string line)
    {
        try
        {
            return CronExpression.Parse(line);
        }
        catch (Exception e) when (e is FormatException or MissingSeedException or ArgumentException)
        {
            string why = e is CronFormatException ? $" ({e.Message.TrimEnd('.')})" : "";
            throw new OperatorException($"'{line}' is no cron line{why}: {Example}.", e);
        }
    }
}
