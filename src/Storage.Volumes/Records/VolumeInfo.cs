using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Storage.Invariants;
using Storage.Luks;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Block;

/// <summary>
/// What is known of a volume. Its header object <c>volume_header.ID</c> keeps it in the attribute <c>volume</c>:
/// version u8, state u8, object order u8, features u64, size i64, created i64 (milliseconds since 1970 UTC). The
/// attribute <c>snapshots</c> holds its <see cref="VolumeSnapshots"/>, <c>openers</c> its <see cref="VolumeOpeners"/>,
/// <c>limits</c> its <see cref="VolumeLimits"/>, <c>encryption</c> where the data of an encrypted one begins (i64),
/// <c>share</c> the <see cref="ShareGeneration"/> of a share (u64),
/// <c>rollback</c> the operation that has it (<see cref="VolumeState"/>), <c>parent</c> what a clone was made of
/// (<see cref="VolumeParent"/>); <c>lock</c> belongs to the exclusive lock's owner. The omap names the clones that were
/// made of its snapshots (<see cref="VolumeClone"/>).
/// </summary>
/// <param name="Name">Its name.</param>
/// <param name="Id">Names its objects; 16 hexadecimal digits.</param>
/// <param name="PoolId">Its pool.</param>
/// <param name="Size">Bytes.</param>
/// <param name="ObjectOrder">Its data objects have two to this power bytes.</param>
/// <param name="CreatedUnixMilliseconds">When it was made.</param>
/// <param name="IsRemoving">Its removal has begun: its data is no longer whole.</param>
public sealed record VolumeInfo(
    VolumeName Name,
    string Id,
    long PoolId,
    long Size,
    int ObjectOrder,
    long CreatedUnixMilliseconds,
    bool IsRemoving
)
{
    internal const string HeaderAttribute = "volume";
    internal const string CacheAttribute = "cache";
    internal const string GuaranteeAttribute = "guarantee";
    internal const string GrowthAttribute = "growing_to";
    internal const string MovedFromAttribute = "moved_from";

    /// <summary>Its snapshots.</summary>
    public VolumeSnapshots Snapshots { get; init; } = VolumeSnapshots.None;

    /// <summary>The gateways that have it open.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeOpeners Openers { get; init; } = VolumeOpeners.None;

    /// <summary>The nodes that it is attached to, and those that it was detached from by force.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeAttachments Attachments { get; init; } = VolumeAttachments.None;

    /// <summary>Whether it, or one of its snapshots, is exported by iSCSI or NVMe.</summary>
    [Experimental(NoPromise.Id)]
    public TargetMarks Targets { get; init; } = TargetMarks.None;

    /// <summary>Where its data begins if it holds a LUKS2 container, whose header stands before it; 0 if it is not
    /// encrypted.</summary>
    [Experimental(NoPromise.Id)]
    public long DataOffset { get; init; }

    /// <summary>Bytes that clients can use.</summary>
    [Experimental(NoPromise.Id)]
    public long UsableSize => Size - DataOffset;

    /// <summary>The <see cref="Size"/> with which clients can use at least so many bytes.</summary>
    [Experimental(NoPromise.Id)]
    public long SizeFor(long usable) => DataOffset == 0 ? usable : DataOffset + WholeSectors(usable);

    /// <summary>Rounds up to the sectors of an encrypted volume.</summary>
    internal static long WholeSectors(long bytes) => (bytes + LuksHeader.LargestSector - 1) & -LuksHeader.LargestSector;

    /// <summary>0 unless it is a share. It begins at 1, and rises whenever the content is replaced under the same
    /// <see cref="Uuid"/>, so that clients' file handles from before cannot reach other files.</summary>
    [Experimental(NoPromise.Id)]
    public ulong ShareGeneration { get; init; }

    /// <summary>It holds a file system that gateways serve by NFS, and is no disk.</summary>
    [Experimental(NoPromise.Id)]
    public bool IsShare => ShareGeneration != 0;

    /// <summary>The <see cref="ShareGeneration"/> after the content was replaced; 0 if it is no share.</summary>
    internal ulong NextShareGeneration => IsShare ? Math.Max(1, unchecked(ShareGeneration + 1)) : 0;

    /// <summary>How fast its clients may be.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeLimits Limits { get; init; } = VolumeLimits.None;

    /// <summary>Operations a second that it is promised (<see cref="GuaranteeAttribute"/>); 0 for none.</summary>
    [Experimental(NoPromise.Id)]
    public long GuaranteedOperations { get; init; }

    /// <summary>Bytes that a gateway may acknowledge before they are durable (<see cref="CacheAttribute"/>); 0 for no
    /// cache.</summary>
    [Experimental(NoPromise.Id)]
    public long CacheBytes { get; init; }

    /// <summary>The session that has set an <see cref="UnflushedMark"/>; 0 if none has.</summary>
    [Experimental(NoPromise.Id)]
    public ulong UnflushedBy { get; init; }

    /// <summary>Its <see cref="ReservationRecord"/>. Only targets decode it, so damage stops nothing else.</summary>
    internal ReadOnlyMemory<byte> PackedReservations { get; init; }

    /// <summary>The lock owner that its <see cref="AnnouncedPath"/> names; 0 for none.</summary>
    internal ulong PathOwner { get; init; }

    /// <summary>The attribute of <see cref="BusyHosts"/>; null if it has none.</summary>
    internal byte[]? PackedBusyHosts { get; init; }

    /// <summary>The attribute of <see cref="GuestMarks"/>; null if it has none.</summary>
    internal byte[]? PackedGuestMarks { get; init; }

    /// <summary>The attribute of <see cref="SilentOpeners"/>; null if it has none.</summary>
    internal byte[]? PackedPassedOver { get; init; }

    /// <summary>The header's <see cref="Cluster.SecondPlace.VouchedAttribute"/>; 0 if it has no second place.</summary>
    internal ulong Voucher { get; init; }

    /// <summary>The attribute of <see cref="Volumes.SavedKeys"/>; null if it has none.</summary>
    internal byte[]? SavedKeys { get; init; }

    /// <summary>See <see cref="RollbackNotes.Attribute"/>; empty for none.</summary>
    internal string RollbackNote { get; init; } = "";

    /// <summary>The size to which a shrink has begun to cut it (<see cref="ShrinkMark.Attribute"/>); null if
    /// none has.</summary>
    internal long? ShrinkingTo { get; init; }

    /// <summary>The last sign of life of a flattening (<see cref="FlatteningMark"/>); 0 if none has begun.</summary>
    internal ulong FlatteningBeat { get; init; }

    /// <summary>How fast clients of its namespace's volumes together may be; known of open volumes.</summary>
    internal VolumeLimits GroupLimits { get; init; } = VolumeLimits.None;

    /// <summary>The operation that has it to itself, or had when that was interrupted.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeState State { get; init; } = VolumeState.Idle;

    /// <summary>No operation has it (<see cref="State"/>). It may still be <see cref="IsRemoving"/>.</summary>
    [Experimental(NoPromise.Id)]
    public bool IsIdle => State == VolumeState.Idle;

    /// <summary>It is being filled with data (<see cref="State"/>).</summary>
    [Experimental(NoPromise.Id)]
    public bool IsImporting => State is VolumeState.Importing;

    /// <summary>The copy or creation that is filling it (<see cref="State"/>); null otherwise.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeMaker? Maker => (State as VolumeState.Importing)?.Maker;

    /// <summary>The size for which it has reserved room in its namespace (<see cref="GrowthAttribute"/>); 0 unless it
    /// is about to grow.</summary>
    [Experimental(NoPromise.Id)]
    public long GrowingTo { get; init; }

    /// <summary>What is left of it in the pool that it was moved from, which may be gone by now
    /// (<see cref="MovedFromAttribute"/>); null if it was never moved.</summary>
    internal VolumePlace? MovedFrom { get; init; }

    /// <summary>Where it was before it was moved, oldest first (<see cref="Volumes.FormerPlaces"/>).</summary>
    internal IReadOnlyList<VolumePlace> FormerPlaces { get; init; } = [];

    /// <summary>Its lasting identifier. It stays when the volume is renamed, put into the trash and restored, or moved
    /// to another pool. A clone and a copy each have their own. So has a restored backup, unless it takes the place of
    /// its removed original. A disk's mirror passes it on. At a snapshot it is still the volume's.</summary>
    public Guid Uuid => GivenUuid ?? VolumeUuid.Of(FirstPlace, CreatedUnixMilliseconds);

    /// <summary>Where it was created.</summary>
    internal VolumePlace FirstPlace => FormerPlaces is [var first, ..] ? first : Place;

    /// <summary>The UUID that it has from a <see cref="UuidSuccession"/>; null if it has its first one.</summary>
    internal Guid? GivenUuid { get; init; }

    /// <summary>The UUID that it has given up while it was in the trash; null for none.</summary>
    internal Guid? CededUuid { get; init; }

    /// <summary>See <see cref="VolumeSerials"/>; null if none was set.</summary>
    internal string? ChosenSerial { get; init; }

    /// <summary>Its pool and id.</summary>
    [Experimental(NoPromise.Id)]
    public VolumePlace Place => new(PoolId, Id);

    /// <summary>Where it was moved (<see cref="State"/>); null if it is here.</summary>
    [Experimental(NoPromise.Id)]
    public VolumePlace? MovedTo => (State as VolumeState.Moved)?.To;

    /// <summary>The snapshot that this is about, whose size <see cref="Size"/> then is; null for the volume
    /// itself.</summary>
    public VolumeSnapshot? Snapshot { get; init; }

    /// <summary>What a clone was made of; null for a volume that has all of its data itself.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeParent? Parent { get; init; }

    /// <summary>What a move has left in the volume's former pool; null once all of it is copied.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeParent? LeftInFormerPool => Parent is { IsOwnCopy: true } left && left.PoolId != PoolId ? left : null;

    /// <summary>What it was a clone of until it was flattened, and which has yet to be told.</summary>
    internal VolumeParent? FormerParent { get; init; }

    /// <summary>The mirror that it belongs to.</summary>
    [Experimental(NoPromise.Id)]
    public MirrorMark Mirror { get; init; }

    /// <summary>Clones were made of its snapshots, and may still be there.</summary>
    internal bool HasClones { get; init; }

    /// <summary>Whether it has an <see cref="ObjectMap"/>; too large a volume has none.</summary>
    internal ObjectMapState Map
    {
        get => ObjectCount <= ObjectMap.MostObjects ? field : ObjectMapState.None;
        init;
    }

    private const byte FormatVersion = 1;

    // Features that a build has to know, or it would show or remove the wrong data.
    private const ulong ParentFeature = 1;
    private const ulong ClonesFeature = 2;
    private const ulong MapFeature = 4;
    private const ulong EncryptionFeature = 8;
    private const ulong WholeMapFeature = 16;
    private const ulong MirrorFeature = 32;
    private const ulong CopyFeature = 64;
    private const ulong AttachmentsFeature = 256;
    private const ulong TargetsFeature = 512;
    private const ulong ShareFeature = 1024;
    private const ulong KnownFeatures =
        AttachmentsFeature
        | ShareFeature
        | TargetsFeature
        | ParentFeature
        | ClonesFeature
        | MapFeature
        | EncryptionFeature
        | WholeMapFeature
        | MirrorFeature
        | CopyFeature;

    /// <summary>Attribute with <see cref="DataOffset"/>.</summary>
    internal const string EncryptionAttribute = "encryption";

    /// <summary>Attribute with <see cref="ShareGeneration"/>.</summary>
    internal const string ShareAttribute = "share";

    /// <summary>Default <see cref="ObjectOrder"/>: 4 MiB.</summary>
    public const int DefaultObjectOrder = 22;

    /// <summary>The smallest <see cref="ObjectOrder"/>: 64 KiB.</summary>
    public const int SmallestObjectOrder = 16;

    /// <summary>The largest <see cref="ObjectOrder"/>: 8 MiB, which one read can return.</summary>
    public const int LargestObjectOrder = 23;

    /// <summary>The largest volume: 1 PiB.</summary>
    public const long LargestSize = 1L << 50;

    /// <summary>Bytes of a data object.</summary>
    public long ObjectSize => 1L << ObjectOrder;

    /// <summary>Data objects that the volume may have.</summary>
    public long ObjectCount => (Size + ObjectSize - 1) >> ObjectOrder;

    /// <summary>Name of the header object.</summary>
    public string HeaderObject => HeaderObjectOf(Id);

    internal static string HeaderObjectOf(string id) => Cluster.VolumeObjects.HeaderPrefix + id;

    /// <summary>Name of a data object.</summary>
    /// <param name="index">Its index, from 0.</param>
    /// <returns><c>volume_data.ID.INDEX</c> with 16 hexadecimal digits.</returns>
    public string DataObject(long index) =>
        string.Create(CultureInfo.InvariantCulture, $"{DataPrefix}{Id}.{index:x16}");

    /// <summary>How the names of all volumes' data objects begin; a volume's id follows, a dot, and the
    /// index.</summary>
    internal const string DataPrefix = Cluster.VolumeObjects.DataPrefix;

    internal static string DataPrefixOf(string id) => DataPrefix + id + ".";

    // Whoever has it open is not part of it.
    internal bool SaysTheSameAs(VolumeInfo other) =>
        EncodeHeader().AsSpan().SequenceEqual(other.EncodeHeader())
        && Snapshots.Encode().AsSpan().SequenceEqual(other.Snapshots.Encode())
        && State == other.State
        && Mirror == other.Mirror
        && ShareGeneration == other.ShareGeneration
        && Parent == other.Parent
        && FormerParent == other.FormerParent;

    internal byte[] EncodeHeader()
    {
        var writer = new WireWriter(32);
        writer.WriteByte(FormatVersion);
        writer.WriteByte(IsRemoving ? (byte)1 : (byte)0);
        writer.WriteByte((byte)ObjectOrder);
        writer.WriteUInt64(
            (Parent is null ? 0 : ParentFeature)
                | (Attachments.Any ? AttachmentsFeature : 0)
                | (Targets.Any ? TargetsFeature : 0)
                | (IsShare ? ShareFeature : 0)
                | (HasClones ? ClonesFeature : 0)
                | (Mirror.IsSome ? MirrorFeature : 0)
                | (Mirror.IsCopy ? CopyFeature : 0)
                | (DataOffset == 0 ? 0 : EncryptionFeature)
                | (Map == ObjectMapState.None ? 0 : MapFeature)
                | (Map == ObjectMapState.Whole ? WholeMapFeature : 0)
        );
        writer.WriteInt64(Size);
        writer.WriteInt64(CreatedUnixMilliseconds);
        return writer.ToArray();
    }

    internal byte[] EncodeEncryption()
    {
        var writer = new WireWriter(sizeof(long));
        writer.WriteInt64(DataOffset);
        return writer.ToArray();
    }

    internal static VolumeInfo DecodeHeader(
        VolumeName name,
        string id,
        long pool,
        ReadOnlySpan<byte> header,
        byte[]? encryption = null,
        VolumeParent? parent = null,
        byte[]? share = null
    )
    {
        var reader = new WireReader(header);
        reader.ReadVersion(FormatVersion, $"header of volume {name}");
        byte state = reader.ReadByte();
        int order = reader.ReadByte();
        ulong features = reader.ReadUInt64();
        long size = reader.ReadInt64();
        long created = reader.ReadInt64();
        reader.ExpectEnd();
        if ((features & ~KnownFeatures) is not 0 and ulong unknown)
        {
            throw new MalformedDataException(
                $"volume {name} uses features 0x{unknown:x} that this build does not know"
            );
        }

        bool hasParent = (features & ParentFeature) != 0;
        if (hasParent != parent is not null)
        {
            throw new MalformedDataException($"header of volume {name} has features 0x{features:x} and {parent}");
        }

        bool isShare = (features & ShareFeature) != 0;
        ulong generation = isShare && share is { Length: sizeof(ulong) } ? HeaderNumber.Decode(share) : 0;
        if (isShare && generation == 0)
        {
            throw new MalformedDataException($"header of volume {name} says that it is a share, but has no generation");
        }

        long dataOffset = (features & EncryptionFeature) == 0 ? 0 : new WireReader(encryption).ReadInt64();
        if (
            dataOffset < 0
            || dataOffset > size
            || state > 1
            || order is < SmallestObjectOrder or > LargestObjectOrder
            || size is < 0 or > LargestSize
            || !UnixTime.IsValid(created)
        )
        {
            throw new MalformedDataException(
                $"header of volume {name} has state {state}, object order {order}, size {size}"
            );
        }

        return new VolumeInfo(name, id, pool, size, order, created, state == 1)
        {
            DataOffset = dataOffset,
            ShareGeneration = generation,
            Parent = parent,
            HasClones = (features & ClonesFeature) != 0,
            Map =
                (features & MapFeature) == 0 ? ObjectMapState.None
                : (features & WholeMapFeature) == 0 ? ObjectMapState.Growing
                : ObjectMapState.Whole,
        };
    }
}
