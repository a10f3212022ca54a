using System.Collections.ObjectModel;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Node → monitor: send me the map changes after this epoch, now and as they come, until the connection
/// ends.</summary>
/// <param name="Have">The newest epoch the node has; <see cref="Epoch.None"/> asks for the whole map.</param>
public readonly record struct MapSubscribe(Epoch Have)
{
    private const byte FormatVersion = 1;

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteUInt32(Have.Value);
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body.</param>
    /// <returns>The message.</returns>
    public static MapSubscribe Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "map subscription");
        return new MapSubscribe(new Epoch(reader.ReadUInt32()));
    }
}

/// <summary>Map changes: either a whole map followed by increments, or increments only. Epochs ascend without a
/// gap.</summary>
/// <param name="Full">An encoded <see cref="ClusterMap"/>, or empty.</param>
/// <param name="Increments">Encoded <see cref="ClusterMapIncrement"/>s, in order.</param>
public sealed record MapUpdate(ReadOnlyMemory<byte> Full, IReadOnlyList<ReadOnlyMemory<byte>> Increments)
{
    private const byte FormatVersion = 1;

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteBytes(Full.Span);
        writer.WriteInt32(Increments.Count);
        foreach (ReadOnlyMemory<byte> increment in Increments)
        {
            writer.WriteBytes(increment.Span);
        }
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body; copied.</param>
    /// <returns>The message.</returns>
    public static MapUpdate Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "map update");
        byte[] full = reader.ReadBytes().ToArray();
        int count = reader.ReadCount(4);
        var increments = new ReadOnlyMemory<byte>[count];
        for (int i = 0; i < count; i++)
        {
            increments[i] = reader.ReadBytes().ToArray();
        }

        return new MapUpdate(full, increments);
    }
}

/// <summary>OSD → monitor: I am up. The monitor answers by a map in which the OSD is up with this instance.</summary>
/// <param name="Osd">Its number.</param>
/// <param name="Uuid">Identity of its disk; an OSD number belongs to one disk.</param>
/// <param name="Instance">Drawn at this start of the process.</param>
/// <param name="Address">Where it listens for OSDs and clients.</param>
/// <param name="NewestMap">The newest map it has.</param>
public readonly record struct OsdBoot(OsdId Osd, Guid Uuid, ulong Instance, NodeAddress Address, Epoch NewestMap)
{
    private const byte FormatVersion = 1;

    /// <summary>An OSD that is marked down again and again waits at most so long before it asks to come up.</summary>
    public static TimeSpan LongestDelay => TimeSpan.FromSeconds(30);

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Osd.Value);
        Uuid.TryWriteBytes(writer.Reserve(16));
        writer.WriteUInt64(Instance);
        writer.WriteString(Address.Host);
        writer.WriteInt32(Address.Port);
        writer.WriteUInt32(NewestMap.Value);
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body.</param>
    /// <returns>The message.</returns>
    public static OsdBoot Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "OSD boot");
        return new OsdBoot(
            new OsdId(reader.ReadInt32()),
            new Guid(reader.ReadRaw(16)),
            reader.ReadUInt64(),
            new NodeAddress(reader.ReadString(), reader.ReadInt32()),
            new Epoch(reader.ReadUInt32())
        );
    }
}

/// <summary>OSD → monitor: another OSD does not answer me, or (with <see cref="Withdrawn"/>) it does again.</summary>
/// <param name="Target">The OSD that fails.</param>
/// <param name="TargetUpFrom">Its up_from in the reporter's map: a report on an earlier life is ignored.</param>
/// <param name="Epoch">The reporter's map.</param>
/// <param name="Refused">Its port refuses connections: proof that the process is dead.</param>
/// <param name="SilentMilliseconds">For how long it has been silent.</param>
/// <param name="Withdrawn">The report is taken back.</param>
public readonly record struct OsdFailure(
    OsdId Target,
    Epoch TargetUpFrom,
    Epoch Epoch,
    bool Refused,
    int SilentMilliseconds,
    bool Withdrawn
)
{
    private const byte FormatVersion = 1;

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Target.Value);
        writer.WriteUInt32(TargetUpFrom.Value);
        writer.WriteUInt32(Epoch.Value);
        writer.WriteBoolean(Refused);
        writer.WriteInt32(SilentMilliseconds);
        writer.WriteBoolean(Withdrawn);
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body.</param>
    /// <returns>The message.</returns>
    public static OsdFailure Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "OSD failure report");
        return new OsdFailure(
            new OsdId(reader.ReadInt32()),
            new Epoch(reader.ReadUInt32()),
            new Epoch(reader.ReadUInt32()),
            reader.ReadBoolean(),
            reader.ReadInt32(),
            reader.ReadBoolean()
        );
    }
}

/// <summary>OSD → monitor: record my up_thru, because a PG of mine cannot go active before.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="UpFrom">Its up_from in its map; a request of an earlier life is ignored.</param>
/// <param name="Want">The epoch that up_thru must reach at least; it is set to the map's current epoch.</param>
public readonly record struct OsdAlive(OsdId Osd, Epoch UpFrom, Epoch Want)
{
    private const byte FormatVersion = 1;

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Osd.Value);
        writer.WriteUInt32(UpFrom.Value);
        writer.WriteUInt32(Want.Value);
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body.</param>
    /// <returns>The message.</returns>
    public static OsdAlive Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "up_thru request");
        return new OsdAlive(
            new OsdId(reader.ReadInt32()),
            new Epoch(reader.ReadUInt32()),
            new Epoch(reader.ReadUInt32())
        );
    }
}

/// <summary>Primary OSD → monitor: let these OSDs act for a PG for the time being; an empty list ends it.</summary>
/// <param name="Osd">The sender.</param>
/// <param name="Group">The PG.</param>
/// <param name="Acting">OSDs in order, the primary first.</param>
/// <param name="Epoch">The sender's map; a request from before the PG's present interval is ignored.</param>
public sealed record PgTempRequest(OsdId Osd, PgId Group, IReadOnlyList<OsdId> Acting, Epoch Epoch)
{
    private const byte FormatVersion = 1;

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Osd.Value);
        writer.WriteInt64(Group.Pool);
        writer.WriteUInt32(Group.Seed);
        writer.WriteUInt32(Epoch.Value);
        writer.WriteInt32(Acting.Count);
        foreach (OsdId osd in Acting)
        {
            writer.WriteInt32(osd.Value);
        }
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body.</param>
    /// <returns>The message.</returns>
    public static PgTempRequest Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "pg_temp request");
        var osd = new OsdId(reader.ReadInt32());
        var group = new PgId(reader.ReadInt64(), reader.ReadUInt32());
        var epoch = new Epoch(reader.ReadUInt32());
        var acting = new OsdId[reader.ReadCount(4)];
        for (int i = 0; i < acting.Length; i++)
        {
            acting[i] = new OsdId(reader.ReadInt32());
        }

        return new PgTempRequest(osd, group, acting, epoch);
    }
}

/// <summary>What a primary knows of one PG; soft state on the leading monitor.</summary>
/// <param name="Group">The PG.</param>
/// <param name="State">State words joined by '+', as operators know them: <c>active+clean</c>, <c>peering</c>,
/// …</param>
/// <param name="Up">Up set.</param>
/// <param name="Acting">Acting set.</param>
/// <param name="LastUpdate">Newest log entry.</param>
/// <param name="Objects">Objects in the PG.</param>
/// <param name="Bytes">Data in the PG, as it was written: in whole blocks, without holes, once where clones share
/// it. The primary of an erasure-coded PG knows only an upper limit; the monitors put the sum of the members'
/// <see cref="ShardStatistics"/> in its place.</param>
/// <param name="MissingCopies">Copies of objects that are missing on members of the acting set.</param>
/// <param name="MisplacedCopies">Copies that are not where CRUSH wants them.</param>
/// <param name="UnfoundObjects">Objects of which no copy was found.</param>
/// <param name="ScrubErrors">Inconsistencies found and not repaired.</param>
public sealed record PgStatistics(
    PgId Group,
    string State,
    IReadOnlyList<OsdId> Up,
    IReadOnlyList<OsdId> Acting,
    PgVersion LastUpdate,
    long Objects,
    long Bytes,
    long MissingCopies,
    long MisplacedCopies,
    long UnfoundObjects,
    long ScrubErrors
)
{
    /// <summary>Removed snapshots of the pool of which this PG holds no clone any more, on any member.</summary>
    public SnapshotIntervals PurgedSnapshots { get; init; } = SnapshotIntervals.Empty;

    /// <summary>Removed snapshots of which it still holds clones.</summary>
    public long SnapshotsToTrim { get; init; }

    /// <summary>When the last scrub ended, in milliseconds since the Unix epoch.</summary>
    public long LastScrub { get; init; }

    /// <summary>When the last deep scrub ended, in milliseconds since the Unix epoch.</summary>
    public long LastDeepScrub { get; init; }

    /// <summary>Whether its copies are known to be equal. Stands at the end of the whole report.</summary>
    public PgProof Proof { get; init; }

    /// <summary>Objects with bytes that were given up and not written since. Stands there too.</summary>
    public long LostObjects { get; init; }

    /// <summary>Whether it went on without a part of its log. Stands there too.</summary>
    public LostLog LostLog { get; init; }

    /// <summary>Objects that lack acknowledged writes which its disks had forgotten, and that no operator has accepted
    /// yet. Stands there too.</summary>
    public long OutdatedObjects { get; init; }

    internal void Encode(WireWriter writer)
    {
        writer.WriteInt64(Group.Pool);
        writer.WriteUInt32(Group.Seed);
        writer.WriteString(State);
        EncodeSet(writer, Up);
        EncodeSet(writer, Acting);
        writer.WriteUInt32(LastUpdate.Epoch.Value);
        writer.WriteUInt64(LastUpdate.Number);
        writer.WriteInt64(Objects);
        writer.WriteInt64(Bytes);
        writer.WriteInt64(MissingCopies);
        writer.WriteInt64(MisplacedCopies);
        writer.WriteInt64(UnfoundObjects);
        writer.WriteInt64(ScrubErrors);
        PurgedSnapshots.Encode(writer);
        writer.WriteInt64(SnapshotsToTrim);
        writer.WriteInt64(LastScrub);
        writer.WriteInt64(LastDeepScrub);
    }

    internal static PgStatistics Decode(ref WireReader reader) =>
        new(
            new PgId(reader.ReadInt64(), reader.ReadUInt32()),
            reader.ReadString(),
            DecodeSet(ref reader),
            DecodeSet(ref reader),
            new PgVersion(new Epoch(reader.ReadUInt32()), reader.ReadUInt64()),
            reader.ReadTally(),
            reader.ReadSize(),
            reader.ReadTally(),
            reader.ReadTally(),
            reader.ReadTally(),
            reader.ReadTally()
        )
        {
            PurgedSnapshots = SnapshotIntervals.Decode(ref reader),
            SnapshotsToTrim = reader.ReadTally(),
            LastScrub = reader.ReadTime(),
            LastDeepScrub = reader.ReadTime(),
        };

    private static void EncodeSet(WireWriter writer, IReadOnlyList<OsdId> osds)
    {
        writer.WriteInt32(osds.Count);
        foreach (OsdId osd in osds)
        {
            writer.WriteInt32(osd.Value);
        }
    }

    private static OsdId[] DecodeSet(ref WireReader reader)
    {
        var osds = new OsdId[reader.ReadCount(4)];
        for (int i = 0; i < osds.Length; i++)
        {
            osds[i] = new OsdId(reader.ReadInt32());
        }

        return osds;
    }
}

/// <summary>OSD → monitor, every few seconds and when a PG changes state: sign of life, space, rates, the PGs it is
/// primary of.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="Epoch">Its map.</param>
/// <param name="TotalBytes">What its disk holds.</param>
/// <param name="UsedBytes">What is used.</param>
/// <param name="ClientReadBytes">Bytes that clients read since its start.</param>
/// <param name="ClientWriteBytes">Bytes that clients wrote since its start.</param>
/// <param name="ClientReads">Read operations since its start.</param>
/// <param name="ClientWrites">Write operations since its start.</param>
/// <param name="RecoveryBytes">Bytes recovered or backfilled since its start.</param>
/// <param name="ReadErrors">Checksum and disk errors met on reads since its start, repaired or not.</param>
/// <param name="RepairedErrors">Those that were repaired from another copy.</param>
/// <param name="Groups">PGs of which it is the primary.</param>
/// <param name="SlowOperations">Client operations that have waited for long.</param>
/// <param name="SlowestOperation">The oldest of them: what, for how long, and what it waits for; empty if there is
/// none.</param>
public sealed record OsdStatistics(
    OsdId Osd,
    Epoch Epoch,
    long TotalBytes,
    long UsedBytes,
    long ClientReadBytes,
    long ClientWriteBytes,
    long ClientReads,
    long ClientWrites,
    long RecoveryBytes,
    long ReadErrors,
    long RepairedErrors,
    IReadOnlyList<PgStatistics> Groups,
    int SlowOperations = 0,
    string SlowestOperation = ""
)
{
    private const byte FormatVersion = 4; // 3 lacks compression
    private const int MostSlowOperations = 100_000; // so that the sum of all OSDs has 31 bits

    /// <summary>Bytes that clients may add before this OSD refuses writes that need new space; 0 if it does. Null from
    /// an OSD that does not say.</summary>
    public long? RoomBytes { get; init; }

    /// <summary>It refuses them because the file system that its metadata lies in is nearly full, not its
    /// disk.</summary>
    public bool LacksMetadataRoom { get; init; }

    /// <summary>Per pool with data on this OSD: what it takes on the disk, in bytes.</summary>
    public IReadOnlyList<(long Pool, long Bytes)> Pools { get; init; } = [];

    /// <summary>The newest formats that its build reads: see <see cref="FormatLevel"/>.</summary>
    public byte Level { get; init; } = FormatLevel.Newest;

    /// <summary>How long transactions took lately until they were durable, at the mean; zero if there were
    /// none. While a device stalls, it is at least the length of that stall.</summary>
    public TimeSpan CommitLatency { get; init; }

    /// <summary>Clients' operations since the OSD's start, by pool.</summary>
    public IReadOnlyDictionary<long, Traffic> Traffic { get; init; } = new Dictionary<long, Traffic>();

    /// <summary>Objects whose copying it has begun since its start.</summary>
    public long RecoveryObjects { get; init; }

    /// <summary>Its disk, for people.</summary>
    public string Device { get; init; } = "";

    /// <summary>Its metadata database; null from an OSD that does not say.</summary>
    public DatabaseSpace? Database { get; init; }

    /// <summary>What SMART says of the disks under it; sent only together with <see cref="Database"/>.</summary>
    public IReadOnlyList<DiskHealth> Disks { get; init; } = [];

    /// <summary>The disks of its machine that hold nothing; sent only together with <see cref="Database"/>.</summary>
    public IReadOnlyList<EmptyDisk> EmptyDisks { get; init; } = [];

    /// <summary>What its disk has confirmed and lost; sent only together with <see cref="Database"/>.</summary>
    public DiskDurability Durability { get; init; }

    /// <summary>The PGs that it has yet to search for blocks that are stored twice; sent only together with
    /// <see cref="Database"/>.</summary>
    public long ResharingGroups { get; init; }

    /// <summary>It has a whole disk, but its database lies in its node's folder; sent only together with
    /// <see cref="Database"/>.</summary>
    public bool IsUnconverted { get; init; }

    /// <summary>How its devices have answered; sent only together with <see cref="Database"/>.</summary>
    public IReadOnlyList<DeviceReport> Devices { get; init; } = [];

    /// <summary>Its memory target; sent only together with <see cref="Database"/>.</summary>
    public OsdMemory Memory { get; init; }

    /// <summary>What is wrong with its store; sent only together with <see cref="Database"/>.</summary>
    public StoreFaults Faults { get; init; } = StoreFaults.None;

    /// <summary>Its complete shards of erasure-coded PGs, whether it leads them or not; sent only together with
    /// <see cref="Database"/>.</summary>
    public IReadOnlyDictionary<PgId, ShardStatistics> Shards { get; init; } =
        ReadOnlyDictionary<PgId, ShardStatistics>.Empty;

    /// <summary>Heat, moves and sweeps of the PGs that it leads, by the id of the pool or tier. Sent from format
    /// level 5 on, and only together with <see cref="Database"/>.</summary>
    public IReadOnlyDictionary<long, TierStatistics> Tiers { get; init; } =
        ReadOnlyDictionary<long, TierStatistics>.Empty;

    /// <summary>Per pool with compressed data on this OSD: the data as it was written, and what it takes, in
    /// bytes.</summary>
    public IReadOnlyList<(long Pool, long OriginalBytes, long StoredBytes)> Compression { get; init; } = [];

    /// <summary>Writes the message.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Osd.Value);
        writer.WriteUInt32(Epoch.Value);
        writer.WriteInt64(TotalBytes);
        writer.WriteInt64(UsedBytes);
        writer.WriteInt64(ClientReadBytes);
        writer.WriteInt64(ClientWriteBytes);
        writer.WriteInt64(ClientReads);
        writer.WriteInt64(ClientWrites);
        writer.WriteInt64(RecoveryBytes);
        writer.WriteInt64(ReadErrors);
        writer.WriteInt64(RepairedErrors);
        writer.WriteInt32(SlowOperations);
        writer.WriteString(SlowestOperation);
        writer.WriteInt32(Groups.Count);
        foreach (PgStatistics group in Groups)
        {
            group.Encode(writer);
        }

        writer.WriteInt32(Compression.Count);
        foreach ((long pool, long original, long stored) in Compression)
        {
            writer.WriteInt64(pool);
            writer.WriteInt64(original);
            writer.WriteInt64(stored);
        }

        // Version 4 of earlier releases ends here, and their monitors do not read on.
        writer.WriteInt64(RoomBytes ?? -1);
        writer.WriteBoolean(LacksMetadataRoom);
        writer.WriteInt32(Pools.Count);
        foreach ((long pool, long bytes) in Pools)
        {
            writer.WriteInt64(pool);
            writer.WriteInt64(bytes);
        }

        writer.WriteByte(Level);
        writer.WriteInt64(CommitLatency.Ticks);
        writer.WriteInt32(Traffic.Count);
        foreach ((long pool, Traffic traffic) in Traffic)
        {
            writer.WriteInt64(pool);
            traffic.Encode(writer);
        }

        foreach (PgStatistics group in Groups)
        {
            group.Proof.Encode(writer);
        }

        writer.WriteInt64(RecoveryObjects);
        writer.WriteString(Device);
        if (Database is not null)
        {
            Database.Encode(writer);
            DiskHealth.EncodeAll(writer, Disks);
            ShardStatistics.EncodeAll(writer, Shards);
            TierStatistics.EncodeAll(writer, Tiers);
            EmptyDisk.EncodeAll(writer, EmptyDisks);
            DeviceReport.EncodeAll(writer, Devices);
            Durability.Encode(writer);
            foreach (PgStatistics group in Groups)
            {
                writer.WriteInt64(group.LostObjects);
                group.LostLog.Encode(writer);
            }

            writer.WriteInt64(ResharingGroups);
            writer.WriteBoolean(IsUnconverted);
            TierStatistics.EncodeSamples(writer, Tiers);
            Faults.Encode(writer);
            foreach (PgStatistics group in Groups)
            {
                writer.WriteInt64(group.OutdatedObjects);
            }

            Memory.Encode(writer);
        }
    }

    /// <summary>Reads the message.</summary>
    /// <param name="body">The message's body.</param>
    /// <returns>The message.</returns>
    public static OsdStatistics Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        byte version = reader.ReadVersion(FormatVersion, "OSD statistics");
        var osd = new OsdId(reader.ReadInt32());
        var epoch = new Epoch(reader.ReadUInt32());
        long total = reader.ReadSize();
        long used = reader.ReadSize();
        long readBytes = reader.ReadCounter();
        long writeBytes = reader.ReadCounter();
        long reads = reader.ReadCounter();
        long writes = reader.ReadCounter();
        long recovered = reader.ReadCounter();
        long errors = reader.ReadTally();
        long repaired = reader.ReadTally();
        int slow = Math.Clamp(reader.ReadInt32(), 0, MostSlowOperations);
        string slowest = reader.ReadString();
        var groups = new PgStatistics[reader.ReadCount(96)];
        for (int i = 0; i < groups.Length; i++)
        {
            groups[i] = PgStatistics.Decode(ref reader);
        }

        var compression = new (long, long, long)[version >= 4 ? reader.ReadCount(24) : 0];
        for (int i = 0; i < compression.Length; i++)
        {
            compression[i] = (reader.ReadInt64(), reader.ReadSize(), reader.ReadSize());
        }

        bool tellsRoom = reader.Remaining > 0;
        long room = tellsRoom ? Math.Min(reader.ReadInt64(), ReportedFigures.LargestDisk) : -1;
        bool lacksMetadataRoom = tellsRoom && reader.ReadBoolean();
        var pools = new (long, long)[tellsRoom ? reader.ReadCount(16) : 0];
        for (int i = 0; i < pools.Length; i++)
        {
            pools[i] = (reader.ReadInt64(), reader.ReadSize());
        }

        byte level = reader.Remaining > 0 ? reader.ReadByte() : FormatLevel.First;
        var commits = new TimeSpan(reader.Remaining > 0 ? reader.ReadCounter() : 0);
        return new OsdStatistics(
            osd,
            epoch,
            total,
            used,
            readBytes,
            writeBytes,
            reads,
            writes,
            recovered,
            errors,
            repaired,
            groups,
            slow,
            slowest
        )
        {
            Compression = compression,
            RoomBytes = room < 0 ? null : room,
            LacksMetadataRoom = lacksMetadataRoom,
            Pools = pools,
            Level = level,
            CommitLatency = commits,
        }.WithLevelFour(ref reader);
    }

    private OsdStatistics WithLevelFour(ref WireReader reader)
    {
        if (reader.Remaining == 0)
        {
            return this;
        }

        var traffic = new Dictionary<long, Traffic>();
        for (int i = reader.ReadCount(sizeof(long) + Messaging.Traffic.Length); i > 0; i--)
        {
            traffic[reader.ReadInt64()] = Messaging.Traffic.Decode(ref reader);
        }

        var groups = new PgStatistics[Groups.Count];
        for (int i = 0; i < groups.Length; i++)
        {
            groups[i] = Groups[i] with { Proof = PgProof.Decode(ref reader) };
        }

        OsdStatistics read = this with
        {
            Traffic = traffic,
            RecoveryObjects = reader.ReadCounter(),
            Device = reader.ReadString(),
            Database = reader.Remaining > 0 ? DatabaseSpace.Decode(ref reader) : null,
            Disks = reader.Remaining > 0 ? DiskHealth.DecodeAll(ref reader) : [],
            Shards = reader.Remaining > 0 ? ShardStatistics.DecodeAll(ref reader) : Shards,
            Tiers = reader.Remaining > 0 ? TierStatistics.DecodeAll(ref reader) : Tiers,
            EmptyDisks = reader.Remaining > 0 ? EmptyDisk.DecodeAll(ref reader) : [],
            Devices = reader.Remaining > 0 ? DeviceReport.DecodeAll(ref reader) : [],
            Durability = reader.Remaining > 0 ? DiskDurability.Decode(ref reader) : default,
            Groups = reader.Remaining > 0 ? WithLosses(groups, ref reader) : groups,
            ResharingGroups = reader.Remaining > 0 ? reader.ReadTally() : 0,
            IsUnconverted = reader.Remaining > 0 && reader.ReadBoolean(),
        };
        read = read with
        {
            Tiers = reader.Remaining > 0 ? TierStatistics.WithSamples(read.Tiers, ref reader) : read.Tiers,
            Faults = reader.Remaining > 0 ? StoreFaults.Decode(ref reader) : StoreFaults.None,
        };
        for (int i = 0; i < groups.Length && reader.Remaining > 0; i++)
        {
            groups[i] = groups[i] with { OutdatedObjects = reader.ReadTally() };
        }

        return reader.Remaining > 0 ? read with { Memory = OsdMemory.Decode(ref reader) } : read;
    }

    private static PgStatistics[] WithLosses(PgStatistics[] groups, ref WireReader reader)
    {
        for (int i = 0; i < groups.Length; i++)
        {
            groups[i] = groups[i] with { LostObjects = reader.ReadTally(), LostLog = LostLog.Decode(ref reader) };
        }

        return groups;
    }
}
