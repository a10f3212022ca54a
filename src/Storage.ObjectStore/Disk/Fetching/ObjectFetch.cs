using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Reads an object's record and some chunks of its block map, and puts them into the cache. Used
/// again.</summary>
/// <param name="database">Has the records.</param>
/// <param name="records">Gets them as they are.</param>
/// <param name="objects">Gets them decoded.</param>
/// <param name="dirty">Tells whether a checkpoint has begun during the read.</param>
/// <param name="health">Learns of a damaged record.</param>
/// <param name="spares">Takes this one back.</param>
internal sealed class ObjectFetch(
    MetadataDatabase database,
    RecordCache records,
    OnodeCache objects,
    DirtyState dirty,
    StoreHealth health,
    Spares<ObjectFetch> spares
) : IFetchJob
{
    /// <summary>The most chunks that one fetch reads: those of 128 MiB of data.</summary>
    public const int MostChunks = 512;

    private const int LeastForWalk = 5; // chunks: to begin a walk costs as much as four lookups
    private const int LargestKept = 16 << 10;

    private readonly WireWriter _key = new(128);
    private readonly List<int> _ends = []; // of each chunk's value in _values
    private WireWriter _values = new(512);
    private DiskCollection _collection = null!;
    private ObjectId _id = null!;
    private long? _cachedAt; // tells the entry that was cached at the beginning from later ones
    private FetchWait? _wait;
    private long _generation;
    private int _firstChunk;
    private int _endChunk;
    private ulong _number; // of the object; 0 until its record is read
    private int _recordLength; // -1 if the record is not read here, 0 if there is none
    private bool _hasFailed;

    /// <summary>Prepares the fetch of chunks <c>[firstChunk, endChunk)</c>.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="cached">The object's entry if it is cached.</param>
    /// <param name="firstChunk">The first chunk.</param>
    /// <param name="endChunk">The chunk behind the last.</param>
    /// <param name="wait">Completed at the end.</param>
    public void Begin(
        DiskCollection collection,
        ObjectId id,
        Onode? cached,
        int firstChunk,
        int endChunk,
        FetchWait wait
    )
    {
        (_collection, _id, _cachedAt, _number, _wait) = (collection, id, cached?.LoadedAt, cached?.Number ?? 0, wait);
        (_firstChunk, _endChunk) = (firstChunk, Math.Min(endChunk, firstChunk + MostChunks));
        (_generation, _recordLength, _hasFailed) = (dirty.Generation, -1, false);
    }

    /// <summary>Whether it is under way for the same wait, and brings all of those chunks.</summary>
    public bool Covers(DiskCollection collection, ObjectId id, int firstChunk, int endChunk, FetchWait wait) =>
        ReferenceEquals(_wait, wait)
        && _collection == collection
        && _id == id
        && (firstChunk >= endChunk || (firstChunk >= _firstChunk && endChunk <= _endChunk));

    public void Read()
    {
        try
        {
            int stored = _number == 0 ? ReadRecord() : int.MaxValue;
            int end = Math.Min(_endChunk, stored);
            if (end - _firstChunk >= LeastForWalk)
            {
                WalkChunks(end);
                return;
            }

            for (int index = _firstChunk; index < end; index++)
            {
                MetadataKeys.WriteChunk(_key, _number, index);
                database.Read(_key.WrittenSpan, _values, cachedOnly: false);
                _ends.Add(_values.Length);
            }
        }
        catch (IOException)
        {
            _hasFailed = true; // the call that needs the record reads it again on the loop, and fails there
        }
    }

    private void WalkChunks(int end)
    {
        using MetadataIterator at = database.Iterate();
        MetadataKeys.WriteChunk(_key, _number, _firstChunk);
        at.Seek(_key.WrittenSpan);
        for (int index = _firstChunk; index < end; index++)
        {
            MetadataKeys.WriteChunk(_key, _number, index);
            if (at.IsValid && at.Key.SequenceEqual(_key.WrittenSpan))
            {
                _values.WriteRaw(at.Value);
                if (index + 1 < end)
                {
                    at.Next();
                }
            }

            _ends.Add(_values.Length);
        }
    }

    /// <returns>How many chunks the object has in the database.</returns>
    private int ReadRecord()
    {
        MetadataKeys.WriteObject(_key, _collection.Id, _id);
        database.Read(_key.WrittenSpan, _values, cachedOnly: false);
        _recordLength = _values.Length;
        (_number, int chunks) = OnodeFormat.PeekBlockMap(_values.WrittenSpan);
        return chunks;
    }

    // What was read is stale only if it has changed since. A change first loads the record or chunk, and keeps it
    // cached until a later checkpoint has written it. So, as long as no checkpoint has begun since the fetch did,
    // what is not cached now is as it was read. Otherwise it may have been changed, written and evicted meanwhile.
    public void Finish()
    {
        if (!_hasFailed && _generation == dirty.Generation)
        {
            try
            {
                Install();
            }
            catch (MalformedDataException error)
            {
                health.Fail(error);
            }
        }

        FetchWait wait = _wait!;
        (_collection, _id, _wait) = (null!, null!, null);
        _ends.Clear();
        _values = _values.Length <= LargestKept ? _values : new WireWriter(512);
        _values.Clear();
        spares.Return(this);
        wait.Complete();
    }

    private void Install()
    {
        ReadOnlySpan<byte> values = _values.WrittenSpan;
        Onode? onode = objects.FindCached(_collection, _id);
        if (onode is null && _recordLength >= 0)
        {
            MetadataKeys.WriteObject(_key, _collection.Id, _id);
            records.Put(_key.WrittenSpan, values[.._recordLength]);
            onode = objects.Add(_collection, _id, values[.._recordLength]);
        }

        if (onode is null || onode.Number != _number)
        {
            return; // evicted, or the name has another object by now
        }

        // A checkpoint that was under way may have had a newer chunk than was read. Only the entry of that time is sure
        // to have it still.
        if (_cachedAt is not null && _cachedAt != onode.LoadedAt)
        {
            return;
        }

        int start = Math.Max(0, _recordLength);
        for (int i = 0; i < _ends.Count; start = _ends[i++])
        {
            if (OnodeCache.Lacks(onode, _firstChunk + i))
            {
                MetadataKeys.WriteChunk(_key, _number, _firstChunk + i);
                records.Put(_key.WrittenSpan, values[start.._ends[i]]);
                objects.AddChunk(onode, _firstChunk + i, values[start.._ends[i]]);
            }
        }
    }
}
