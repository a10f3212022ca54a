using System.Diagnostics;
using System.Globalization;
using Storage.Machine;
using Storage.Reactor.Metrics;

namespace Storage.Hosting;

/// <summary>The metrics that tell how busy loops, disks, cores and links are. Daemons write them, and
/// <c>storage bench</c> reads them.</summary>
public static class LoadMetrics
{
    /// <summary>The page with the figures of a daemon's machine. They are not on <c>/metrics</c>, where each OSD of a
    /// host would repeat them.</summary>
    public const string HostPath = "/metrics/host";

    /// <summary>A monotonic clock, by which two pages are a time apart however long they were on their way.</summary>
    public const string Clock = "storage_clock_seconds_total";

    /// <summary>CPU time of a loop, by its number.</summary>
    public const string LoopBusy = "storage_loop_busy_seconds_total";

    /// <summary>Time in which a device of an OSD had a request under way, by the device's role.</summary>
    public const string DiskBusy = "storage_disk_busy_seconds_total";

    /// <summary>Requests that a device has ended.</summary>
    public const string DiskRequests = "storage_disk_requests_total";

    /// <summary>The time that those requests took together.</summary>
    public const string DiskRequestTime = "storage_disk_request_seconds_total";

    /// <summary>The bytes that those requests have read.</summary>
    public const string DiskReadBytes = "storage_disk_read_bytes_total";

    /// <summary>The number of a machine's cores.</summary>
    public const string Cores = "storage_host_cores";

    /// <summary>Time in which those cores had nothing to run, all together.</summary>
    public const string Idle = "storage_host_idle_seconds_total";

    /// <summary>Bytes of a machine's memory.</summary>
    public const string Memory = "storage_host_memory_bytes";

    /// <summary>Those of them that programs could still get without swapping.</summary>
    public const string AvailableMemory = "storage_host_memory_available_bytes";

    /// <summary>Bytes that a network interface has received, by its name.</summary>
    public const string Received = "storage_host_received_bytes_total";

    /// <summary>Bytes that it has sent.</summary>
    public const string Sent = "storage_host_sent_bytes_total";

    /// <summary>Bytes a second that it can move in each direction; missing if its driver does not tell.</summary>
    public const string LinkSpeed = "storage_host_link_bytes_per_second";

    // USER_HZ, which is part of the kernel's interface on all processors that .NET supports.
    private const double TicksPerSecond = 100;

    private static readonly long s_began = Stopwatch.GetTimestamp();

    /// <summary>Adds <see cref="Clock"/>.</summary>
    public static void WriteClock(MetricPage page) =>
        page.Counter(Clock, "A monotonic clock").Add(Stopwatch.GetElapsedTime(s_began).TotalSeconds);

    /// <summary>Adds <see cref="LoopBusy"/> for one loop.</summary>
    public static void WriteLoop(MetricPage page, int number, TimeSpan worked) =>
        page.Counter(LoopBusy, "CPU time of an event loop, without spinning")
            .Add(worked.TotalSeconds, ("loop", number.ToString(CultureInfo.InvariantCulture)));

    /// <summary>Adds the figures of this machine. Those that it does not show are left out.</summary>
    /// <param name="page">The page.</param>
    /// <param name="root">The folder that has <c>proc</c> and <c>sys</c>.</param>
    public static void WriteHost(MetricPage page, string root = "/")
    {
        WriteClock(page);
        string[] lines = SystemFiles.Read(Path.Combine(root, "proc/stat"))?.Split('\n') ?? [""];
        if (
            lines[0].Split(' ', StringSplitOptions.RemoveEmptyEntries) is ["cpu", _, _, _, var idle, var forIo, ..]
            && Parse(idle) + Parse(forIo) is { } ticks
        )
        {
            page.Gauge(Cores, "Cores of the machine")
                .Add(lines.Skip(1).Count(line => line.StartsWith("cpu", StringComparison.Ordinal)));
            page.Counter(Idle, "Time in which its cores had nothing to run").Add(ticks / TicksPerSecond);
        }

        foreach (string line in SystemFiles.Read(Path.Combine(root, "proc/meminfo"))?.Split('\n') ?? [])
        {
            switch (line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            {
                case ["MemTotal:", var text, "kB"] when Parse(text) is { } kibibytes:
                    page.Gauge(Memory, "Memory of the machine").Add(kibibytes * 1024);
                    break;
                case ["MemAvailable:", var text, "kB"] when Parse(text) is { } kibibytes:
                    page.Gauge(AvailableMemory, "What programs could still get").Add(kibibytes * 1024);
                    break;
            }
        }

        // Bonds, bridges and guests' taps have no device, and their traffic passes an interface that has one. A
        // container has only an interface without a device, whose speed is made up.
        string[] links = [.. SystemFiles.List(Path.Combine(root, "sys/class/net")).Order(StringComparer.Ordinal)];
        string[] real = [.. links.Where(link => Directory.Exists(Path.Combine(link, "device")))];
        foreach (string link in real.Length > 0 ? real : links.Where(link => Path.GetFileName(link) != "lo"))
        {
            (string, string) name = ("interface", Path.GetFileName(link));
            if (Read(link, "statistics/rx_bytes") is { } received && Read(link, "statistics/tx_bytes") is { } sent)
            {
                page.Counter(Received, "By a network interface").Add(received, name);
                page.Counter(Sent, "By a network interface").Add(sent, name);
            }

            if (real.Length > 0 && Read(link, "speed") is > 0 and long megabits)
            {
                page.Gauge(LinkSpeed, "What it can move in each direction").Add(megabits * 1e6 / 8, name);
            }
        }
    }

    private static long? Read(string folder, string file) => Parse(SystemFiles.Read(Path.Combine(folder, file)));

    private static long? Parse(string? text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;
}
