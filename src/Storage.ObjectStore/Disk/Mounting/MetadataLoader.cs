using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>What a mount reads of the database: collections, the sums and the summary of the space map, and the block
/// maps that have blocks in the journal. It reads no other object. Loop only.</summary>
internal sealed class MetadataLoader(
    MetadataDatabase database,
    OnodeCache objects,
    MetadataFetcher fetcher,
    CollectionLogs logs,
    SpaceParts space,
    UnitReferences references,
    DiskStoreOptions options
)
{
    private const int ChunksAtOnce = 1024;

    /// <summary>Reads it all.</summary>
    /// <exception cref="MalformedDataException">Something of it is damaged.</exception>
    public void Load()
    {
        LoadCollections();
        logs.Load(objects.Collections.Values);
        if (options.Recount || !TryLoadSpace())
        {
            new SpaceRebuild(database, objects.Collections, space.Map.Units, options).Run();
            Invariant.Holds(TryLoadSpace());
        }
    }

    private void LoadCollections()
    {
        using MetadataIterator at = database.Iterate();
        foreach (byte prefix in MetadataKeys.CollectionPrefixes)
        {
            for (at.Seek([prefix]); at.IsValid && at.Key[0] == prefix; at.Next())
            {
                DiskCollection collection = objects.GetCollection(MetadataKeys.ReadCollection(at.Key));
                collection.Exists = true;
                CollectionFormat.Read(at.Value, collection.Log);
            }
        }
    }

    private bool TryLoadSpace()
    {
        using MetadataIterator at = database.Iterate();
        if (SpaceState.Find(at) is not { } state)
        {
            return false;
        }

        if (state.Units < 1 || state.Units > space.Map.Units)
        {
            throw new MalformedDataException(
                $"the space map has {state.Units} units, the disk {space.Map.Units}; {SpaceState.Remedy}"
            );
        }

        var records = new SpaceRecordReader(at, state);
        space.Resume(state, records.ReadSummary());
        references.Resume(state.Compressed);
        records.ReadBooks(collection => objects.GetCollection(collection).Space);
        foreach (UnitRun run in records.ReadUnreferenced())
        {
            space.Map.Free(run.Start, run.Count);
        }

        foreach ((CollectionId, ObjectId, int)[] chunks in records.ReadOverlaid().Chunk(ChunksAtOnce))
        {
            LoadOverlaid(chunks);
        }

        return true;
    }

    private void LoadOverlaid((CollectionId Collection, ObjectId Id, int Index)[] chunks)
    {
        const long ChunkBytes = Chunk.Blocks * StoreLimits.BlockSize;
        fetcher.FetchNow(wait =>
        {
            foreach ((CollectionId collection, ObjectId id, int index) in chunks)
            {
                fetcher.FetchObject(collection, id, index * ChunkBytes, 1, DataUse.Read, wait);
            }
        });
        foreach ((CollectionId collection, ObjectId id, int index) in chunks)
        {
            objects.GetChunk(objects.Load(objects.GetCollection(collection), id), index, create: false);
        }
    }
}
