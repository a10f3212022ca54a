using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace Storage.Hosting.Incidents;

/// <summary>Turns the end of a daemon's log into the lines of an incident.</summary>
public static partial class LogExcerpt
{
    /// <summary>The most lines that an incident has of one log.</summary>
    public const int MostLines = 1000;

    /// <summary>The most characters that it has of one line.</summary>
    public const int LongestLine = 2000;

    private const int TailBytes = 1 << 20;

    /// <summary>Reads the last MiB of a log file.</summary>
    /// <exception cref="IOException">It cannot be read.</exception>
    public static string ReadTail(string path)
    {
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        file.Position = Math.Max(0, file.Length - TailBytes);
        var tail = new byte[TailBytes];
        return Encoding.UTF8.GetString(tail, 0, file.ReadAtLeast(tail, TailBytes, throwOnEndOfStream: false));
    }

    /// <summary>Picks the lines from a time on. A line without a time, as in a stack trace, has that of the line
    /// before.</summary>
    /// <param name="log">A daemon's text or JSON log, or the journal with ISO times.</param>
    /// <param name="sinceUnixMicroseconds">The earliest time that is wanted.</param>
    public static IEnumerable<LogLine> Parse(string log, long sinceUnixMicroseconds)
    {
        List<(long Time, string Text)> lines = [];
        long time = -1;
        foreach (string line in PemBlock().Replace(log, "[removed]").Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            Match stamp = Timestamp().Match(line);
            if (DateTimeOffset.TryParse(stamp.Groups["time"].ValueSpan, CultureInfo.InvariantCulture, out var parsed))
            {
                time = (parsed - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
            }

            if (time >= Math.Max(0, sinceUnixMicroseconds))
            {
                lines.Add((time, line.StartsWith('{') ? line : line[stamp.Length..]));
            }
        }

        return lines.TakeLast(MostLines).Select(line => LineOf(line.Time, line.Text, Warning().IsMatch(line.Text)));
    }

    /// <summary>Makes a line without what looks like a secret. Daemons log none, but they quote errors of libraries and
    /// addresses that users have given.</summary>
    public static LogLine LineOf(long unixMicroseconds, string text, bool isWarning) =>
        new()
        {
            UnixUs = unixMicroseconds,
            Text = Secret().Replace(PemBlock().Replace(Shorten(text), "[removed]"), "${keep}[removed]"),
            IsWarning = isWarning,
        };

    internal static string Shorten(string text) => text[..Math.Min(text.Length, LongestLine)];

    [GeneratedRegex("""^(\{"Timestamp":")?(?<time>\d{4}-\d\d-\d\dT[\d:.]{8,18}(Z|[+-]\d\d:?\d\d)) ?""")]
    private static partial Regex Timestamp();

    [GeneratedRegex("""^(warn|fail|crit): |"LogLevel":"(Warning|Error|Critical)""")]
    private static partial Regex Warning();

    [GeneratedRegex("-----BEGIN .*?(-----END [A-Z ]*-----|$)", RegexOptions.Singleline)]
    private static partial Regex PemBlock();

    // What follows the host in a URL may be a webhook's secret, and what stands before it a password.
    [GeneratedRegex(
        """(?<keep>://)[^\s/]*@\S*|(?<keep>://[^\s/?]+[/?])\S+|(?<keep>\bBearer )\S+"""
            + """|(?<keep>(secret|password|passphrase|token|signature|credential)\w{0,20}"?(=|:\s?))\S+""",
        RegexOptions.IgnoreCase | RegexOptions.CultureInvariant
    )]
    private static partial Regex Secret();
}
