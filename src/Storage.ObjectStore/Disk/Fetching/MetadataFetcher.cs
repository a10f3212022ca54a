using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The fetcher of a <see cref="DiskObjectStore"/>. What the <see cref="OnodeCache"/> lacks is looked for in the
/// <see cref="RecordCache"/> and in the database's own cache, which never blocks, and else is read by other threads.
/// Omap entries and listings have no cache but the database's, so fetching them only fills that one. Loop only.
/// </summary>
/// <param name="database">Has all metadata as of the last checkpoint.</param>
/// <param name="records">Has some of the database's records, and gets those that are read.</param>
/// <param name="objects">Gets objects and their block maps.</param>
/// <param name="space">Gets the counts of references that changes need.</param>
/// <param name="dirty">Tells when a checkpoint begins.</param>
/// <param name="health">Learns of a damaged record.</param>
/// <param name="threads">Read the database.</param>
/// <param name="pressure">Makes changes wait while too much metadata waits for a checkpoint.</param>
internal sealed class MetadataFetcher(
    MetadataDatabase database,
    RecordCache records,
    OnodeCache objects,
    SpaceParts space,
    DirtyState dirty,
    StoreHealth health,
    FetchThreads threads,
    DirtyMetadataLimit pressure
) : IMetadataFetcher
{
    private const long ChunkBytes = Chunk.Blocks * StoreLimits.BlockSize;
    private const int OmapPrefixLength = 9;
    private const int HitsPerMiss = 3;
    private const int MostMisses = 64;
    private const int LookupsPerSample = 64;

    private readonly Spares<ObjectFetch> _spares = new();
    private readonly WireWriter _key = new();
    private readonly WireWriter _value = new(512);
    private ObjectFetch? _newest;
    private long _readsOfMount;
    private int _recentMisses; // in the database's cache, less the hits
    private int _skippedLookups;

    public long Fetches => threads.Started;

    public long BlockingReads => MetadataDatabase.BlocksReadByThisThread - threads.InlineReads - _readsOfMount;

    /// <inheritdoc cref="DirtyState.Generation"/>
    public long Generation => dirty.Generation;

    /// <summary>The threads, which have to be stopped before the database is closed.</summary>
    public FetchThreads Threads => threads;

    /// <summary>The store is mounted: what the loop reads from now on keeps others waiting.</summary>
    public void OnMounted()
    {
        _readsOfMount = MetadataDatabase.BlocksReadByThisThread - threads.InlineReads;
        pressure.IsMounted = true;
    }

    /// <summary>Fetches with all threads, and blocks until they are done. For a mount: the loop must not turn while
    /// the journal is half replayed, since a checkpoint might begin.</summary>
    /// <param name="fetch">Asks for what is needed; called once for each round.</param>
    public void FetchNow(Action<FetchWait> fetch)
    {
        var rounds = new FetchRounds(static () => { });
        threads.IsAwaited = true;
        while (!rounds.TryPass(fetch, static (ask, wait) => ask(wait)))
        {
            while (rounds.IsPending)
            {
                threads.BlockForSome();
            }
        }

        threads.IsAwaited = false;
    }

    /// <summary>Empties the database's cache, and gives it a size; for tests.</summary>
    public void EmptyDatabaseCache(long bytes)
    {
        database.Cache.Resize(0);
        database.Cache.Resize(bytes);
    }

    public void FetchObject(CollectionId collection, ObjectId id, long offset, long length, DataUse use, FetchWait wait)
    {
        if (use != DataUse.Read && pressure.IsExceeded)
        {
            pressure.Await(wait);
        }

        offset = Math.Clamp(offset, 0, StoreLimits.LargestObject);
        length = Math.Clamp(length, 0, StoreLimits.LargestObject);
        int first = (int)(offset / ChunkBytes);
        int end = length == 0 ? first : (int)((offset + length + ChunkBytes - 1) / ChunkBytes);
        if (FindOrFetch(collection, id, first, end, wait) is not { } onode)
        {
            return;
        }

        FetchChunks(onode, id, first, Math.Min(end, onode.PersistedChunks), wait);
        if (use != DataUse.Read && length > 0)
        {
            long endBlock = ((offset + length - 1) / StoreLimits.BlockSize) + 1;
            FetchReferences(onode, offset / StoreLimits.BlockSize, endBlock, use == DataUse.Share, wait);
        }
    }

    public void FetchOmap(CollectionId collection, ObjectId id, ReadOnlySpan<byte> key, int entries, FetchWait wait)
    {
        if (FindOrFetch(collection, id, 0, 0, wait) is { OmapPersisted: true } onode)
        {
            MetadataKeys.WriteOmap(_key, onode.OmapNumber, key);
            Warm(entries > 0 ? KeyWalk.Listing(OmapPrefixLength, entries) : KeyWalk.Lookup, wait);
        }
    }

    // OmapWriter looks for the last stored key once, to know which removals need no tombstone.
    public void FetchForOmapChange(CollectionId collection, ObjectId id, FetchWait wait)
    {
        if (
            FindOrFetch(collection, id, 0, 0, wait) is { OmapPersisted: true } onode
            && onode.Omap?.LastPersisted is null
        )
        {
            MetadataKeys.WriteOmap(_key, onode.OmapNumber + 1, default);
            Warm(KeyWalk.Previous, wait);
        }
    }

    public void FetchListing(CollectionId collection, ObjectId? first, int limit, FetchWait wait)
    {
        MetadataKeys.WriteObjects(_key, collection);
        int prefixLength = _key.Length;
        if (first is not null)
        {
            MetadataKeys.WriteObject(_key, collection, first);
        }

        Warm(KeyWalk.Listing(prefixLength, limit), wait);
    }

    /// <summary>The cached entry of a name. Null if there is no such collection, or if the entry is being fetched,
    /// together with some chunks.</summary>
    private Onode? FindOrFetch(CollectionId collectionId, ObjectId id, int firstChunk, int endChunk, FetchWait wait)
    {
        if (objects.FindCollection(collectionId) is not { } collection)
        {
            return null;
        }

        if (objects.FindCached(collection, id) is { } cached)
        {
            return cached;
        }

        if (_newest?.Covers(collection, id, firstChunk, endChunk, wait) == true)
        {
            return null; // the step before has asked for it
        }

        MetadataKeys.WriteObject(_key, collectionId, id);
        if (TryReadCached())
        {
            try
            {
                return objects.Add(collection, id, _value.WrittenSpan);
            }
            catch (MalformedDataException error)
            {
                health.Fail(error); // the caller would take it for a bad message of its peer
                return null;
            }
        }

        StartObjectFetch(collection, id, null, firstChunk, endChunk, wait);
        return null;
    }

    private void FetchChunks(Onode onode, ObjectId id, int first, int end, FetchWait wait)
    {
        for (int index = first; index < end; index++)
        {
            if (!OnodeCache.Lacks(onode, index))
            {
                continue;
            }

            if (_newest?.Covers(onode.Collection, id, index, end, wait) == true)
            {
                return;
            }

            MetadataKeys.WriteChunk(_key, onode.Number, index);
            if (!TryReadCached())
            {
                StartObjectFetch(onode.Collection, id, onode, index, end, wait);
                return;
            }

            try
            {
                objects.AddChunk(onode, index, _value.WrittenSpan);
            }
            catch (MalformedDataException error)
            {
                health.Fail(error);
                return;
            }
        }
    }

    /// <summary>Fetches the pages of the space map for those blocks whose chunks are cached.</summary>
    private void FetchReferences(Onode onode, long block, long endBlock, bool adds, FetchWait wait)
    {
        long mostFetches = Fetches + MetadataFetching.MostPerRound;
        int lastPage = -1;
        endBlock = Math.Min(endBlock, (long)onode.Chunks.Length * Chunk.Blocks);
        for (; block < endBlock && Fetches < mostFetches; block++)
        {
            if (onode.Chunks[block / Chunk.Blocks] is not { } chunk)
            {
                block |= Chunk.Blocks - 1;
                continue;
            }

            int index = (int)(block % Chunk.Blocks);
            long unit = chunk.IsInBlob(index) ? chunk.Blobs![chunk.FindBlob(index)].Blob.Unit : chunk.Units[index];
            if (unit != 0 && SpacePage.PageOf(unit) != lastPage)
            {
                lastPage = SpacePage.PageOf(unit);
                if (space.Map.NeedsPage(unit, adds))
                {
                    space.Fetcher.Fetch(lastPage, wait);
                }
            }
        }
    }

    private bool TryReadCached()
    {
        _value.Clear();
        if (records.TryRead(_key.WrittenSpan, _value))
        {
            return true;
        }

        // A vain lookup in the database's cache costs the loop more than the whole operation. Where many are in vain,
        // only a few are made, to notice when that changes.
        if (_recentMisses > MostMisses / 2 && ++_skippedLookups % LookupsPerSample != 0)
        {
            return false;
        }

        bool isCached = database.Read(_key.WrittenSpan, _value, cachedOnly: true);
        _recentMisses = Math.Clamp(_recentMisses + (isCached ? -1 : HitsPerMiss), 0, MostMisses);
        if (isCached)
        {
            records.Put(_key.WrittenSpan, _value.WrittenSpan);
        }

        return isCached;
    }

    private void StartObjectFetch(
        DiskCollection collection,
        ObjectId id,
        Onode? cached,
        int first,
        int end,
        FetchWait wait
    )
    {
        _newest = _spares.Take() ?? new ObjectFetch(database, records, objects, dirty, health, _spares);
        _newest.Begin(collection, id, cached, first, end, wait);
        Start(_newest, wait);
    }

    private void Warm(KeyWalk walk, FetchWait wait)
    {
        if (!database.Walk(_key.WrittenSpan, walk, cachedOnly: true))
        {
            Start(new CacheWarming(database, _key.ToArray(), walk, wait), wait);
        }
    }

    private void Start(IFetchJob job, FetchWait wait)
    {
        wait.Add();
        threads.Run(job);
    }

    /// <summary>Reads keys only for the database's cache to have them.</summary>
    private sealed class CacheWarming(MetadataDatabase database, byte[] key, KeyWalk walk, FetchWait wait) : IFetchJob
    {
        public void Read()
        {
            try
            {
                database.Walk(key, walk, cachedOnly: false);
            }
            catch (IOException)
            {
                // The call that needs these keys reads them again on the loop, and fails there.
            }
        }

        public void Finish() => wait.Complete();
    }
}
