using Storage.Cluster;

namespace Storage.ObjectStore;

/// <summary>
/// Brings a store's metadata into memory on other threads, so that the calls of <see cref="IObjectStore"/> that follow
/// do not stop the loop. Called on the loop.
/// </summary>
/// <remarks>
/// A fetch is only a hint: it changes nothing that a caller can see, it accepts any argument, and the store answers
/// correctly without it. Where all is in memory, a call allocates nothing and leaves its wait alone. A fetch that
/// fails ends like any other, and the call that needs the metadata then meets the error. A closed store ends no wait.
/// </remarks>
public interface IMetadataFetcher
{
    /// <summary>Fetches that other threads were given since the store was opened.</summary>
    long Fetches { get; }

    /// <summary>Blocks of metadata that the loop has had to read itself since the store was opened.</summary>
    long BlockingReads { get; }

    /// <summary>Fetches whether an object exists, its attributes, and where a range of its data lies.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="offset">First byte of the range.</param>
    /// <param name="length">Bytes of the range: 0 for none, <see cref="long.MaxValue"/> for all that follow.</param>
    /// <param name="use">What will be done with the range.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    void FetchObject(CollectionId collection, ObjectId id, long offset, long length, DataUse use, FetchWait wait);

    /// <summary>Fetches an object, and a part of its omap.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="key">The key, or the first key of a listing.</param>
    /// <param name="entries">How many entries will be listed from that key on; 0 to look up the key alone.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    void FetchOmap(CollectionId collection, ObjectId id, ReadOnlySpan<byte> key, int entries, FetchWait wait);

    /// <summary>Fetches an object, and what it takes to set or remove single keys of its omap.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    void FetchForOmapChange(CollectionId collection, ObjectId id, FetchWait wait);

    /// <summary>Fetches what <see cref="IObjectStore.ListObjects"/> reads.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="first">The first id wanted, or null to start at the beginning.</param>
    /// <param name="limit">The most objects that will be listed.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    void FetchListing(CollectionId collection, ObjectId? first, int limit, FetchWait wait);
}

/// <summary>What will be done with a range of an object's data.</summary>
public enum DataUse
{
    /// <summary>It is read, or its holes are listed.</summary>
    Read,

    /// <summary>It is written over, zeroed or removed.</summary>
    Change,

    /// <summary>It is cloned.</summary>
    Share,
}
