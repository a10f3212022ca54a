using System.Globalization;

namespace Storage.Monitor.Core;

/// <summary>The settings that somebody reads from the map, and whom they may be set for. A name that nobody reads would
/// be written and never be in effect.</summary>
public static class KnownSettings
{
    /// <summary>Names that begin so are an operator's own notes: kept, handed out, read by no daemon.</summary>
    public const string NotePrefix = "x_";

    private static readonly MonitorPolicy s_usual = new();

    /// <summary>All settings by their names, those of the map first.</summary>
    public static IReadOnlyList<Setting> All { get; } =
    [
        Setting.Choice(Cluster.LocalReads.Setting, "gateways read from the copy on their own host", "on", "on", "off"),
        Setting.Choice(
            "mon_balancer",
            "the monitors even out PGs over OSDs; new clusters set it on",
            "off",
            "on",
            "off"
        ),
        Setting.Number(
            "mon_clock_drift_allowed",
            "difference of monitors' clocks that health reports",
            s_usual.ClockDriftAllowed.TotalSeconds,
            "s",
            0.001,
            3600
        ),
        Setting.Number(
            "mon_gateway_report_timeout",
            "a gateway that does not report is marked down after this",
            s_usual.GatewayTimeout.TotalSeconds,
            "s",
            3,
            86_400
        ),
        Setting.Number(
            "mon_osd_backfillfull_ratio",
            "an OSD takes no more copies from others",
            s_usual.BackfillFullRatio,
            "of a disk",
            0.01,
            1
        ),
        Setting.Number(
            "mon_osd_disk_timeout",
            "an OSD whose disk does not answer is marked down after this",
            s_usual.DiskTimeout.TotalSeconds,
            "s",
            3,
            86_400
        ),
        Setting.Number(
            "mon_osd_down_out_interval",
            "a down OSD is marked out after this; 0: never",
            s_usual.DownOutInterval.TotalSeconds,
            "s",
            0,
            31_536_000
        ),
        Setting.Number(
            "mon_osd_full_ratio",
            "writes that need new space fail",
            s_usual.FullRatio,
            "of a disk",
            0.01,
            1
        ),
        Setting.Number(
            "mon_osd_min_down_reporters",
            "so many must report an OSD as silent",
            s_usual.MinDownReporters,
            "failure domains",
            1,
            1000
        ),
        Setting.Number(
            "mon_osd_min_in_ratio",
            "so many stay in, also of each rack or room",
            s_usual.MinInRatio,
            "of the OSDs",
            0,
            1
        ),
        Setting.Number(
            "mon_osd_min_up_ratio",
            "so many stay up whatever is reported",
            s_usual.MinUpRatio,
            "of the OSDs",
            0,
            1
        ),
        Setting.Number("mon_osd_nearfull_ratio", "health warns of an OSD", s_usual.NearFullRatio, "of a disk", 0.01, 1),
        Setting.Number(
            "mon_osd_report_timeout",
            "an OSD that tells the monitors nothing is marked down after this",
            s_usual.ReportTimeout.TotalSeconds,
            "s",
            5,
            86_400
        ),
        Setting.Number(
            "mon_osd_slow_disk_latency",
            "a disk that is faster never counts as slow; 0: none does",
            s_usual.SlowDiskLatency.TotalSeconds,
            "s",
            0,
            10
        ),
        Setting.Number(
            "mon_target_pg_per_osd",
            "what the autoscaler aims at on each OSD",
            s_usual.GroupsPerOsd,
            "PG copies",
            1,
            PgAutoscaler.MostGroupsPerOsd
        ),
        Setting.Number("osd_max_backfills", "an OSD fills so many at once", 2, "PGs", 1, 1000),
        Setting.Number("osd_max_pg_log_entries", "a PG's log keeps at most so many", 10_000, "writes", 250, 10_000),
        Setting.Choice(
            "osd_mclock_profile",
            "clients' latency beside recovery: up to 1.3, 1.6 or 4 times",
            "balanced",
            "client",
            "balanced",
            "recovery"
        ),
        new("osd_memory_target", "memory of an OSD, caches included", "1GiB", "bytes", "at least 256MiB", JudgeMemory),
        new(
            "osd_read_cache_limit",
            "the most that an OSD's read cache takes of its fast device",
            "auto",
            "bytes",
            "auto, or 0 (off) and up",
            (key, value) =>
                value == "auto" || ParseBytes(value) is not null
                    ? null
                    : $"{key} is auto or a number of bytes, also as 512MiB or 200GiB, not '{value}'"
        ),
        Setting.Number(
            "s3_lifecycle_day",
            "what lifecycle rules take for a day; shorter for tests",
            86_400,
            "s",
            1,
            86_400
        ),
        new("s3_storage_classes", "storage classes with their pools", "", "", "NAME=POOL,...", JudgeClasses),
        new(
            Cluster.TrustedProxies.Setting,
            "proxies whose X-Forwarded-For and X-Forwarded-Proto count",
            "",
            "",
            "ADDRESS[/BITS],...",
            (key, value) =>
                Cluster.TrustedProxies.Parse(value) is null
                    ? $"{key} names up to {Cluster.TrustedProxies.Most} addresses or ranges, as "
                        + $"192.0.2.7,10.1.0.0/24, not '{value}'"
                    : null
        ),
        Setting.Number(
            "target_max_misplaced_ratio",
            "so much moves at once after PGs were split",
            s_usual.TargetMaxMisplacedRatio,
            "of a pool",
            0,
            1
        ),
        Setting.Number(
            Cluster.TierTime.Setting,
            "multiplies all times of tiering; smaller for tests",
            1,
            "",
            Cluster.TierTime.LeastScale,
            Cluster.TierTime.MostScale
        ),
        Setting.Variable(
            "STORAGE_IDLE_LATENCY_US",
            "how long cores may take to wake up while a daemon is busy",
            "2",
            "us",
            "0 to 1000000, or off"
        ),
        Setting.Variable("STORAGE_LOOP", "how the kernel is asked for I/O", "auto", "", "auto, io_uring or epoll"),
        Setting.Variable("STORAGE_LOOP_SPIN_US", "an idle loop stays awake for so long", "0", "us", "0 to 10000"),
        Setting.Variable(
            "STORAGE_LOOP_STALL_MS",
            "the log reports work that held the loop for longer",
            "200",
            "ms",
            "1 to 1000000"
        ),
        Setting.Variable("STORAGE_SHARED_MEMORY", "daemons of one machine talk through it", "1", "", "0 or 1"),
        Setting.Variable("STORAGE_SITE", "where a gateway reads in a stretched cluster", "its host's", "", "a site"),
        Setting.Variable(
            "STORAGE_TRACE_EVERY",
            "a gateway traces one of so many, if OTEL_EXPORTER_OTLP_ENDPOINT is set",
            "1000",
            "requests",
            "0 for none, and up"
        ),
        Setting.Variable("STORAGE_UNIX_SOCKETS", "daemons of one machine do without TCP", "1", "", "0 or 1"),
    ];

    /// <summary>Finds a setting.</summary>
    /// <param name="key">Its name.</param>
    /// <returns>Null if there is none.</returns>
    public static Setting? Find(string key) => All.FirstOrDefault(setting => setting.Name == key);

    /// <summary>Checks a value before it gets into the map.</summary>
    /// <param name="key">The setting.</param>
    /// <param name="value">Its value.</param>
    /// <returns>What is wrong, or null; notes are not judged.</returns>
    public static string? JudgeValue(string key, string value) => Find(key)?.Judge(key, value);

    /// <summary>Whether a setting may be set for somebody.</summary>
    /// <param name="section">Whom: global, mon, osd, osd.3.</param>
    /// <param name="key">The setting.</param>
    /// <returns>What is wrong, with the nearest name there is; null if it may.</returns>
    public static string? Judge(string section, string key)
    {
        ArgumentNullException.ThrowIfNull(section);
        ArgumentNullException.ThrowIfNull(key);
        if (key.StartsWith(NotePrefix, StringComparison.Ordinal))
        {
            return null;
        }

        if (Find(key) is not { Reader: var reader })
        {
            string[] names = [.. All.Where(setting => setting.IsLive).Select(setting => setting.Name)];
            return $"there is no setting '{key}'{NearestName.Suggest(key, names)}";
        }

        string whom = reader == "osd" ? "global, osd, or one OSD as osd.3" : $"global or {reader}";
        return reader == "all" || section == "global" || section == reader || (reader == "osd" && IsOneOsd(section))
            ? null
            : $"'{key}' is set for {whom}, not for '{section}': nobody would read it there";
    }

    private static bool IsOneOsd(string section) =>
        section.StartsWith("osd.", StringComparison.Ordinal)
        && int.TryParse(section.AsSpan(4), NumberStyles.None, CultureInfo.InvariantCulture, out _);

    private static string? JudgeClasses(string key, string value)
    {
        var names = new HashSet<string>(StringComparer.Ordinal);
        return value
            .Split(',')
            .All(pair =>
                pair.Split('=', StringSplitOptions.TrimEntries) is [{ Length: > 0 } name, { Length: > 0 }]
                && name.All(c => char.IsAsciiLetterUpper(c) || char.IsAsciiDigit(c) || c == '_')
                && names.Add(name)
            )
            ? null
            : $"{key} names storage classes with their pools, as STANDARD=cold,GLACIER=archive, not '{value}'";
    }

    private static string? JudgeMemory(string key, string value) =>
        ParseBytes(value) >= 256L << 20
            ? null
            : $"{key} is a number of bytes, also as 512MiB or 2GiB, and at least 256MiB, not '{value}'";

    private static long? ParseBytes(string value)
    {
        int shift =
            value.EndsWith("MiB", StringComparison.Ordinal) ? 20
            : value.EndsWith("GiB", StringComparison.Ordinal) ? 30
            : 0;
        return
            long.TryParse(
                shift == 0 ? value : value[..^3],
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out long number
            )
            && number <= long.MaxValue >> shift
            ? number << shift
            : null;
    }
}
