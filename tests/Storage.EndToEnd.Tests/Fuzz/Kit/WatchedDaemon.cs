using System.Globalization;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>One daemon's process and log, as <c>storage daemon ls --json</c> names them.</summary>
internal sealed partial class WatchedDaemon(JsonNode entry)
{
    /// <summary>Bytes of resident memory that no daemon may reach. An OSD's caches grow until it has 1 GiB.</summary>
    public const long MemoryCap = 1280L << 20;

    private long _logRead;

    public string Name => (string)entry["name"]!;

    public string Role => (string)entry["role"]!;

    public int Port => new Uri($"tcp://{entry["address"]}").Port;

    public int WebPort => new Uri((string)entry["metrics"]!).Port;

    /// <summary>The most resident memory that it has had, in bytes.</summary>
    public long MostMemory { get; private set; }

    /// <summary>Reports what is wrong since the last call.</summary>
    /// <returns>Whether the daemon runs.</returns>
    public bool Inspect(Session session)
    {
        using var log = new FileStream((string)entry["log"]!, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        log.Position = _logRead;
        string news = new StreamReader(log).ReadToEnd();
        _logRead = log.Position;
        foreach (Match line in Failure().Matches(news).Where(one => !ClientsReset().IsMatch(one.Value)))
        {
            Match place = Place().Match(line.Value);
            session.Report($"{Role} logs a failure {place.Value}", Noise().Replace(line.Value, ""));
        }

        if (ReadMostMemory() is not { } memory)
        {
            session.Report($"{Name} has ended", news[Math.Max(0, news.Length - 1500)..]);
            return false;
        }

        if (memory > MemoryCap && MostMemory <= MemoryCap)
        {
            session.Report($"{Role} is over its cap on memory", $"{Name} has had {memory >> 20} MiB");
        }

        MostMemory = memory;
        return true;
    }

    // A line of the two worst levels, or a warning with an exception's stack.
    [GeneratedRegex(@"^\S+ (fail: |crit: |warn: .*(Exception.*   at |Invariant broken)).*$", RegexOptions.Multiline)]
    private static partial Regex Failure();

    // What Kestrel and gRPC log by themselves when a client leaves in the middle of a request's body.
    [GeneratedRegex(@"Kestrel\[67\]|IOException: The client reset the request stream")]
    private static partial Regex ClientsReset();

    [GeneratedRegex(@"at Storage\.(?!Invariants)[\w.<>`]+")]
    private static partial Regex Place();

    [GeneratedRegex(@"\([^()]*\)(?= in )| in /\S*/|\S{200,}")]
    private static partial Regex Noise();

    [GeneratedRegex(@"VmHWM:\s*(\d+) kB")]
    private static partial Regex HighWaterMark();

    private long? ReadMostMemory()
    {
        try
        {
            // A process that has ended and waits for its parent has no such line.
            Match mark = HighWaterMark().Match(File.ReadAllText($"/proc/{entry["pid"]}/status"));
            return mark.Success ? long.Parse(mark.Groups[1].Value, CultureInfo.InvariantCulture) << 10 : null;
        }
        catch (IOException)
        {
            return null;
        }
    }
}
