using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Tells where objects have data, how much it takes and in how many pieces it lies. Loop only.</summary>
internal sealed class DataLayout(OnodeCache objects)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <inheritdoc cref="IObjectStore.ListExtents"/>
    public void ListExtents(CollectionId collection, ObjectId id, long offset, long length, List<DataExtent> extents)
    {
        extents.Clear();
        if (objects.Find(collection, id) is not { } onode)
        {
            return;
        }

        long end = Math.Min(offset + length, onode.Size);
        end = Math.Min(end, (long)OnodeCache.ChunkCount(onode) * Chunk.Blocks * BlockSize);
        while (offset < end)
        {
            long block = offset / BlockSize;
            long stop = Math.Min(end, (block + 1) * BlockSize);
            Chunk? chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
            if (chunk is null)
            {
                offset = (block / Chunk.Blocks + 1) * Chunk.Blocks * BlockSize;
                continue;
            }

            if (BlockMaps.HasBlock(chunk, (int)(block % Chunk.Blocks)))
            {
                if (extents.Count > 0 && extents[^1].Offset + extents[^1].Length == offset)
                {
                    extents[^1] = new DataExtent(extents[^1].Offset, stop - extents[^1].Offset);
                }
                else
                {
                    extents.Add(new DataExtent(offset, stop - offset));
                }
            }

            offset = stop;
        }
    }

    /// <inheritdoc cref="IObjectStore.Measure"/>
    public StoredSize Measure(CollectionId collection, ObjectId id, ObjectId? newer, long offset, long length)
    {
        if (objects.Find(collection, id) is not { } onode)
        {
            return default;
        }

        Onode? other = newer is null ? null : objects.Find(collection, newer);
        long blocks = 0,
            own = 0;
        (long first, long end) = StoreLimits.BlocksOf(
            offset,
            length,
            (long)OnodeCache.ChunkCount(onode) * Chunk.Blocks
        );
        for (int i = (int)(first / Chunk.Blocks); (long)i * Chunk.Blocks < end; i++)
        {
            if (objects.GetChunk(onode, i, create: false) is not { } chunk)
            {
                continue;
            }

            long start = (long)i * Chunk.Blocks;
            Chunk? shared =
                other is not null && i < OnodeCache.ChunkCount(other)
                    ? objects.GetChunk(other, i, create: false)
                    : null;
            for (int block = (int)Math.Max(0, first - start); block < Math.Min(Chunk.Blocks, end - start); block++)
            {
                if (BlockMaps.HasBlock(chunk, block))
                {
                    blocks++;
                    own += shared is not null && LiesInSamePlace(chunk, shared, block) ? 0 : 1;
                }
            }
        }

        return new StoredSize(blocks * BlockSize, own * BlockSize);
    }

    /// <inheritdoc cref="IObjectStore.ListChanges"/>
    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes)
    {
        changes.Clear();
        Onode? now = objects.Find(collection, id),
            before = objects.Find(collection, older);
        int chunks = Math.Max(
            now is null ? 0 : OnodeCache.ChunkCount(now),
            before is null ? 0 : OnodeCache.ChunkCount(before)
        );
        for (int i = 0; i < chunks; i++)
        {
            Chunk? one = ChunkOf(now, i),
                other = ChunkOf(before, i);
            for (int block = 0; block < Chunk.Blocks; block++)
            {
                bool has = one is not null && BlockMaps.HasBlock(one, block),
                    had = other is not null && BlockMaps.HasBlock(other, block);
                if ((has || had) && !(has && had && LiesInSamePlace(one!, other!, block)))
                {
                    long offset = (((long)i * Chunk.Blocks) + block) * BlockSize;
                    if (changes.Count > 0 && changes[^1].Offset + changes[^1].Length == offset)
                    {
                        changes[^1] = changes[^1] with { Length = changes[^1].Length + BlockSize };
                    }
                    else
                    {
                        changes.Add(new DataExtent(offset, BlockSize));
                    }
                }
            }
        }
    }

    /// <inheritdoc cref="IObjectStore.LocateBlocks"/>
    public void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places)
    {
        Onode? onode = objects.Find(collection, id);
        Chunk? chunk = null;
        for (int i = 0; i < places.Length; i++)
        {
            int block = (int)((firstBlock + i) % Chunk.Blocks);
            chunk = i == 0 || block == 0 ? ChunkOf(onode, (int)((firstBlock + i) / Chunk.Blocks)) : chunk;
            places[i] = chunk is null ? default : PlaceOf(chunk, block);
        }
    }

    // An address has the unit, and below it the block's number within a blob that begins at that unit.
    private static BlockPlace PlaceOf(Chunk chunk, int block)
    {
        if (chunk.Units.Has(block))
        {
            return new BlockPlace(chunk.Units[block] * Blob.MostBlocks, chunk.Checksums[block]);
        }

        if (chunk.IsInBlob(block))
        {
            ChunkBlob slot = chunk.Blobs![chunk.FindBlob(block)];
            return new BlockPlace((slot.Blob.Unit * Blob.MostBlocks) + block - slot.First, null);
        }

        return chunk.OverlayAt(block) is null ? default : BlockPlace.InJournal;
    }

    private Chunk? ChunkOf(Onode? onode, int index) =>
        onode is not null && index < OnodeCache.ChunkCount(onode)
            ? objects.GetChunk(onode, index, create: false)
            : null;

    /// <inheritdoc cref="DiskObjectStore.CountRuns"/>
    public long CountRuns(CollectionId collection, ReadOnlySpan<ObjectId> ids)
    {
        long runs = 0;
        foreach (ObjectId id in ids)
        {
            if (objects.Find(collection, id) is not { } onode)
            {
                continue;
            }

            long next = 0;
            for (int i = 0; i < OnodeCache.ChunkCount(onode); i++)
            {
                if (objects.GetChunk(onode, i, create: false) is not { } chunk)
                {
                    continue;
                }

                runs += chunk.Blobs?.Count ?? 0;
                for (int block = 0; block < Chunk.Blocks; block++)
                {
                    if (chunk.Units.Has(block))
                    {
                        runs += chunk.Units[block] == next ? 0 : 1;
                        next = chunk.Units[block] + 1;
                    }
                }
            }
        }

        return runs;
    }

    // What was written a moment ago may not have its place yet; it counts for both then.
    private static bool LiesInSamePlace(Chunk chunk, Chunk other, int block) =>
        chunk.OverlayAt(block) is null
        && other.OverlayAt(block) is null
        && (
            chunk.Units.Has(block)
                ? chunk.Units[block] == other.Units[block]
                : other.IsInBlob(block)
                    && chunk.Blobs![chunk.FindBlob(block)].Blob.Unit == other.Blobs![other.FindBlob(block)].Blob.Unit
        );
}
