using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>Settings of one OSD. Immutable; every default is meant for production. The cluster's
/// <see cref="KnownSettings"/> replace some of them.</summary>
public sealed record OsdOptions
{
    /// <summary>Identifies this run of the process; must be the instance that the transport's identity carries. Drawn
    /// at random by the host.</summary>
    public required ulong Instance { get; init; }

    /// <summary>The newest formats that this OSD says it reads. Lower than <see cref="FormatLevel.Newest"/> only to
    /// stand in for an older build.</summary>
    public byte Level { get; init; } = FormatLevel.Newest;

    /// <summary>Where OSDs and clients find it, and where it listens; port 0 picks one.</summary>
    public required NodeAddress ListenAddress { get; init; }

    /// <summary>Host to listen on in place of that of <see cref="ListenAddress"/>; null for the same.</summary>
    public string? BindHost { get; init; }

    /// <summary>Tells the IP addresses that the machine has; null if it does not know yet. Called on the loop; it must
    /// not block.</summary>
    public Func<IReadOnlyList<string>?> MachineAddresses { get; init; } = static () => [];

    /// <summary>The network over which data goes to other OSDs where it works; null for none.</summary>
    public NetworkRanges? ClusterNetwork { get; init; }

    /// <summary>Tells what SMART says of the disks under the OSD. Called on the loop; it must not block.</summary>
    public Func<IReadOnlyList<DiskHealth>> Disks { get; init; } = static () => [];

    /// <summary>Tells which disks of the OSD's machine hold nothing. Called on the loop; it must not block.</summary>
    public Func<IReadOnlyList<EmptyDisk>> EmptyDisks { get; init; } = static () => [];

    /// <summary>Makes a transport that presents a client with the given id and this node's identity. The OSD needs it
    /// to move objects, once it has a PG of a tiered pool.</summary>
    public Func<ulong, Messaging.ITransport>? ClientTransport { get; init; }

    /// <summary>The monitors to try, in turn.</summary>
    public required IReadOnlyList<NodeAddress> MonitorAddresses { get; init; }

    /// <summary>Time between pings to a peer.</summary>
    public TimeSpan HeartbeatInterval { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>Silence of a peer after which it is reported.</summary>
    public TimeSpan HeartbeatGrace { get; init; } = TimeSpan.FromSeconds(4);

    /// <summary>How much faster or slower than true time a machine's monotonic clock may run, as a share: what the
    /// safety of read leases rests on. A primary whose clock is this much too slow stops serving no later than a member
    /// whose clock is this much too fast ends its promise, because the primary uses (1 − d) / (1 + d) of the lease.
    /// Clocks that NTP slews stay a hundred times below.</summary>
    public const double LargestClockDrift = 0.05;

    /// <summary>Peers that are pinged, at most: enough that every OSD is watched from several failure domains, and no
    /// more however many PGs there are.</summary>
    public int HeartbeatPeers { get; init; } = 16;

    /// <summary>How long a read lease lasts; below <see cref="HeartbeatGrace"/>, so that a primary that was cut off has
    /// lost its lease by the time the map says that it is down.</summary>
    public TimeSpan LeaseLength { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Time between statistics to the monitor when nothing changes.</summary>
    public TimeSpan StatisticsInterval { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>Log entries that every PG may keep: what recovery can bridge without backfill. Busy PGs keep up to ten
    /// times as many while there is room in <see cref="LogEntriesInAll"/>.</summary>
    public int LogEntries { get; init; } = 1000;

    /// <summary>Log entries of all PGs of the OSD together up to which PGs keep more than <see cref="LogEntries"/>;
    /// each takes some 200 bytes of memory. Zero if none may. The default bridges a quarter of a minute of as many
    /// small writes as an OSD can take.</summary>
    public int LogEntriesInAll { get; init; } = 200_000;

    /// <summary>Log entries of a PG that a member may lack and serve all the same. Clients wait for each object that it
    /// lacks; whoever lacks more is filled first, while the others serve.</summary>
    public ulong LargestLag { get; init; } = 100;

    /// <summary>How long a PG whose present members have all restarted waits for the absent ones. Those may be dead
    /// for good, and disks that show no damage have very likely kept their writes.</summary>
    public TimeSpan WitnessPatience { get; init; } = TimeSpan.FromSeconds(45);

    /// <summary>Operation ids kept per PG beyond the log, to recognise late retries.</summary>
    public int DuplicateEntries { get; init; } = 2000;

    /// <summary>Objects of one PG that recover or are filled at once, apart from those that clients wait for.</summary>
    public int RecoveryObjectsPerGroup { get; init; } = 4;

    /// <summary>Objects that backfill compares at once, and after which its cursor moves.</summary>
    public int BackfillBatchObjects { get; init; } = 64;

    /// <summary>PGs that recover by log at once: as primary, and as many as target of others.</summary>
    public int RecoveryGroups { get; init; } = 4;

    /// <summary>See <see cref="KnownSettings.MaxBackfills"/>.</summary>
    public int BackfillGroups { get; init; } = KnownSettings.MaxBackfills.Usual;

    /// <summary>Data bytes in one recovery message while no client is active.</summary>
    public int RecoveryChunkBytes { get; init; } = 4 << 20;

    /// <summary>Data bytes in one recovery message while clients are active: what one of their operations may find
    /// before it on the wire.</summary>
    public int BusyRecoveryChunkBytes { get; init; } = 1 << 20;

    /// <summary>Most background work under way at once, in bytes: what the OSD does for itself, and as much again that
    /// others wait for. What is right the scheduler finds by itself; this is its upper bound.</summary>
    public long MostBackgroundBytes { get; init; } = WorkScheduler.MostIdleWindow;

    /// <summary>Objects of one PG whose clones are trimmed at once, or wait for their turn.</summary>
    public int TrimObjectsPerGroup { get; init; } = 4;

    /// <summary>Objects that go at once of a copy that nobody needs any more.</summary>
    public int RemovalObjects { get; init; } = 64;

    /// <summary>Objects that move at once to the collection of a PG that came out of a split; at least 1.</summary>
    public int SplitObjects { get; init; } = 64;

    /// <summary>Pause between two steps of removing a copy, or of moving objects after a split. Tests lengthen it, so
    /// that other events meet that work half done.</summary>
    public TimeSpan StepPause { get; init; }

    /// <summary>For tests of moves between tiers: each PG that this OSD leads moves a random object to a random tier
    /// about once in this time, whatever its heat. Zero for never. Nothing moves while a pool's tiering is
    /// paused.</summary>
    public TimeSpan RandomTierMoves { get; init; }

    /// <summary>See <see cref="KnownSettings.ScrubInterval"/>.</summary>
    public TimeSpan ScrubInterval { get; init; } = KnownSettings.ScrubInterval.Usual;

    /// <summary>See <see cref="KnownSettings.DeepScrubInterval"/>.</summary>
    public TimeSpan DeepScrubInterval { get; init; } = KnownSettings.DeepScrubInterval.Usual;

    /// <summary>See <see cref="KnownSettings.MaxScrubs"/>.</summary>
    public int ScrubGroups { get; init; } = KnownSettings.MaxScrubs.Usual;

    /// <summary>When scheduled scrubs may begin.</summary>
    public ScrubWindow ScrubWindow { get; init; }

    /// <summary>The machine's time zone, in which <see cref="ScrubWindow"/> is meant.</summary>
    public TimeZoneInfo TimeZone { get; init; } = TimeZoneInfo.Utc;

    /// <summary>Objects that a scrub looks at in one go; writes to them wait meanwhile.</summary>
    public int ScrubChunkObjects { get; init; } = 25;

    /// <summary>Data bytes that a deep scrub reads in one go (at least one object): some 40 ms of a slow
    /// disk.</summary>
    public long ScrubChunkBytes { get; init; } = 4 << 20;

    /// <summary>See <see cref="KnownSettings.ScrubPause"/>.</summary>
    public TimeSpan ScrubPause { get; init; } = KnownSettings.ScrubPause.Usual;

    /// <summary>A scrub is given up when a member does not answer for so long.</summary>
    public TimeSpan ScrubTimeout { get; init; } = TimeSpan.FromSeconds(120);

    /// <summary>See <see cref="KnownSettings.ScrubAutoRepair"/>.</summary>
    public bool ScrubAutoRepair { get; init; } = KnownSettings.ScrubAutoRepair.Usual;

    /// <summary>See <see cref="KnownSettings.ScrubAutoRepairObjects"/>.</summary>
    public int ScrubAutoRepairObjects { get; init; } = KnownSettings.ScrubAutoRepairObjects.Usual;

    /// <summary>See <see cref="KnownSettings.FullRatio"/>. At most 0.95 takes effect.</summary>
    public double FullRatio { get; init; } = KnownSettings.FullRatio.Usual;

    /// <summary>The largest object.</summary>
    public long LargestObjectBytes { get; init; } = 1L << 30;

    /// <summary>Bytes of data from which a client's write is a large one, 1 or more. While small writes come in, large
    /// ones take turns: at least 16 times these bytes are under way. Smaller values are for the simulator.</summary>
    public int LargeWriteBytes { get; init; } = 64 << 10;

    /// <summary>Operations of one connection under way before its socket is no longer read.</summary>
    public int OperationsPerConnection { get; init; } = 1024;

    /// <summary>Bytes of operations under way that all clients' connections together may hold in memory. Each has an
    /// equal share, so that one whose operations wait for long takes nothing from others; beyond it its socket is no
    /// longer read. At least one operation of each gets through.</summary>
    public long ClientBytes { get; init; } = 256 << 20;

    /// <summary>Bytes of other OSDs' messages that may wait for metadata. Beyond that the loop reads the metadata
    /// itself.</summary>
    public long FetchingMessageBytes { get; init; } = 256 << 20;

    /// <summary>Age at which a client operation that is not answered is reported as slow.</summary>
    public TimeSpan SlowOperationAge { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Age from which a client's read no longer waits for a shard, but decodes it from others. PGs look four
    /// times a second.</summary>
    public TimeSpan SlowShardAge { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Map epochs kept on disk beyond what the PGs need.</summary>
    public int MapEpochsKept { get; init; } = 500;

    /// <summary>The disk, for people: its file, model and serial number.</summary>
    public string Device { get; init; } = "";

    /// <summary>Likewise for the device of the database, which also has the journal and the read cache if those are
    /// not on the disk.</summary>
    public string MetadataDevice { get; init; } = "";

    /// <summary>Tells what an automatic memory target follows: the bytes that the host's OSDs take their share of, or
    /// 0 to keep it at 1 GiB; and the limit of this process, or <see cref="long.MaxValue"/>. Called on the loop every
    /// few seconds.</summary>
    public Func<(long HostBytes, long LimitBytes)> HostMemory { get; init; } = () => (0, long.MaxValue);

    /// <summary>See <see cref="Messaging.OsdStatistics.IsUnconverted"/>.</summary>
    public bool IsUnconverted { get; init; }

    /// <summary>Makes the disk's light blink for so long; called on the loop. Null if it cannot.</summary>
    public Action<TimeSpan>? Blink { get; init; }

    /// <summary>Is told of rare events, for the flight recorder; null for nobody.</summary>
    public IOsdObserver? Observer { get; init; }

    // ---- Only the cluster's settings change these.

    /// <summary>See <see cref="KnownSettings.BackfillFullRatio"/>.</summary>
    internal double BackfillFullRatio { get; private init; } = KnownSettings.BackfillFullRatio.Usual;

    /// <summary>See <see cref="KnownSettings.NearFullRatio"/>.</summary>
    internal double NearFullRatio { get; private init; } = KnownSettings.NearFullRatio.Usual;

    /// <summary>See <see cref="KnownSettings.MaxLogEntries"/>. Unless it is set, only <see cref="LogEntries"/> and
    /// <see cref="LogEntriesInAll"/> bound a log.</summary>
    internal int MostLogEntries { get; private init; } = int.MaxValue;

    /// <summary>See <see cref="KnownSettings.MemoryTarget"/>; <see cref="long.MaxValue"/> is auto.</summary>
    internal long MemoryTargetBytes { get; private init; } = KnownSettings.MemoryTarget.Usual;

    /// <summary>See <see cref="KnownSettings.ReadCacheLimit"/>.</summary>
    internal long ReadCacheLimitBytes { get; private init; } = KnownSettings.ReadCacheLimit.Usual;

    /// <summary>See <see cref="KnownSettings.WriteOnce"/>.</summary>
    internal bool WritesOnce { get; private init; } = KnownSettings.WriteOnce.Usual;

    /// <summary>See <see cref="KnownSettings.TierShareRatio"/>.</summary>
    internal double TierShareRatio { get; private init; } = KnownSettings.TierShareRatio.Usual;

    /// <summary>See <see cref="KnownSettings.StageLargeWrites"/>.</summary>
    internal bool StagesLargeWrites { get; private init; } = KnownSettings.StageLargeWrites.Usual;

    /// <summary>See <see cref="KnownSettings.TierTimeScale"/>.</summary>
    internal double TierTimeScale { get; private init; } = KnownSettings.TierTimeScale.Usual;

    /// <summary>See <see cref="KnownSettings.WorkProfile"/>.</summary>
    internal string WorkProfileName { get; private init; } = KnownSettings.WorkProfile.Usual;

    /// <summary>These options with what a map sets for an OSD in their place. An OSD reads the cluster's settings
    /// nowhere else.</summary>
    internal OsdOptions WithSettings(ClusterMap map, OsdId osd) =>
        this with
        {
            BackfillGroups = KnownSettings.MaxBackfills.In(map, osd, BackfillGroups),
            ScrubInterval = KnownSettings.ScrubInterval.In(map, osd, ScrubInterval),
            DeepScrubInterval = KnownSettings.DeepScrubInterval.In(map, osd, DeepScrubInterval),
            ScrubGroups = KnownSettings.MaxScrubs.In(map, osd, ScrubGroups),
            ScrubPause = KnownSettings.ScrubPause.In(map, osd, ScrubPause),
            ScrubAutoRepair = KnownSettings.ScrubAutoRepair.In(map, osd, ScrubAutoRepair),
            ScrubAutoRepairObjects = KnownSettings.ScrubAutoRepairObjects.In(map, osd, ScrubAutoRepairObjects),
            FullRatio = KnownSettings.FullRatio.In(map, FullRatio),
            BackfillFullRatio = KnownSettings.BackfillFullRatio.In(map, BackfillFullRatio),
            NearFullRatio = KnownSettings.NearFullRatio.In(map, NearFullRatio),
            MostLogEntries = KnownSettings.MaxLogEntries.In(map, osd, MostLogEntries),
            MemoryTargetBytes = KnownSettings.MemoryTarget.In(map, osd, MemoryTargetBytes),
            ReadCacheLimitBytes = KnownSettings.ReadCacheLimit.In(map, osd, ReadCacheLimitBytes),
            WritesOnce = KnownSettings.WriteOnce.In(map, osd, WritesOnce),
            TierShareRatio = KnownSettings.TierShareRatio.In(map, TierShareRatio),
            StagesLargeWrites = KnownSettings.StageLargeWrites.In(map, osd, StagesLargeWrites),
            TierTimeScale = KnownSettings.TierTimeScale.In(map, TierTimeScale),
            ClusterNetwork = map.Level >= FormatLevel.ClusterNetwork ? KnownSettings.ClusterNetwork.In(map) : null,
            WorkProfileName = KnownSettings.WorkProfile.In(map, osd, WorkProfileName),
            ScrubWindow = new ScrubWindow(
                KnownSettings.ScrubBeginHour.In(map, osd, ScrubWindow.BeginHour),
                KnownSettings.ScrubEndHour.In(map, osd, ScrubWindow.EndHour),
                KnownSettings.ScrubBeginDay.In(map, osd, ScrubWindow.BeginDay),
                KnownSettings.ScrubEndDay.In(map, osd, ScrubWindow.EndDay)
            ),
        };
}
