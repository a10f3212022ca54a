using System.Buffers.Binary;
using System.Numerics;
using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.ObjectStore.Offline;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>fsck, one run: what the database says against itself, against its space map, and against the data. It
/// keeps some 40 bytes of each object in memory, and a bit for each unit whose data it has read.</summary>
/// <param name="database">As a checkpoint has just left it.</param>
/// <param name="collections">With their logs.</param>
/// <param name="lastNumber">The last number given to an object, an omap or a log.</param>
/// <param name="space">The space map.</param>
/// <param name="options">The store's.</param>
/// <param name="problem">Told of each finding.</param>
internal sealed class StoreCheck(
    MetadataDatabase database,
    IReadOnlyDictionary<CollectionId, DiskCollection> collections,
    ulong lastNumber,
    SpaceParts space,
    DiskStoreOptions options,
    Action<string> problem
)
{
    private readonly StoreCheckReport _report = new();
    private readonly List<byte[]> _orphans = []; // keys of records that belong to no object
    private readonly List<(byte[] Key, byte[] Value)> _withoutCopy = []; // records whose copy of a block map must go
    private readonly ObjectTable _objects = new(database);
    private readonly HashSet<ulong> _omaps = [];

    /// <summary>Checks the metadata, and the data if asked to, and removes orphans if asked to.</summary>
    /// <param name="data">Reads and compares the data; null to leave it unread.</param>
    /// <param name="repair">Remove records that belong to no object, and copies of block maps that are wrong.</param>
    /// <returns>The sums; completes on the loop.</returns>
    public async Task<StoreCheckReport> RunAsync(DataCheck? data, bool repair)
    {
        using (MetadataIterator at = database.Iterate())
        {
            CheckObjects(at);
            new SpaceCheck(at, _objects, options, Error).Run();
            CheckOmaps();
            CheckLogs();
            await CheckChunksAsync(at, data);
        }

        if (repair && _orphans.Count + _withoutCopy.Count > 0)
        {
            RemoveOrphans();
        }

        return _report;
    }

    private void Error(string what)
    {
        _report.Errors++;
        problem(what);
    }

    private void RemoveOrphans()
    {
        using var batch = new MetadataBatch();
        _withoutCopy.ForEach(record => batch.Put(record.Key, record.Value));
        foreach (byte[] key in _orphans)
        {
            batch.Delete(key);
        }

        // The units of a block map that goes come free when the next mount counts the space.
        if (_orphans.Exists(static key => key[0] == MetadataKeys.ChunkPrefix))
        {
            batch.Delete(MetadataKeys.SpaceState);
            space.Changes.IsTrusted = false;
        }

        database.WriteAndFlush(batch);
        _report.OrphansRemoved = _orphans.Count;
    }

    private void CheckObjects(MetadataIterator at)
    {
        foreach (DiskCollection collection in collections.Values)
        {
            _report.Collections += collection.Exists ? 1 : 0;
        }

        foreach (byte prefix in MetadataKeys.ObjectPrefixes)
        {
            for (at.Seek([prefix]); at.IsValid && at.Key[0] == prefix; at.Next())
            {
                CheckObject(at.Key, at.Value);
            }
        }

        _objects.Sort();
        for (int i = 1; i < _objects.All.Count; i++)
        {
            if (_objects.All[i].Number == _objects.All[i - 1].Number)
            {
                Error($"{_objects.NameOf(_objects.All[i])}: number {_objects.All[i].Number} is not its own");
            }
        }
    }

    private void CheckObject(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        _report.Objects++;
        (CollectionId collection, ObjectId id) = (MetadataKeys.ReadCollection(key), MetadataKeys.ReadObject(key));
        var onode = new Onode(collections.GetValueOrDefault(collection) ?? new DiskCollection(collection), id);
        ReadOnlySpan<byte> copy;
        try
        {
            copy = OnodeFormat.Read(value, onode);
        }
        catch (MalformedDataException error)
        {
            Error($"{collection}/{id}: {error.Message}");
            return;
        }

        bool isEntered = TryEnter(onode);
        if (copy.IsEmpty || (isEntered && IsFirstChunk(onode, copy)))
        {
            return;
        }

        // Space is counted from the block maps of entered objects. Any other copy may name units that come free.
        _withoutCopy.Add((key.ToArray(), value[..^copy.Length].ToArray()));
        if (isEntered)
        {
            Error($"{collection}/{id}: its block map differs from the copy in its record; a repair drops the copy");
        }
    }

    /// <returns>False if the object's block maps count as orphans.</returns>
    private bool TryEnter(Onode onode)
    {
        if (!onode.Collection.Exists)
        {
            Error($"{onode.Collection.Id}/{onode.Id}: there is no such collection");
            return false;
        }

        if (onode.OmapNumber != 0 && !_omaps.Add(onode.OmapNumber))
        {
            Error($"{onode.Collection.Id}/{onode.Id}: omap {onode.OmapNumber} is not its own");
        }

        if (onode.Number == 0 || onode.Number > lastNumber)
        {
            Error($"{onode.Collection.Id}/{onode.Id}: number {onode.Number} is not its own");
            return false;
        }

        _objects.Add(onode);
        return true;
    }

    private bool IsFirstChunk(Onode onode, ReadOnlySpan<byte> value)
    {
        var key = new WireWriter(16);
        MetadataKeys.WriteChunk(key, onode.Number, 0);
        return value.SequenceEqual(database.Get(key.WrittenSpan));
    }

    private async Task CheckChunksAsync(MetadataIterator at, DataCheck? data)
    {
        for (at.Seek([MetadataKeys.ChunkPrefix]); at.IsValid && at.Key[0] == MetadataKeys.ChunkPrefix; at.Next())
        {
            (ulong number, int index) = MetadataKeys.ReadChunk(at.Key);
            if (_objects.Find(number) is not { } owner || index >= owner.Chunks)
            {
                _report.Orphans++;
                _orphans.Add(at.Key.ToArray());
                problem($"block map {index} of object number {number} belongs to no object");
                continue;
            }

            CheckChunk(owner, index, at.Value, data);
            if (data is { IsFull: true })
            {
                await data.RunAsync(_objects, _report, problem);
            }
        }

        if (data is not null)
        {
            await data.RunAsync(_objects, _report, problem);
        }
    }

    private void CheckChunk(StoredObject owner, int index, ReadOnlySpan<byte> value, DataCheck? data)
    {
        UnitMap units = default;
        Span<uint> checksums = stackalloc uint[Chunk.Blocks];
        var blobs = new List<ChunkBlob>();
        try
        {
            ChunkFormat.Read(value, ref units, checksums, null, blobs);
        }
        catch (MalformedDataException error)
        {
            Error($"{_objects.NameOf(owner)}: block map {index}: {error.Message}");
            return;
        }

        foreach (ChunkBlob slot in blobs)
        {
            _report.Blocks += BitOperations.PopCount(slot.Mask);
            _report.CompressedBlocks += BitOperations.PopCount(slot.Mask);
            if (IsOnDisk(owner, ((long)index * Chunk.Blocks) + slot.First, slot.Blob.Unit + slot.Blob.Units - 1))
            {
                data?.Add(new StoredBlob(slot, owner.Number, index));
            }
        }

        _report.Blocks += units.Count;
        for (int block = 0; block < Chunk.Blocks; block++)
        {
            long number = ((long)index * Chunk.Blocks) + block;
            if (units.Has(block) && IsOnDisk(owner, number, units[block]))
            {
                data?.Add(new StoredBlock(units[block], checksums[block], owner.Number, number));
            }
        }
    }

    private bool IsOnDisk(StoredObject owner, long block, long unit)
    {
        if (unit > space.Map.Units)
        {
            Error($"{_objects.NameOf(owner)}: block {block} lies in unit {unit}, which is beyond the disk");
        }

        return unit <= space.Map.Units;
    }

    private void CheckOmaps()
    {
        using MetadataIterator at = database.Iterate();
        for (at.Seek([MetadataKeys.OmapPrefix]); at.IsValid && at.Key[0] == MetadataKeys.OmapPrefix; at.Next())
        {
            ulong omap = BinaryPrimitives.ReadUInt64BigEndian(at.Key[1..]);
            if (_omaps.Contains(omap))
            {
                _report.OmapEntries++;
                continue;
            }

            _report.Orphans++;
            _orphans.Add(at.Key.ToArray());
            problem($"an entry of omap {omap} belongs to no object");
        }
    }

    private void CheckLogs()
    {
        var logs = new Dictionary<ulong, DiskCollection>();
        foreach (DiskCollection collection in collections.Values)
        {
            if (collection.Exists && collection.Log.Number != 0)
            {
                _report.LogRecords += collection.Log.Next - collection.Log.First;
                if (!logs.TryAdd(collection.Log.Number, collection))
                {
                    Error($"{collection.Id}: log {collection.Log.Number} is not its own");
                }
            }
        }

        using MetadataIterator at = database.Iterate();
        for (at.Seek([MetadataKeys.LogPrefix]); at.IsValid && at.Key[0] == MetadataKeys.LogPrefix; at.Next())
        {
            (ulong number, long first) = MetadataKeys.ReadLog(at.Key);
            if (
                !logs.TryGetValue(number, out DiskCollection? owner)
                || !owner.Log.Segments.Exists(segment => segment.First == first)
            )
            {
                _report.Orphans++;
                _orphans.Add(at.Key.ToArray());
                problem($"records from {first} on of log {number} belong to no collection");
            }
        }
    }
}
