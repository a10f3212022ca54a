using Storage.Cluster;
using Storage.Reactor;

namespace Storage.ObjectStore;

/// <summary>
/// One disk. All members are called on the store's event loop and complete on it. Metadata calls answer at once
/// (from memory, or with a short read of the metadata database); data and commits complete later through callbacks.
/// </summary>
/// <remarks>
/// Order: transactions become visible to reads when submitted, all at once, in the order of submission; they become
/// durable in that order too, and <see cref="IStoreCompletion"/> is called after the sync. After a crash the store
/// holds a prefix of the submitted transactions that includes every one whose completion was called.
/// An I/O error on the write path is fatal: <see cref="Failed"/> is raised, no completion follows, and the daemon must
/// die.
/// </remarks>
public interface IObjectStore
{
    /// <summary>Raised once when the disk can no longer be trusted with writes.</summary>
    event Action<Exception>? Failed;

    /// <summary>Space: what is used, and how much the disk holds.</summary>
    StoreUsage Usage { get; }

    /// <summary>How many transactions have become durable since the store was made; 0 if it does not count. The number
    /// goes down only if the disk loses writes.</summary>
    ulong DurableTransactions => 0;

    /// <summary>What mounts have found wrong with the journal.</summary>
    JournalDamage JournalDamage => default;

    /// <summary>Brings metadata into memory beforehand, so that a call which needs it does not stop the loop.</summary>
    IMetadataFetcher Fetcher { get; }

    /// <summary>What the data of a collection takes: in whole blocks, without holes, and once where objects share it.
    /// Metadata is not in it.</summary>
    /// <param name="collection">The collection.</param>
    /// <returns>Zeroes if there is no such collection.</returns>
    SpaceUse GetUse(CollectionId collection);

    /// <summary>What a write to a range of an object would add: holes and blocks shared with clones take new space,
    /// other blocks are replaced.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <returns>The most that it can be; what is written over in compressed data counts whole on the disk.</returns>
    SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length);

    /// <summary>Lists the collections.</summary>
    /// <returns>In order of id.</returns>
    IReadOnlyList<CollectionId> ListCollections();

    /// <summary>Applies a transaction, atomically. The store takes its own references on the data buffers and is done
    /// with the transaction object itself when the call returns.</summary>
    /// <param name="transaction">What to do.</param>
    /// <param name="completion">Told when the transaction is durable, never within this call; may be null.</param>
    /// <param name="token">Handed to the completion.</param>
    /// <exception cref="StoreFullException">There is no room; nothing was applied. Removing always
    /// succeeds.</exception>
    /// <exception cref="ArgumentException">The transaction makes no sense, such as a write to a collection that does
    /// not exist; nothing was applied.</exception>
    void Submit(Transaction transaction, IStoreCompletion? completion, ulong token);

    /// <summary>Says whether an object exists and how long it is.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="size">Its length in bytes.</param>
    /// <returns>False if there is no such object.</returns>
    bool TryStat(CollectionId collection, ObjectId id, out long size);

    /// <summary>Reads a range of an object's data as it is at this call: no later transaction shows. Every 4 KiB
    /// block from the disk is checked against its checksum.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">First byte, any alignment.</param>
    /// <param name="length">Bytes; at most <see cref="BufferPool.LargestBuffer"/> less two pages.</param>
    /// <param name="completion">Told the outcome, possibly before this call returns.</param>
    /// <param name="token">Handed to the completion.</param>
    void Read(CollectionId collection, ObjectId id, long offset, int length, IReadCompletion completion, ulong token);

    /// <summary>
    /// Mends a block that cannot be read with bytes from elsewhere: those that come from the disk are replaced, those
    /// that were written since stay. They have to fit the checksum that the store keeps of what is on the disk, unless
    /// the caller knows of a part that it is right.
    /// </summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">The block's first byte; a multiple of <see cref="StoreLimits.BlockSize"/>.</param>
    /// <param name="content">The whole block; zeroes where it reaches beyond the end of the object that it comes
    /// from.</param>
    /// <param name="unknownFrom">Where in the object the bytes begin of which it is not known that they are what was
    /// there.</param>
    /// <param name="unknownTo">Where they end; not above <paramref name="unknownFrom"/> if all are known.</param>
    /// <param name="transaction">Gets the writes that put the bytes in place; the caller submits it.</param>
    /// <returns>False if they do not fit, or the store has no checksum of the block as it is read (compressed data):
    /// nothing was added.</returns>
    bool TryMend(
        CollectionId collection,
        ObjectId id,
        long offset,
        BufferSegment content,
        long unknownFrom,
        long unknownTo,
        Transaction transaction
    );

    /// <summary>Lists the ranges of an object that hold data; the rest are holes that read as zeroes.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">First byte of interest.</param>
    /// <param name="length">Bytes of interest.</param>
    /// <param name="extents">Filled with ranges in ascending order, merged where they touch.</param>
    void ListExtents(CollectionId collection, ObjectId id, long offset, long length, List<DataExtent> extents);

    /// <summary>Says how much of an object's data the store keeps, holes left out, in whole blocks.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="newer">For a clone: what the object was next. Null for a live object.</param>
    /// <param name="offset">First byte of interest, 0 and up. Every block that the range touches counts.</param>
    /// <param name="length">Bytes of interest.</param>
    /// <returns>Its size; nothing if it does not exist.</returns>
    StoredSize Measure(
        CollectionId collection,
        ObjectId id,
        ObjectId? newer,
        long offset = 0,
        long length = long.MaxValue
    );

    /// <summary>Whether an object of a collection was cloned while blocks of it were still in the journal, since the
    /// store was opened or in the replay of its journal. A clone gets its own copy of such a block. So after a replay
    /// <see cref="Measure"/> may find fewer blocks shared than it did before the crash.</summary>
    /// <param name="collection">The collection.</param>
    /// <returns>False if there is no such collection, and in a store whose clones always share.</returns>
    bool HasUnsharedClones(CollectionId collection) => false;

    /// <summary>Lists the ranges in which an object may differ from an older one that it shares blocks with.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="older">What it was: a clone, which need not exist.</param>
    /// <param name="changes">Filled with ranges in ascending order.</param>
    void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes)
    {
        var others = new List<DataExtent>();
        ListExtents(collection, older, 0, long.MaxValue, others);
        ListExtents(collection, id, 0, long.MaxValue, changes);
        changes.AddRange(others);
        changes.Sort((one, other) => one.Offset.CompareTo(other.Offset));
    }

    /// <summary>Says where consecutive blocks of an object lie. No data is read.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="firstBlock">The number of the first block, 0 and up.</param>
    /// <param name="places">Gets an entry for each block; those behind the object's end are holes.</param>
    void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places);

    /// <summary>Reads one attribute.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="name">The attribute's name.</param>
    /// <param name="value">Its value; not to be changed, and valid until a transaction changes the object.</param>
    /// <returns>False if the object or the attribute does not exist.</returns>
    bool TryGetAttribute(CollectionId collection, ObjectId id, string name, out ReadOnlyMemory<byte> value);

    /// <summary>Reads all attributes.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <returns>Name and value, ordered by name (ordinal); empty if the object does not exist. Values are valid until a
    /// transaction changes the object.</returns>
    IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes(CollectionId collection, ObjectId id);

    /// <summary>Reads one omap value.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="key">The key.</param>
    /// <param name="value">Its value; not to be changed.</param>
    /// <returns>False if the object or the key does not exist.</returns>
    bool TryGetOmap(CollectionId collection, ObjectId id, ReadOnlySpan<byte> key, out ReadOnlyMemory<byte> value);

    /// <summary>Lists omap entries in key order (bytewise).</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="from">The first key wanted, or empty for the first there is.</param>
    /// <param name="limit">The most entries to return; at least 1.</param>
    /// <param name="entries">Entries are added here.</param>
    /// <returns>True if there are more entries after the last one added.</returns>
    bool ListOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> from,
        int limit,
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries
    );

    /// <summary>Lists a collection's objects in <see cref="ObjectId"/> order.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="from">The first id wanted (inclusive), or null to start at the beginning.</param>
    /// <param name="limit">The most objects to return; at least 1.</param>
    /// <param name="objects">Ids are added here.</param>
    /// <returns>True if there are more objects after the last one added.</returns>
    bool ListObjects(CollectionId collection, ObjectId? from, int limit, List<ObjectId> objects);

    /// <summary>Says which records a collection's log holds.</summary>
    /// <param name="collection">The collection.</param>
    /// <returns>The indexes; the default if there is no such collection.</returns>
    LogRange GetLog(CollectionId collection);

    /// <summary>Reads all records of a collection's log.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="records">The records are added here, in order; not to be changed.</param>
    void ReadLog(CollectionId collection, List<ReadOnlyMemory<byte>> records);
}

/// <summary>The records of a log, half-open.</summary>
/// <param name="First">Index of the oldest one kept.</param>
/// <param name="Next">Index that the next one will have.</param>
public readonly record struct LogRange(long First, long Next);

/// <summary>A range of an object that holds data.</summary>
/// <param name="Offset">First byte.</param>
/// <param name="Length">Bytes.</param>
public readonly record struct DataExtent(long Offset, long Length);

/// <summary>What an object's data takes.</summary>
/// <param name="Bytes">All of it, as it was written.</param>
/// <param name="OwnBytes">What it does not share with the newer one: a clone shares what was not written to since. All,
/// where the store does not know.</param>
public readonly record struct StoredSize(long Bytes, long OwnBytes);

/// <summary>Space of one store.</summary>
/// <param name="TotalBytes">What the disk can hold.</param>
/// <param name="UsedBytes">What data takes, without what was freed and comes back with the next checkpoint. Metadata
/// lies elsewhere.</param>
public readonly record struct StoreUsage(long TotalBytes, long UsedBytes)
{
    /// <summary>Use from which the store itself refuses data.</summary>
    public long LimitBytes { get; init; }

    /// <summary>Room left for metadata, which shares it with others where it lies in a file system: without any,
    /// nothing can even be removed.</summary>
    public long MetadataRoomBytes { get; init; }

    /// <summary>What the metadata database takes.</summary>
    public long MetadataUsedBytes { get; init; }

    /// <summary>Size of the file system that the metadata database lies in; 0 where there is none.</summary>
    public long MetadataTotalBytes { get; init; }

    /// <summary>The most that comes back by itself, soon: a write that was refused for want of it may be tried
    /// again.</summary>
    public long ReturningBytes { get; init; }
}

/// <summary>What data takes.</summary>
/// <param name="DataBytes">As it was written.</param>
/// <param name="DiskBytes">On the disk: less where it is compressed.</param>
public readonly record struct SpaceUse(long DataBytes, long DiskBytes);

/// <summary>Told when transactions are durable.</summary>
public interface IStoreCompletion
{
    /// <summary>The transaction with this token is on stable storage, and so is every one before it.</summary>
    /// <param name="token">The token it was submitted with.</param>
    void OnCommitted(ulong token);
}

/// <summary>Told the outcome of reads.</summary>
public interface IReadCompletion
{
    /// <summary>Whether all caches of data are passed by: a scrub is about the disk.</summary>
    bool WantsDisk => false;

    /// <summary>Whether the read counts towards admitting its blocks to the read cache; false for background
    /// work.</summary>
    bool LeavesHeat => true;

    /// <summary>A read ended.</summary>
    /// <param name="token">The token it was started with.</param>
    /// <param name="status">How it went.</param>
    /// <param name="data">The bytes if <see cref="ReadStatus.Ok"/>; fewer than asked for only at the object's end,
    /// holes as zeroes. The receiver owns one reference on the buffer (none if the segment is empty).</param>
    void OnRead(ulong token, ReadStatus status, BufferSegment data);
}

/// <summary>Outcome of a read.</summary>
public enum ReadStatus
{
    /// <summary>The bytes are right.</summary>
    Ok,

    /// <summary>There is no such object.</summary>
    NotFound,

    /// <summary>A block's checksum did not match; nothing is returned.</summary>
    ChecksumMismatch,

    /// <summary>The disk reported an error.</summary>
    IoError,
}

/// <summary>The disk is full; the transaction was refused whole.</summary>
public sealed class StoreFullException : Exception
{
    /// <summary>Creates the exception.</summary>
    public StoreFullException()
        : this("the store is full") { }

    /// <summary>Creates the exception.</summary>
    /// <param name="message">How much was wanted and how much is left.</param>
    public StoreFullException(string message)
        : base(message) { }

    /// <summary>Creates the exception.</summary>
    /// <param name="message">How much was wanted and how much is left.</param>
    /// <param name="inner">The cause.</param>
    public StoreFullException(string message, Exception inner)
        : base(message, inner) { }
}
