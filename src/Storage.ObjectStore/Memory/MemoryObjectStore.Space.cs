using Storage.Cluster;

namespace Storage.ObjectStore.Memory;

public sealed partial class MemoryObjectStore
{
    /// <inheritdoc/>
    public SpaceUse GetUse(CollectionId collection)
    {
        if (!_disk.Collections.TryGet(collection, out MemoryCollection found))
        {
            return default;
        }

        if (found.CountedAt != found.Changes)
        {
            found.Counted = Count(found);
            found.CountedAt = found.Changes;
        }

        return found.Counted;
    }

    /// <inheritdoc/>
    public bool HasUnsharedClones(CollectionId collection) => _options.HasUnsharedClones;

    /// <inheritdoc/>
    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length)
    {
        long blocks = 0;
        MemoryObject? present = Find(collection, id);
        for (long block = offset / StoreLimits.BlockSize; block * StoreLimits.BlockSize < offset + length; block++)
        {
            blocks +=
                present is not null && present.Blocks.TryGet(block, out MemoryBlock old) && old.References == 1 ? 0 : 1;
        }

        return new SpaceUse(blocks * StoreLimits.BlockSize, blocks * StoreLimits.BlockSize);
    }

    /// <inheritdoc/>
    public StoredSize Measure(
        CollectionId collection,
        ObjectId id,
        ObjectId? newer,
        long offset = 0,
        long length = long.MaxValue
    )
    {
        if (Find(collection, id) is not { } found)
        {
            return default;
        }

        MemoryObject? other = newer is null ? null : Find(collection, newer);
        (long first, long end) = StoreLimits.BlocksOf(offset, length, (found.Size / StoreLimits.BlockSize) + 1);
        long blocks = 0,
            own = 0;
        for (int i = found.Blocks.LowerBound(first); i < found.Blocks.Count && found.Blocks.KeyAt(i) < end; i++)
        {
            bool isShared =
                other is not null
                && other.Blocks.TryGet(found.Blocks.KeyAt(i), out MemoryBlock same)
                && ReferenceEquals(same, found.Blocks.ValueAt(i));
            blocks++;
            own += isShared ? 0 : 1;
        }

        return new StoredSize(blocks * StoreLimits.BlockSize, own * StoreLimits.BlockSize);
    }

    /// <inheritdoc/>
    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes)
    {
        changes.Clear();
        var changed = new SortedSet<long>();
        AddUnshared(Find(collection, id), Find(collection, older), changed);
        AddUnshared(Find(collection, older), Find(collection, id), changed);
        foreach (long offset in changed.Select(block => block * StoreLimits.BlockSize))
        {
            if (changes.Count > 0 && changes[^1].Offset + changes[^1].Length == offset)
            {
                changes[^1] = changes[^1] with { Length = changes[^1].Length + StoreLimits.BlockSize };
            }
            else
            {
                changes.Add(new DataExtent(offset, StoreLimits.BlockSize));
            }
        }
    }

    /// <inheritdoc/>
    public void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places)
    {
        places.Clear();
        MemoryObject? found = Find(collection, id);
        for (int i = 0; i < places.Length && found is not null; i++)
        {
            if (found.Blocks.TryGet(firstBlock + i, out MemoryBlock block))
            {
                places[i] = block.Place ??= new BlockPlace(++_disk.LastAddress, block.ComputeChecksum());
            }
        }
    }

    private static void AddUnshared(MemoryObject? one, MemoryObject? other, SortedSet<long> blocks)
    {
        for (int i = 0; i < one?.Blocks.Count; i++)
        {
            long block = one.Blocks.KeyAt(i);
            if (other is null || !other.Blocks.TryGet(block, out MemoryBlock same) || same != one.Blocks.ValueAt(i))
            {
                blocks.Add(block);
            }
        }
    }

    private static SpaceUse Count(MemoryCollection collection)
    {
        long blocks = 0;
        HashSet<MemoryBlock>? shared = null;
        for (int i = 0; i < collection.Objects.Count; i++)
        {
            SortedMap<long, MemoryBlock, NaturalOrder<long>> of = collection.Objects.ValueAt(i).Blocks;
            for (int j = 0; j < of.Count; j++)
            {
                MemoryBlock block = of.ValueAt(j);
                blocks += block.References == 1 || (shared ??= []).Add(block) ? 1 : 0;
            }
        }

        return new SpaceUse(blocks * StoreLimits.BlockSize, blocks * StoreLimits.BlockSize);
    }
}
