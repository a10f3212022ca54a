using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.ObjectStore.Transactions;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Collections, and what is known in memory of their objects; the rest is read from the database when it is
/// asked for. Loop only.</summary>
/// <remarks>
/// Once the cache is full, a new entry is on trial: it stays only if it is changed or used again soon. Every new object
/// that stays for long costs the garbage collector a pause, so evicted entries and chunks serve the next names. Nobody
/// may keep an entry beyond a step, unless it cannot be evicted.
/// </remarks>
/// <param name="database">Has all that is not here.</param>
/// <param name="records">Is asked before the database.</param>
/// <param name="memory">Says how much may be here.</param>
/// <param name="loader">Reads block maps.</param>
/// <param name="pressure">Learns of what only a checkpoint can take out of memory.</param>
internal sealed class OnodeCache(
    MetadataDatabase database,
    RecordCache records,
    MemoryBudget memory,
    ChunkLoader loader,
    DirtyMetadataLimit pressure
) : IStoreView
{
    private const int OnodeBytes = 1200; // with attributes, name and its places in tables, as measured
    private const int ChunkBytes = 800;
    private const int LooksPerEntry = 16;
    private const int TrialBytes = 256 << 10; // a trial ends when so much has been loaded after the entry
    private const int LargestOnTrial = TrialBytes / 16; // bytes of a record, so that no single load ends a young trial
    private const int LeastOnTrial = 16;
    private const int RememberedNames = 1 << 12;
    private const int SparesKept = 4096; // the budget goes up and down by some megabytes
    private const int LooksPerShrink = 512;
    private const int LooksForAbsent = 64;
    private const int LeastForAbsent = 32 * LooksForAbsent; // entries; so a name stays for at least 32 calls
    private const long LeastForCheckpoint = 16 << 20; // a smaller cache is not worth a checkpoint of its own
    private readonly Dictionary<CollectionId, DiskCollection> _collections = [];
    private readonly LinkedItems<Onode> _recent = new(); // in the order in which they come by for eviction
    private readonly LinkedItems<Onode> _onTrial = new();
    private readonly Spares<Onode> _spares = new(SparesKept);

    // A read that still knows a reused chunk compares units and checksums before it trusts it.
    private readonly Spares<Chunk> _spareChunks = new(SparesKept);
    private readonly int[] _dismissed = new int[RememberedNames]; // hashes of names that did not pass their trial
    private readonly WireWriter _key = new();
    private readonly WireWriter _value = new(512);
    private DiskCollection? _lastCollection;
    private long _recordBytes;
    private long _chunks;
    private long _loadedBytes;

    /// <summary>Every collection, with those that were removed.</summary>
    public IReadOnlyDictionary<CollectionId, DiskCollection> Collections => _collections;

    /// <summary>There is a collection with a shard number, or was since the store was opened.</summary>
    public bool HasShards { get; private set; }

    /// <summary>Bytes that it takes in memory, as estimated.</summary>
    public long Bytes => ((_recent.Count + _onTrial.Count) * (long)OnodeBytes) + _recordBytes + (_chunks * ChunkBytes);

    /// <summary>The collection of that name, made if there never was one; it need not exist.</summary>
    public DiskCollection GetCollection(CollectionId id)
    {
        if (!_collections.TryGetValue(id, out DiskCollection? collection))
        {
            collection = new DiskCollection(id);
            _collections.Add(id, collection);
            HasShards |= id.Shard != 0;
        }

        return collection;
    }

    /// <summary>Lets go of a chunk whose object is gone.</summary>
    public void Drop(Chunk chunk)
    {
        chunk.Owner = null;
        _chunks--;
    }

    /// <summary>The collection if it exists.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public DiskCollection? FindCollection(CollectionId id) =>
        _lastCollection is { Exists: true } last && last.Id == id ? last : LookUpCollection(id);

    private DiskCollection? LookUpCollection(CollectionId id)
    {
        if (_collections.TryGetValue(id, out DiskCollection? found) && found.Exists)
        {
            _lastCollection = found;
            return found;
        }

        return null;
    }

    /// <summary>The object if it exists.</summary>
    public Onode? Find(CollectionId collection, ObjectId id)
    {
        DiskCollection? found = FindCollection(collection);
        if (found is null)
        {
            return null;
        }

        Onode onode = Load(found, id);
        return onode.Exists ? onode : null;
    }

    bool IStoreView.CollectionExists(CollectionId collection) => FindCollection(collection) is not null;

    bool IStoreView.ObjectExists(CollectionId collection, ObjectId id) => Find(collection, id) is not null;

    /// <summary>The name's entry in the cache, read from the database if it was not there.</summary>
    public Onode Load(DiskCollection collection, ObjectId id)
    {
        if (FindCached(collection, id) is { } cached)
        {
            return cached;
        }

        MetadataKeys.WriteObject(_key, collection.Id, id);
        return Add(collection, id, ReadValue());
    }

    /// <summary>The name's entry if it is in the cache.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Onode? FindCached(DiskCollection collection, ObjectId id)
    {
        Onode? onode = collection.Onodes.Find(id);
        if (onode is not null)
        {
            onode.WasUsed = !onode.IsOnTrial || _loadedBytes - onode.LoadedAt > TrialBytes / 2;
        }

        return onode;
    }

    /// <summary>Enters a name that is not in the cache.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The name.</param>
    /// <param name="record">What the database has under it now; empty for nothing.</param>
    public Onode Add(DiskCollection collection, ObjectId id, ReadOnlySpan<byte> record)
    {
        long allocated = GC.GetAllocatedBytesForCurrentThread();
        Onode onode = _spares.Take()?.Reuse(collection, id) ?? new Onode(collection, id);
        (onode.RecordBytes, onode.LoadedAt) = (record.Length, _loadedBytes);
        ReadOnlySpan<byte> onlyChunk = default;
        if (record.IsEmpty)
        {
            pressure.Add(OnodeBytes); // as a rule, the object is about to be made
        }
        else
        {
            onlyChunk = OnodeFormat.Read(record, onode);
        }

        onode.Chunks = onode.Chunks.Length == onode.PersistedChunks ? onode.Chunks : [];
        memory.OnCached((int)(GC.GetAllocatedBytesForCurrentThread() - allocated));
        collection.Onodes.Add(onode);
        _recordBytes += record.Length;
        _loadedBytes += OnodeBytes + Math.Min(record.Length, LargestOnTrial);
        if (
            !records.IsOn
            || record.Length > LargestOnTrial
            || Bytes < memory.MetadataBudget / 16 * 15
            || DismissedAt(onode) == onode.Name.HashCode
        )
        {
            Keep(onode);
        }
        else
        {
            onode.IsOnTrial = true;
            _onTrial.Add(onode);
        }

        if (!onlyChunk.IsEmpty)
        {
            AddChunk(onode, 0, onlyChunk);
        }

        while (_onTrial.Count > LeastOnTrial && _loadedBytes - _onTrial.First!.LoadedAt > TrialBytes)
        {
            EndTrial(_onTrial.First);
        }

        Evict(LooksPerEntry);
        return onode;
    }

    private ref int DismissedAt(Onode onode) =>
        ref _dismissed[(uint)onode.Name.HashCode * (ulong)0x9E3779B1 >> 20 & (RememberedNames - 1)];

    // The uses in the first half of a trial are those of the operation that loaded the entry, and do not count. An
    // entry that the running step holds was used just now: either that has counted, or its trial is far from over.
    private void EndTrial(Onode onode)
    {
        _onTrial.Remove(onode);
        onode.IsOnTrial = false;
        if (onode.WasUsed || !onode.IsEvictable)
        {
            Keep(onode);
        }
        else
        {
            DismissedAt(onode) = onode.Name.HashCode;
            Forget(onode);
        }
    }

    private void Keep(Onode onode)
    {
        _recent.Add(onode);
        memory.OnCached(onode.RecordBytes == 0 ? OnodeBytes / 4 : 0); // what a new object is about to get
    }

    /// <summary>Evicts some entries if the cache is above its budget. Not while a transaction is applied.</summary>
    /// <returns>True if that has helped, and more should go.</returns>
    public bool Shrink() => Evict(LooksPerShrink) && Bytes > memory.MetadataBudget;

    /// <summary>Evicts some names that have no object, and that nobody has asked for since they last came by. Removed
    /// objects would else fill the whole budget in time. Not while a transaction is applied.</summary>
    public void ForgetAbsent()
    {
        for (int looked = 0; looked < LooksForAbsent && _recent.Count > LeastForAbsent; looked++)
        {
            Onode onode = _recent.First!;
            _recent.Remove(onode);
            if (onode is { Exists: false, IsEvictable: true, WasUsed: false })
            {
                Forget(onode);
            }
            else
            {
                onode.WasUsed &= onode.Exists;
                _recent.Add(onode);
            }
        }
    }

    // Looks at a few only; those that cannot go yet, or were used since they last came by, come by again. So what the
    // running transaction holds stays: it was used just now, and a round is longer than all that one step of it looks
    // up.
    private bool Evict(int looks)
    {
        int looked = 0,
            pinned = 0;
        for (; looked < looks && Bytes > memory.MetadataBudget && _recent.Count > 64; looked++)
        {
            Onode victim = _recent.First!;
            _recent.Remove(victim);
            if (victim.IsEvictable && !victim.WasUsed)
            {
                Forget(victim);
            }
            else
            {
                pinned += victim.IsEvictable ? 0 : 1;
                victim.WasUsed = false;
                _recent.Add(victim);
            }
        }

        if (pinned == looks && Bytes > Math.Max(LeastForCheckpoint, memory.MetadataBudget / 8 * 9))
        {
            pressure.RequestCheckpoint();
        }

        return pinned < looked;
    }

    private void Forget(Onode onode)
    {
        onode.Collection.Onodes.Remove(onode);
        _recordBytes -= onode.RecordBytes;
        foreach (Chunk? chunk in onode.Chunks)
        {
            if (chunk is null)
            {
                continue;
            }

            Drop(chunk); // a read under way must not take it for the object's present map
            if (!chunk.InOverlayList)
            {
                _spareChunks.Return(chunk);
            }
        }

        onode.Retire();
        _spares.Return(onode);
    }

    /// <summary>A chunk of an object's block map; null if it has none there and none is to be made.</summary>
    public Chunk? GetChunk(Onode onode, int index, bool create)
    {
        Chunk?[] chunks = onode.Chunks;
        if (index < chunks.Length && chunks[index] is { } known)
        {
            return known;
        }

        if (index < onode.PersistedChunks)
        {
            MetadataKeys.WriteChunk(_key, onode.Number, index);
            return AddChunk(onode, index, ReadValue());
        }

        if (!create)
        {
            return null;
        }

        pressure.Add(2 * ChunkBytes); // a clone keeps its source's chunks in memory as well
        return AddChunk(onode, index, default);
    }

    /// <summary>True if the database may have a chunk that is not in memory.</summary>
    public static bool Lacks(Onode onode, int index) =>
        index < onode.PersistedChunks && (index >= onode.Chunks.Length || onode.Chunks[index] is null);

    /// <summary>Enters a chunk that is not in memory.</summary>
    /// <param name="onode">The object.</param>
    /// <param name="index">Which chunk.</param>
    /// <param name="record">What the database has of it now; empty for nothing.</param>
    public Chunk AddChunk(Onode onode, int index, ReadOnlySpan<byte> record)
    {
        Chunk?[] chunks = onode.Chunks;
        if (index >= chunks.Length)
        {
            int expected = Math.Max(chunks.Length * 2, onode.PersistedChunks);
            Array.Resize(ref chunks, Math.Max(index + 1, Math.Min(expected, index + 64)));
            onode.Chunks = chunks;
        }

        Chunk? spare = _spareChunks.Take();
        Chunk chunk = spare?.Reuse(onode, index) ?? new Chunk(onode, index);
        if (!record.IsEmpty)
        {
            loader.Load(chunk, record); // first: a damaged record must not leave a chunk that reads as holes
        }

        chunks[index] = chunk;
        _chunks++;
        _loadedBytes += ChunkBytes;
        memory.OnCached(spare is null ? ChunkBytes : 0);
        return chunk;
    }

    private ReadOnlySpan<byte> ReadValue()
    {
        _value.Clear();
        if (!records.TryRead(_key.WrittenSpan, _value))
        {
            database.Read(_key.WrittenSpan, _value, cachedOnly: false);
            records.Put(_key.WrittenSpan, _value.WrittenSpan);
        }

        return _value.WrittenSpan;
    }

    /// <summary>Chunks below this index may be there.</summary>
    public static int ChunkCount(Onode onode) => Math.Max(onode.Chunks.Length, onode.PersistedChunks);
}
