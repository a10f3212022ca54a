using Storage.Cluster;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// What is known in memory about one name in a collection, whether an object is there or not. Stays cached while
/// anything about it has not reached the metadata database.
/// </summary>
internal sealed class Onode(DiskCollection collection, ObjectId id) : ILinked<Onode>
{
    private const int MostChunksKept = 64;
    private AttributeTable _attributes;
    private OnodeName _name = new(id);
    private Onode? _nextOfHash;

    public DiskCollection Collection { get; private set; } = collection;

    public ref readonly OnodeName Name => ref _name;

    /// <inheritdoc cref="OnodeName.ToId"/>
    public ObjectId Id => _name.ToId();

    /// <summary>Its neighbour in the <see cref="OnodeTable"/>.</summary>
    public ref Onode? NextOfHash => ref _nextOfHash;

    public bool Exists { get; set; }

    /// <summary>The object's number: its chunks are stored under it, so a move changes one key only.</summary>
    public ulong Number { get; set; }

    /// <summary>The omap's number; clearing the omap takes a new one.</summary>
    public ulong OmapNumber { get; set; }

    public long Size { get; set; }

    public ref AttributeTable Attributes => ref _attributes;

    public Chunk?[] Chunks { get; set; } = [];

    /// <summary>Chunks below this index may be in the database under <see cref="Number"/>.</summary>
    public int PersistedChunks { get; set; }

    public OmapOverlay? Omap { get; set; }

    /// <summary>The database may hold entries of <see cref="OmapNumber"/>.</summary>
    public bool OmapPersisted { get; set; }

    /// <summary>The checkpoint that is to write it down; 0 if it holds nothing new.</summary>
    public long DirtyGeneration { get; set; }

    /// <summary>Checkpoints under way that hold a change of it.</summary>
    public int Flushing { get; set; }

    public int OverlayBlocks { get; set; }

    /// <summary>The checkpoint that takes along its last coming or going.</summary>
    public long UnsettledGeneration { get; set; }

    /// <summary>Looked up again since it came into the cache, or since it came by for eviction.</summary>
    public bool WasUsed { get; set; }

    /// <summary>The bytes that the cache had loaded before it; never the same for two uses of an entry.</summary>
    public long LoadedAt { get; set; }

    /// <summary>It came into a full cache, which has not decided yet whether to keep it.</summary>
    public bool IsOnTrial { get; set; }

    /// <summary>Bytes of its record when it was read from the database; they count against the cache.</summary>
    public int RecordBytes { get; set; }

    // Order in which the cache's entries come by for eviction.
    public Onode? Previous { get; set; }

    public Onode? Next { get; set; }

    public bool IsEvictable =>
        DirtyGeneration == 0 && Flushing == 0 && OverlayBlocks == 0 && (Omap is null || Omap.IsEmpty);

    /// <summary>Empties an evicted entry. It keeps only small buffers, since no budget counts it any more.</summary>
    public void Retire()
    {
        Invariant.Holds(IsEvictable && UnsettledGeneration == 0 && !IsOnTrial && !WasUsed);
        _attributes.Clear();
        Chunks = Chunks.Length <= MostChunksKept ? Chunks : [];
        Array.Clear(Chunks);
        (Exists, Number, Size, PersistedChunks) = (false, 0, 0, 0);
        (Omap, OmapNumber, OmapPersisted) = (null, 0, false);
    }

    /// <summary>Gives a retired entry another name, without an object.</summary>
    public Onode Reuse(DiskCollection newCollection, ObjectId newId)
    {
        Collection = newCollection;
        _name.Copy(newId);
        return this;
    }

    /// <summary>Hands one of its attributes' values to a caller, who may keep it beyond the entry's eviction. An entry
    /// on trial is likely to be reused soon, and gives a copy.</summary>
    public byte[] Lend(byte[] value)
    {
        _attributes.IsLent |= !IsOnTrial;
        return IsOnTrial ? [.. value] : value;
    }
}
