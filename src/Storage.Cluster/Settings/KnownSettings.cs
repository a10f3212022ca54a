using System.Globalization;
using Storage.Coding;
using static Storage.Cluster.SettingValues;

namespace Storage.Cluster;

/// <summary>Declares each setting: its name, values, default, meaning, and the reason for the default. Daemons read the
/// map through these properties. Validation, commands, the dashboard and the manual's page are made from them.
/// </summary>
public static class KnownSettings
{
    /// <summary>Names that begin so are an operator's own notes: kept, handed out, read by no daemon.</summary>
    public const string NotePrefix = "x_";

    /// <summary>PG copies on an OSD beyond which no pool gets more, whatever it would want.</summary>
    public const int MostGroupsPerOsd = 250;

    /// <summary>The least <see cref="MemoryTarget"/>, in MiB.</summary>
    public const int LeastMemoryMebibytes = 256;

    // It has to stand before the declarations, which fill it in their order.
    private static readonly List<Setting> s_declared = [];

#pragma warning disable CS1591 // each declaration has the setting's meaning
    public static Setting<bool> LocalReads { get; } =
        Declare(
            Cluster.LocalReads.Setting,
            Switch("on", "off"),
            "on",
            "gateways [read from the copy on their own host](../operate/pools.md#reads-from-the-own-host)",
            "Such a read does not cross the network."
        );

    public static Setting<bool> Balancer { get; } =
        Declare(
            "mon_balancer",
            Switch("on", "off"),
            "off",
            "the monitors even out PGs over OSDs; new clusters set it on",
            "An upgrade must not begin to move data."
        );

    public static Setting<bool> SpreadLoad { get; } =
        Declare(
            "mon_spread_load",
            Switch("on", "off"),
            "off",
            "each pool in use is [spread over all its OSDs](../operate/pools.md#pgs-and-balance), with its primaries; "
                + "new clusters set it on",
            "An upgrade must not begin to move data."
        );

    public static Setting<TimeSpan> ClockDriftAllowed { get; } =
        Declare(
            "mon_clock_drift_allowed",
            Seconds(0.001, 3600),
            "0.05",
            "difference of monitors' clocks that health reports",
            "Clocks that NTP keeps differ by far less."
        );

    public static Setting<TimeSpan> ClockLeapWait { get; } =
        Declare(
            "mon_clock_leap_wait",
            Kept(mostDays: 365),
            "86400",
            "after a [leap of the monitors' clocks](../operate/operations.md#clocks), nothing expires for at most so "
                + "long",
            "A wrong time server is usually noticed by the next working day."
        );

    public static Setting<TimeSpan> GatewayTimeout { get; } =
        Declare(
            "mon_gateway_report_timeout",
            Seconds(3, 86_400),
            "6",
            "a [gateway](../operate/gateways.md) that does not report is marked down after this",
            "A gateway may miss some reports before its volumes are taken over."
        );

    public static Setting<double> BackfillFullRatio { get; } =
        Declare(
            "mon_osd_backfillfull_ratio",
            Number(0.01, 1, "of a disk"),
            "0.9",
            "an OSD [takes no more copies](../operate/operations.md#full-disks) from others",
            "Healing must stop before it takes the room that clients need."
        );

    public static Setting<TimeSpan> DiskTimeout { get; } =
        Declare(
            "mon_osd_disk_timeout",
            Seconds(3, 86_400),
            "15",
            "an OSD whose [disk does not answer](../operate/operations.md#hanging-and-slow-disks) is marked down "
                + "after this",
            "A server's hard disk takes up to 7 s to give a sector up."
        );

    public static Setting<TimeSpan> DownOutInterval { get; } =
        Declare(
            "mon_osd_down_out_interval",
            Seconds(0, 31_536_000),
            "600",
            "a down OSD is marked out after this; 0: never",
            "A host can reboot in this time, so its data is not copied for nothing."
        );

    public static Setting<double> FullRatio { get; } =
        Declare(
            "mon_osd_full_ratio",
            Number(0.01, 1, "of a disk"),
            "0.95",
            "[writes that need new space fail](../operate/operations.md#full-disks)",
            "The rest is needed to overwrite and to delete."
        );

    public static Setting<int> MinDownReporters { get; } =
        Declare(
            "mon_osd_min_down_reporters",
            Count(1, 1000, "failure domains"),
            "2",
            "so many must report an OSD as silent",
            "One host with a bad link must not take the others down."
        );

    public static Setting<double> MinInRatio { get; } =
        Declare(
            "mon_osd_min_in_ratio",
            Number(0, 1, "of the OSDs"),
            "0.5",
            "so many stay in, also of each rack or room",
            "A larger outage is more likely the network's or the power's, and healing it would fill the other disks."
        );

    public static Setting<double> MinUpRatio { get; } =
        Declare(
            "mon_osd_min_up_ratio",
            Number(0, 1, "of the OSDs"),
            "0.3",
            "so many stay up whatever is reported",
            "If most OSDs seem silent, the reporters are more likely the ones that are cut off."
        );

    public static Setting<double> NearFullRatio { get; } =
        Declare(
            "mon_osd_nearfull_ratio",
            Number(0.01, 1, "of a disk"),
            "0.85",
            "[health warns](../operate/operations.md#full-disks) of an OSD",
            "That leaves time to add disks while healing still works."
        );

    public static Setting<TimeSpan> ReportTimeout { get; } =
        Declare(
            "mon_osd_report_timeout",
            Seconds(5, 86_400),
            "30",
            "an OSD that tells the monitors nothing is marked down after this",
            "Its peers report it much sooner; this is for when they are gone too."
        );

    public static Setting<TimeSpan> SlowDiskLatency { get; } =
        Declare(
            "mon_osd_slow_disk_latency",
            Seconds(0, 10),
            "0.015",
            "a disk that is faster never counts as slow; 0: none does",
            "A sound hard disk takes nearly as long for a seek."
        );

    public static Setting<TimeSpan> PoolTrashTime { get; } =
        Declare(
            "mon_pool_trash_time",
            Kept(mostDays: 365),
            "86400",
            "a [removed pool](../operate/pools.md#removing-and-restoring-a-pool) can be restored for so long; 0: not "
                + "at all",
            "A mistake is usually noticed by the next working day."
        );

    public static Setting<int> GroupsPerOsd { get; } =
        Declare(
            "mon_target_pg_per_osd",
            Count(1, MostGroupsPerOsd, "PG copies"),
            "100",
            "what the autoscaler aims at on each OSD",
            "Fewer PGs spread data unevenly, and more take memory and time to peer."
        );

    public static Setting<TimeSpan> DeepScrubInterval { get; } =
        Declare(
            "osd_deep_scrub_interval",
            Seconds(0, 31_536_000),
            "604800",
            "all data is read and compared once in this time; 0: never",
            "A second copy of the same block is unlikely to go bad within a week."
        );

    public static Setting<int> MaxBackfills { get; } =
        Declare(
            "osd_max_backfills",
            Count(1, 1000, "PGs"),
            "2",
            "an OSD fills so many at once",
            "A second PG goes on while the first waits for its peer."
        );

    public static Setting<int> MaxLogEntries { get; } =
        Declare(
            "osd_max_pg_log_entries",
            Count(250, 10_000, "writes"),
            "10000",
            "a PG's log keeps at most so many",
            "An entry takes 200 bytes of memory, and an OSD that has missed more entries is backfilled."
        );

    public static Setting<int> MaxScrubs { get; } =
        Declare(
            "osd_max_scrubs",
            Count(1, 16, "PGs"),
            "1",
            "an OSD takes part in so many scrubs at once",
            "One keeps the disk free for clients."
        );

    public static Setting<string> WorkProfile { get; } =
        Declare(
            "osd_mclock_profile",
            Choice("client", "balanced", "recovery"),
            "balanced",
            "clients' latency beside recovery: up to 1.3, 1.6 or 4 times",
            "Clients notice little, and redundancy still returns soon."
        );

    public static Setting<long> MemoryTarget { get; } =
        Declare(
            "osd_memory_target",
            BytesOrAuto(LeastMemoryMebibytes),
            "auto",
            "[memory of an OSD](../operate/nodes.md#the-memory-of-osds), caches included",
            "The metadata of a full disk needs more memory than an empty one, and guests need most of the host's."
        );

    public static Setting<long> ReadCacheLimit { get; } =
        Declare(
            "osd_read_cache_limit",
            BytesOrAuto(),
            "auto",
            "the most that an OSD's [read cache](../operate/nodes.md#the-read-cache-on-a-fast-device) takes of its "
                + "fast device",
            "The room that the database leaves would else be unused."
        );

    public static Setting<bool> StageLargeWrites { get; } =
        Declare(
            "osd_stage_large_writes",
            Switch("true", "false"),
            "true",
            "beside small writes, [large ones pass the fast device too]"
                + "(../operate/nodes.md#large-writes-beside-small-ones)",
            "Small writes would else wait for the hard disk. A fast device that is slow or wears out may do without it."
        );

    public static Setting<bool> WriteOnce { get; } =
        Declare(
            "osd_write_once",
            Switch("true", "false"),
            "true",
            "on busy flash, small blocks go straight to free space instead of through the journal",
            "That saves two fifths of the wear. A disk that needs flushes does it only for commits of several blocks."
        );

    public static Setting<bool> ScrubAutoRepair { get; } =
        Declare(
            "osd_scrub_auto_repair",
            Switch("true", "false"),
            "true",
            "a scrub replaces copies that are certainly bad",
            "A bad copy that waits for an operator is redundancy that is missing."
        );

    public static Setting<int> ScrubAutoRepairObjects { get; } =
        Declare(
            "osd_scrub_auto_repair_num_errors",
            Count(1, 1000, "objects"),
            "50",
            "one scrub repairs at most so many by itself",
            "More damage than that has a cause that an operator should look at."
        );

    public static Setting<int> ScrubBeginHour { get; } =
        Declare(
            "osd_scrub_begin_hour",
            Count(0, 23, "o'clock"),
            "0",
            "scheduled scrubs begin from this hour on, by the primary's local time",
            "With equal hours for begin and end, all day counts."
        );

    public static Setting<int> ScrubBeginDay { get; } =
        Declare(
            "osd_scrub_begin_week_day",
            Count(0, 6, ""),
            "0",
            "scheduled scrubs begin from this day on; 0 is Sunday",
            "With equal days for begin and end, all week counts."
        );

    public static Setting<int> ScrubEndHour { get; } =
        Declare(
            "osd_scrub_end_hour",
            Count(0, 23, "o'clock"),
            "0",
            "scheduled scrubs begin only before this hour",
            "With equal hours for begin and end, all day counts."
        );

    public static Setting<int> ScrubEndDay { get; } =
        Declare(
            "osd_scrub_end_week_day",
            Count(0, 6, ""),
            "0",
            "scheduled scrubs begin only before this day; 0 is Sunday",
            "With equal days for begin and end, all week counts."
        );

    public static Setting<TimeSpan> ScrubInterval { get; } =
        Declare(
            "osd_scrub_min_interval",
            Seconds(0, 31_536_000),
            "86400",
            "the copies' metadata is compared once in this time; 0: never",
            "That is cheap, and finds lost and stray objects early."
        );

    public static Setting<TimeSpan> ScrubPause { get; } =
        Declare(
            "osd_scrub_sleep",
            Seconds(0, 10),
            "0.01",
            "a scrub pauses after each 25 objects or 4 MiB",
            "Writes that have waited for those objects get their turn."
        );

    public static Setting<string[]> CorsOrigins { get; } =
        Declare(
            "s3_cors_origins",
            Origins(),
            "",
            "origins whose pages may use the buckets that have no CORS rules of their own",
            "A page of any other site could read the public buckets of a private network."
        );

    public static Setting<TimeSpan> DrainTime { get; } =
        Declare(
            "s3_drain_time",
            Seconds(0, 15),
            "0",
            "a gateway that is told to stop serves on for so long, and tells load balancers that it is not ready",
            "Without a load balancer, the wait would only make restarts slower."
        );

    public static Setting<TimeSpan> LifecycleDay { get; } =
        Declare(
            "s3_lifecycle_day",
            Seconds(1, 86_400),
            "86400",
            "what lifecycle rules take for a day",
            "Only tests want a shorter one."
        );

    public static Setting<string> PublicAddress { get; } =
        Declare(
            "s3_public_address",
            WebServer(),
            "",
            "where people reach S3, for [links and the page of keys](../use/own-pages.md#for-administrators)",
            "Without a load balancer, set it to a gateway's address."
        );

    public static Setting<string> Region { get; } =
        Declare(
            "s3_region",
            RegionName(),
            "",
            "the only region that signatures and new buckets may name",
            "Applications that come from other stores sign with all kinds of regions."
        );

    public static Setting<string> StorageClasses { get; } =
        Declare(
            ProtectedPools.StorageClassesSetting,
            SettingValues.StorageClasses(),
            "",
            "[storage classes](../use/s3.md#pools) with their pools",
            "Without classes, all objects go to the pool s3.data."
        );

    public static Setting<TrustedProxies?> TrustedProxies { get; } =
        Declare(
            Cluster.TrustedProxies.Setting,
            Proxies(),
            "",
            "[proxies](../use/s3-identities.md#behind-a-proxy) whose X-Forwarded headers count, also at the dashboard",
            "Any client can send these headers."
        );

    public static Setting<NetworkRanges?> ClusterNetwork { get; } =
        Declare(
            "cluster_network",
            Networks(),
            "",
            "the [second network](../operate/networks.md#a-second-network-for-copies), over which OSDs send copies "
                + "and recovery",
            "One network is enough for most clusters."
        );

    public static Setting<Uri?> AuditSyslog { get; } =
        Declare(
            "audit_syslog_address",
            SyslogServer(),
            "",
            "the server to which the monitors send the [audit log](../operate/audit.md)",
            "The monitors keep only the newest entries themselves."
        );

    public static Setting<string?> AuditSyslogCaFile { get; } =
        Declare(
            "audit_syslog_ca_file",
            FilePath(),
            "",
            "a file on each monitor's machine with the authorities of that server's certificate, as PEM",
            "Without it, the machine's authorities count."
        );

    public static Setting<int> SharePort { get; } =
        Declare(
            "share_port",
            Count(0, ushort.MaxValue, ""),
            "2049",
            "the port at which each block gateway serves all shares by their names; 0 for none",
            "Clients of NFS use this port unless they are told another."
        );

    public static Setting<string> SharePortmapper { get; } =
        Declare(
            "share_portmapper",
            Choice("auto", "on", "off"),
            "auto",
            "gateways [tell clients of NFS 3 that port](../use/shares.md#nfs-3); with `auto`, those on loopback do not",
            "Most of these clients ask port 111 for it. A cluster for trying out must not take that from its machine."
        );

    public static Setting<int> ShareFirstPort { get; } =
        Declare(
            "share_first_port",
            Count(ShareRecord.LowestPort, ushort.MaxValue, ""),
            "20490",
            "the lowest port that a new share gets by itself",
            "Linux gives outgoing connections ports from 32768 on, and a gateway could not listen at those."
        );

    public static Setting<int> ShareLastPort { get; } =
        Declare(
            "share_last_port",
            Count(ShareRecord.LowestPort, ushort.MaxValue, ""),
            "21489",
            "the highest port that a new share gets by itself",
            "A firewall needs to know the range, and a cluster has at most 1000 shares."
        );

    public static Setting<TimeSpan> ShareLease { get; } =
        Declare(
            "share_lease",
            Seconds(5, 300),
            "30",
            "a silent NFS 4 client keeps wanted locks for so long; after a failover it has 1.5 times that to reclaim",
            "The locks of a dead client are soon free, and a client keeps for a day what nobody else wants."
        );

    public static Setting<double> MaxMisplacedRatio { get; } =
        Declare(
            "target_max_misplaced_ratio",
            Number(0, 1, "of a pool"),
            "0.05",
            "so much moves at once after PGs were split",
            "Small steps leave room on the disks and time for clients."
        );

    public static Setting<int> TenantTrashDays { get; } =
        Declare(
            "tenant_trash_days",
            Count(7, 3650, "days"),
            "365",
            "the longest time for which a tenant may put a volume into the [trash](../use/volumes.md#namespaces)",
            "A tenant must not bind space for years after it has stopped using it."
        );

    public static Setting<double> TenantTrashRatio { get; } =
        Declare(
            "tenant_trash_ratio",
            Number(0, 1000, "of a quota"),
            "1",
            "data in a namespace's trash and removed parents that does not count against its "
                + "[quota](../operate/quotas.md#namespace-quotas)",
            "A tenant can replace all its volumes, and still get the old ones back."
        );

    public static Setting<double> TierShareRatio { get; } =
        Declare(
            "tier_share_ratio",
            Number(0.01, 1, "of a pool's data"),
            "0.18",
            "what stays in copies that lie [on the same disks as a code]"
                + "(../operate/tiering.md#copies-and-a-code-on-the-same-disks); 1 for all that fits",
            "With 4+2, the pool then takes less than 0.6 of the space of three copies."
        );

    public static Setting<double> TierTimeScale { get; } =
        Declare(
            TierTime.Setting,
            Number(TierTime.LeastScale, TierTime.MostScale, ""),
            "1",
            "multiplies all times of tiering",
            "Only tests want shorter ones."
        );
#pragma warning restore CS1591

    /// <summary>All settings by their names, those of the map first.</summary>
    public static IReadOnlyList<Setting> All { get; } =
    [
        .. s_declared,
        new EnvironmentSetting(
            "STORAGE_IDLE_LATENCY_US",
            "2",
            "us",
            "0 to 1000000, or off",
            "how long cores may take to wake up while a daemon is busy",
            "Deep sleep adds to each request. The default is 0 with haltpoll, and the units set off to save power."
        ),
        new EnvironmentSetting(
            "STORAGE_LOOP",
            "auto",
            "",
            "auto, io_uring or epoll",
            "how the kernel is asked for I/O",
            "io_uring is cheaper, but some kernels and containers refuse it."
        ),
        new EnvironmentSetting(
            "STORAGE_LOOP_BUSY_PERCENT",
            "90",
            "% of a core",
            "0 to 100",
            "a gateway's loop [gives work to others](../operate/gateways.md#using-several-cores) from this load on",
            "Handing work over costs processor time, so one loop does all that it can."
        ),
        new EnvironmentSetting(
            "STORAGE_LOOP_SPIN_US",
            "0",
            "us",
            "0 to 10000",
            "an idle loop stays awake for so long",
            "Unless this is set, a busy loop takes 100 if half of four or more CPUs are idle, and a cluster in "
                + "one process 60."
        ),
        new EnvironmentSetting(
            "STORAGE_LOOP_STALL_MS",
            "200",
            "ms",
            "1 to 1000000",
            "the log reports work that held the loop for longer",
            "Shorter pauses are common on a busy machine."
        ),
        new EnvironmentSetting(
            "STORAGE_SHARED_MEMORY",
            "1",
            "",
            "0 or 1",
            "daemons of one machine talk through it",
            "That saves system calls."
        ),
        new EnvironmentSetting(
            "STORAGE_SITE",
            "its host's",
            "",
            "a site",
            "where a gateway reads in a stretched cluster",
            "The nearest copies answer soonest."
        ),
        new EnvironmentSetting(
            "STORAGE_TRACE_EVERY",
            "1000",
            "requests",
            "0 for none, and up",
            "a gateway traces one of so many, if OTEL_EXPORTER_OTLP_ENDPOINT is set",
            "A trace costs more than the request."
        ),
        new EnvironmentSetting(
            "STORAGE_UNIX_SOCKETS",
            "1",
            "",
            "0 or 1",
            "daemons of one machine do without TCP",
            "They are cheaper than TCP."
        ),
    ];

    /// <summary>Finds a setting.</summary>
    /// <param name="key">Its name.</param>
    /// <returns>Null if there is none.</returns>
    public static Setting? Find(string key) => All.FirstOrDefault(setting => setting.Name == key);

    /// <summary>Checks a value before it gets into the map.</summary>
    /// <param name="key">The setting.</param>
    /// <param name="value">Its value.</param>
    /// <returns>What is wrong, or null; notes are not judged.</returns>
    public static string? JudgeValue(string key, string value) => Find(key)?.Judge(value);

    /// <summary>Says how a value was read, as in <c>600 s (10 minutes)</c> for <c>10m</c>.</summary>
    /// <param name="key">The setting.</param>
    /// <param name="value">What an operator has typed.</param>
    /// <returns>The value itself if it is no time or size, and is stored as it is.</returns>
    public static string Understood(string key, string value) =>
        Find(key) is not { } setting || setting.Judge(value) is not null
            ? value
            : (setting.ToStored(value), setting.Unit) switch
            {
                (var stored, "s") when double.Parse(stored, CultureInfo.InvariantCulture) is >= 60 and var seconds =>
                    $"{stored} s ({Durations.Words(TimeSpan.FromSeconds(seconds))})",
                (var stored, "s") => $"{stored} s",
                (var stored, "bytes") when stored.All(char.IsAsciiDigit) => $"{stored} bytes",
                var (stored, unit) => stored == value ? value : $"{stored} {unit}".TrimEnd(),
            };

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

    private static Setting<T> Declare<T>(
        string name,
        SettingValues<T> values,
        string usual,
        string meaning,
        string reason
    )
    {
        var setting = new Setting<T>(name, values, usual, meaning, reason);
        s_declared.Add(setting);
        return setting;
    }
}
