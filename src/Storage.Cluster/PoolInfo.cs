using Storage.Crush;
using Storage.Wire;

namespace Storage.Cluster;

/// <summary>How a pool keeps its objects safe.</summary>
public enum PoolKind : byte
{
    /// <summary>Whole copies.</summary>
    Replicated = 1,

    /// <summary>Data and parity shards of a Reed–Solomon code (<see cref="PoolInfo.Layout"/>).</summary>
    Erasure = 3,
}

/// <summary>Who minds a pool's number of PGs.</summary>
public enum PgAutoscale : byte
{
    /// <summary>The operator alone.</summary>
    Off = 0,

    /// <summary>The operator, whom health warns when it should be more.</summary>
    Warn = 1,

    /// <summary>The monitors raise it with what the pool holds.</summary>
    On = 2,
}

/// <summary>How OSDs keep a pool's data on their disks. The numbers stand in maps and on disks.</summary>
public enum PoolCompression : byte
{
    /// <summary>As it is.</summary>
    None = 0,

    /// <summary>LZ4: fast, saves less.</summary>
    Lz4 = 1,

    /// <summary>Zstandard: slower, saves more.</summary>
    Zstd = 2,
}

/// <summary>A pool. Immutable; changes make a copy with <c>with</c>.</summary>
public sealed record PoolInfo
{
    // 3 lacks autoscaling, 4 compression, 5 its ratio and level, 6 purged snapshots, 7 the volumes' barriers,
    // 8 the layout, 9 tiers. Only a pool in the trash has 11.
    private const byte FormatVersion = 11;
    private const byte WithoutTrash = 10;
    private const byte WithoutTiers = 9;
    private const byte WithoutLayout = 8;
    private const byte WithoutVolumeBarriers = 7;
    private const byte Needs = 7; // its readers do right when they skip what came since

    /// <summary>What <see cref="CompressionRequiredRatio"/> is in a new pool.</summary>
    public const double DefaultCompressionRatio = 0.875;

    /// <summary>What <see cref="CompressionLevel"/> is in a new pool.</summary>
    public const int DefaultCompressionLevel = 1;

    /// <summary>The highest <see cref="CompressionLevel"/>; those above take memory without end and gain nothing in
    /// pieces of 64 KiB.</summary>
    public const int MostCompressionLevel = 19;

    /// <summary>Allocations of snapshot ids that <see cref="SnapshotAllocations"/> remembers.</summary>
    public const int MostAllocations = 32;

    /// <summary>The <see cref="Application"/> of the pool that holds the records of mirrors.</summary>
    public const string MirrorApplication = "mirror";

    /// <summary>Number, 1 and up, never used again.</summary>
    public required long Id { get; init; }

    /// <summary>Name, unique among the pools that are not in the trash.</summary>
    public required string Name { get; init; }

    /// <summary>Kind of redundancy.</summary>
    public PoolKind Kind => Layout is null ? PoolKind.Replicated : PoolKind.Erasure;

    /// <summary>How objects are cut into shards; null where members keep whole copies. It never changes while
    /// the pool has PGs, and <see cref="Size"/> is its number of shards.</summary>
    public StripeLayout? Layout { get; init; }

    /// <summary>The pool's tiers, or those of its owner; null if it never had any.</summary>
    public PoolTiering? Tiering { get; init; }

    /// <summary>For a hidden pool that stores a tier: the id of its owner. Else 0.</summary>
    public long TierOf { get; init; }

    /// <summary>Null unless the pool, or its owner, is in the trash.</summary>
    public TrashMark? Trash { get; init; }

    /// <summary>The id by which users know the pool: its own, or its owner's.</summary>
    public long OwnerId => TierOf == 0 ? Id : TierOf;

    /// <summary>The id of the pool that has the names of all objects: this one, unless its tiers say
    /// otherwise.</summary>
    public long DirectoryId => Tiering?.Directory ?? Id;

    /// <summary>Members below which the PGs do not even serve reads: k of an erasure code, else
    /// <see cref="MinSize"/>.</summary>
    public int MinSizeToRead => Layout?.DataShards ?? MinSize;

    /// <summary>As operators write it: the number of copies, or a code such as <c>4+2</c>.</summary>
    public string Redundancy => Layout?.ToString() ?? Size.ToString(System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>What texts for operators call the members' data: <c>copies</c> or <c>shards</c>.</summary>
    public string PartsName => Layout is null ? "copies" : "shards";

    /// <summary>How many members of a PG may be lost without losing data.</summary>
    public int SurvivedLosses => Layout?.ParityShards ?? (Size - 1);

    /// <summary>Members that each PG should have: copies, or shards.</summary>
    public int Size { get; init; } = 3;

    /// <summary>Members below which writes wait.</summary>
    public int MinSize { get; init; } = 2;

    /// <summary>Number of placement groups, 1 and up (pg_num). Only ever grows; PGs split then. It is 0 in a pool whose
    /// own PGs were drained into a tier: see <see cref="ClusterMap.TiersOf"/>.</summary>
    public int PgCount { get; init; } = 32;

    /// <summary>How many of the PGs CRUSH places by their own seed (pgp_num), at most <see cref="PgCount"/>. The others
    /// lie where the PG lies that they came out of, so that a split moves no data; 0 stands for all.</summary>
    public int PlacedPgCount { get; init; }

    /// <summary>What <see cref="PlacedPgCount"/> comes to: pgp_num, from 1 to pg_num.</summary>
    public int EffectivePlacedPgCount => PlacedPgCount == 0 ? PgCount : PlacedPgCount;

    /// <summary>Who minds <see cref="PgCount"/>.</summary>
    public PgAutoscale Autoscale { get; init; }

    /// <summary>Share of the space that the pool is expected to fill, relative to other pools' (target_size_ratio); 0
    /// for what it fills now.</summary>
    public double TargetRatio { get; init; }

    /// <summary>How large writes are stored from now on; each OSD does so for itself.</summary>
    public PoolCompression Compression { get; init; }

    /// <summary>The most that a compressed piece may take of what it takes plain, above 0 to 1; else it stays
    /// plain.</summary>
    public double CompressionRequiredRatio { get; init; } = DefaultCompressionRatio;

    /// <summary>Zstandard's level, 1 (fastest) to <see cref="MostCompressionLevel"/>; LZ4 has none.</summary>
    public int CompressionLevel { get; init; } = DefaultCompressionLevel;

    /// <summary>CRUSH rule.</summary>
    public int RuleId { get; init; }

    /// <summary>Bytes the pool may hold, 0 for no limit.</summary>
    public long QuotaBytes { get; init; }

    /// <summary>Objects the pool may hold, 0 for no limit.</summary>
    public long QuotaObjects { get; init; }

    /// <summary>The monitors found it at a quota: writes that need room fail, removals go on.</summary>
    public bool IsFull { get; init; }

    /// <summary>What it is for: <c>block</c>, <c>s3</c> or free text.</summary>
    public string Application { get; init; } = "";

    /// <summary>Epoch in which it was made.</summary>
    public Epoch Created { get; init; }

    /// <summary>The newest snapshot id given out for volumes in this pool.</summary>
    public ulong SnapshotSequence { get; init; }

    /// <summary>Counts the times that some volume's set of snapshots changed. A write with snapshots names the count up
    /// to which its sender knows its own volume's set; OSDs refuse one that is behind
    /// <see cref="BarrierOf(string)"/>.</summary>
    public ulong SnapshotBarrier { get; init; }

    /// <summary>For which volumes <see cref="SnapshotBarrier"/> was moved lately.</summary>
    public VolumeBarriers VolumeBarriers { get; init; } = VolumeBarriers.None;

    /// <summary>Snapshot ids that are removed and whose clones OSDs are to trim; an id leaves the set when every PG has
    /// done so.</summary>
    public SnapshotIntervals RemovedSnapshots { get; init; } = SnapshotIntervals.Empty;

    /// <summary>Snapshot ids that were removed and of which no PG holds anything any more: as many runs as there are
    /// snapshots, and one more, at most.</summary>
    public SnapshotIntervals PurgedSnapshots { get; init; } = SnapshotIntervals.Empty;

    /// <summary>The newest requests for snapshot ids with what they were given, oldest first: the same request again
    /// gets the same id.</summary>
    public IReadOnlyList<SnapshotAllocation> SnapshotAllocations { get; init; } = [];

    /// <summary>Mask of the smallest power of two that holds <see cref="PgCount"/>, less one.</summary>
    public uint PgMask => CrushHash.StableModMask((uint)PgCount);

    /// <summary>What CRUSH is asked with for a PG.</summary>
    /// <param name="seed">The PG's seed, below <see cref="PgCount"/>.</param>
    /// <returns>The input (Ceph's pps): PGs that have it in common lie together.</returns>
    public uint PlacementInput(uint seed)
    {
        uint placed = (uint)EffectivePlacedPgCount;
        return CrushHash.Hash2(CrushHash.StableMod(seed, placed, CrushHash.StableModMask(placed)), (uint)Id);
    }

    /// <summary>The barrier that operations on a volume must name at least: the newest one that may have been moved for
    /// it. At most <see cref="SnapshotBarrier"/>.</summary>
    /// <param name="volume">Its id (<see cref="VolumeObjects"/>).</param>
    public ulong BarrierOf(ulong volume) =>
        VolumeBarriers.Newest == SnapshotBarrier ? VolumeBarriers.Of(volume) : SnapshotBarrier;

    /// <summary>The barrier that operations on an object must name at least: its volume's, or the pool's if it belongs
    /// to no volume.</summary>
    /// <param name="objectName">The object.</param>
    public ulong BarrierOf(string objectName) =>
        VolumeObjects.TryParse(objectName, out ulong volume) ? BarrierOf(volume) : SnapshotBarrier;

    /// <summary>The pool with its snapshot barrier moved on by one.</summary>
    /// <param name="volumes">The volumes whose openers have to read their headers again; none stands for all.</param>
    /// <param name="mostVolumes">How many volumes <see cref="VolumeBarriers"/> keeps, 1 and up.</param>
    public PoolInfo MoveBarrier(IReadOnlyCollection<ulong> volumes, int mostVolumes = VolumeBarriers.MostVolumes) =>
        this with
        {
            SnapshotBarrier = SnapshotBarrier + 1,
            VolumeBarriers =
                volumes.Count == 0 ? VolumeBarriers : VolumeBarriers.Add(SnapshotBarrier + 1, volumes, mostVolumes),
        };

    /// <summary>The version that clients see for one of this pool's logs. Tiers count apart from each other, so the
    /// number's upper 16 bits name the tier: else a guard could take another write in another tier for the one that it
    /// has seen.</summary>
    public PgVersion VisibleVersion(PgVersion version) =>
        TierOf == 0 || version == PgVersion.Zero
            ? version
            : new PgVersion(version.Epoch, version.Number | ((ulong)((Id % short.MaxValue) + 1) << 48));

    /// <summary>Whether a number can be a <see cref="CompressionRequiredRatio"/>.</summary>
    /// <param name="ratio">The number.</param>
    public static bool IsCompressionRatio(double ratio) => ratio is > 0 and <= 1;

    /// <summary>Whether a number can be a <see cref="CompressionLevel"/>.</summary>
    /// <param name="level">The number.</param>
    public static bool IsCompressionLevel(int level) => level is >= 1 and <= MostCompressionLevel;

    internal void Encode(WireWriter writer, byte form)
    {
        byte version =
            Trash is not null && form >= FormatLevel.PoolTrash ? FormatVersion
            : form >= FormatLevel.VolumeBarriers ? WithoutTrash
            : WithoutVolumeBarriers;
        int start = MapCodec.BeginRecord(writer, form, version, Needs);
        writer.WriteInt64(Id);

        // Clients of older releases skip the mark. They must not find a removed pool by its name or its application.
        writer.WriteString(Trash is null ? Name : TrashMark.AliasOf(Id));

        // Clients of older releases refuse a whole map that has another kind. They pass over the layout, and need not
        // know it: members are placed as copies are, and the primary does all the coding.
        writer.WriteByte((byte)PoolKind.Replicated);
        writer.WriteInt32(Size);
        writer.WriteInt32(MinSize);
        writer.WriteInt32(Math.Max(1, PgCount)); // as above; OSDs refuse what those clients then send
        writer.WriteInt32(PlacedPgCount);
        writer.WriteInt32(RuleId);
        writer.WriteInt64(QuotaBytes);
        writer.WriteInt64(QuotaObjects);
        writer.WriteBoolean(IsFull);
        writer.WriteString(Trash is null ? Application : "");
        writer.WriteUInt32(Created.Value);
        writer.WriteUInt64(SnapshotSequence);
        writer.WriteUInt64(SnapshotBarrier);
        RemovedSnapshots.Encode(writer);
        writer.WriteInt32(SnapshotAllocations.Count);
        foreach (SnapshotAllocation allocation in SnapshotAllocations)
        {
            writer.WriteUInt64(allocation.Request);
            writer.WriteUInt64(allocation.Snapshot);
        }

        writer.WriteByte((byte)Autoscale);
        writer.WriteInt64(BitConverter.DoubleToInt64Bits(TargetRatio));
        writer.WriteByte((byte)Compression);
        writer.WriteInt64(BitConverter.DoubleToInt64Bits(CompressionRequiredRatio));
        writer.WriteByte((byte)CompressionLevel);
        PurgedSnapshots.Encode(writer);
        if (version > WithoutVolumeBarriers)
        {
            VolumeBarriers.Encode(writer);
            writer.WriteByte((byte)(Layout?.DataShards ?? 0));
            writer.WriteInt32(Layout?.UnitBytes ?? 0);
            writer.WriteInt64(TierOf);
            writer.WriteBoolean(PgCount == 0);
            writer.WriteBoolean(Tiering is not null);
            Tiering?.Encode(writer);
        }

        if (version > WithoutTrash)
        {
            writer.WriteString(Name);
            writer.WriteString(Application);
            Trash!.Encode(writer);
        }

        MapCodec.EndRecord(writer, start);
    }

    internal static PoolInfo Decode(ref WireReader reader, byte form) =>
        MapCodec.ReadRecord(ref reader, form, FormatVersion, "pool", ReadFields);

    private static StripeLayout? ReadLayout(ref WireReader reader, PoolInfo pool)
    {
        (int dataShards, int unit) = (reader.ReadByte(), reader.ReadInt32());
        StripeLayout? layout = dataShards == 0 ? null : new StripeLayout(dataShards, pool.Size - dataShards, unit);
        return layout is null || (layout.IsValid && pool.MinSize >= dataShards)
            ? layout
            : throw new MalformedDataException(
                $"pool {pool.Id} has the code {layout}, units of {unit} bytes, min_size {pool.MinSize}"
            );
    }

    private static PoolInfo ReadTiers(ref WireReader reader, PoolInfo pool)
    {
        (long owner, bool isDrained) = (reader.ReadInt64(), reader.ReadBoolean());
        PoolTiering? tiering = reader.ReadBoolean() ? PoolTiering.Decode(ref reader) : null;
        if (isDrained && (owner != 0 || tiering is null || tiering.IndexOf(pool.Id) >= 0))
        {
            throw new MalformedDataException($"pool {pool.Id} has no PGs, and no other tier in their place");
        }

        pool = pool with { TierOf = owner, Tiering = tiering };
        return isDrained ? pool with { PgCount = 0, PlacedPgCount = 0 } : pool;
    }

    private static PoolInfo ReadFields(ref WireReader reader, byte version)
    {
        (long id, string name, var kind) = (reader.ReadInt64(), reader.ReadString(), (PoolKind)reader.ReadByte());
        var pool = new PoolInfo
        {
            Id = id,
            Name = name,
            Size = reader.ReadInt32(),
            MinSize = reader.ReadInt32(),
            PgCount = reader.ReadInt32(),
            PlacedPgCount = reader.ReadInt32(),
            RuleId = reader.ReadInt32(),
            QuotaBytes = reader.ReadInt64(),
            QuotaObjects = reader.ReadInt64(),
            IsFull = reader.ReadBoolean(),
            Application = reader.ReadString(),
            Created = new Epoch(reader.ReadUInt32()),
            SnapshotSequence = reader.ReadUInt64(),
            SnapshotBarrier = reader.ReadUInt64(),
            RemovedSnapshots = SnapshotIntervals.Decode(ref reader),
        };
        var allocations = new SnapshotAllocation[reader.ReadCount(16)];
        for (int i = 0; i < allocations.Length; i++)
        {
            allocations[i] = new SnapshotAllocation(reader.ReadUInt64(), reader.ReadUInt64());
        }

        if (version >= 4)
        {
            pool = pool with
            {
                Autoscale = (PgAutoscale)reader.ReadByte(),
                TargetRatio = BitConverter.Int64BitsToDouble(reader.ReadInt64()),
            };
            if (pool.Autoscale > PgAutoscale.On || !double.IsFinite(pool.TargetRatio) || pool.TargetRatio < 0)
            {
                throw new MalformedDataException(
                    $"pool {pool.Id} has pg_autoscale_mode {pool.Autoscale}, target_size_ratio {pool.TargetRatio}"
                );
            }
        }

        if (version >= 5)
        {
            pool = pool with { Compression = (PoolCompression)reader.ReadByte() };
            if (pool.Compression > PoolCompression.Zstd)
            {
                throw new MalformedDataException($"pool {pool.Id} has compression {(byte)pool.Compression}");
            }
        }

        if (version >= 6)
        {
            pool = pool with
            {
                CompressionRequiredRatio = BitConverter.Int64BitsToDouble(reader.ReadInt64()),
                CompressionLevel = reader.ReadByte(),
            };
            if (!IsCompressionRatio(pool.CompressionRequiredRatio) || !IsCompressionLevel(pool.CompressionLevel))
            {
                throw new MalformedDataException(
                    $"pool {pool.Id} has compression_required_ratio {pool.CompressionRequiredRatio}, "
                        + $"compression_level {pool.CompressionLevel}"
                );
            }
        }

        if (version >= 7)
        {
            pool = pool with { PurgedSnapshots = SnapshotIntervals.Decode(ref reader) };
        }

        if (version > WithoutVolumeBarriers)
        {
            pool = pool with { VolumeBarriers = VolumeBarriers.Decode(ref reader) };
        }

        if (version > WithoutLayout)
        {
            pool = pool with { Layout = ReadLayout(ref reader, pool) };
        }

        if (kind != PoolKind.Replicated)
        {
            throw new MalformedDataException(
                $"pool {pool.Id} is of kind {(byte)kind}, which this program does not know"
            );
        }

        if (
            pool.PgCount is < 1 or > 1 << 24
            || pool.PlacedPgCount < 0
            || pool.PlacedPgCount > pool.PgCount
            || pool.Size is < 1 or > 64
            || pool.MinSize < 1
        )
        {
            throw new MalformedDataException(
                $"pool {pool.Id} has pg_num {pool.PgCount}, pgp_num {pool.PlacedPgCount}, size {pool.Size}, min_size "
                    + $"{pool.MinSize}"
            );
        }

        if (version > WithoutTiers)
        {
            pool = ReadTiers(ref reader, pool);
        }

        if (version > WithoutTrash)
        {
            pool = pool with
            {
                Name = reader.ReadString(),
                Application = reader.ReadString(),
                Trash = TrashMark.Decode(ref reader),
            };
        }

        return allocations.Length == 0 ? pool : pool with { SnapshotAllocations = allocations };
    }
}

/// <summary>A snapshot id that was given out.</summary>
/// <param name="Request">The request's number, drawn at random by its sender.</param>
/// <param name="Snapshot">The id.</param>
public readonly record struct SnapshotAllocation(ulong Request, ulong Snapshot);
