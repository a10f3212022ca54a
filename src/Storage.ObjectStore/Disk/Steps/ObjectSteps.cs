using Storage.Cluster;
using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>Steps about an object as a whole: it comes, it moves, its attributes. Loop only.</summary>
internal sealed class ObjectSteps(
    OnodeCache objects,
    CheckpointSnapshot snapshot,
    BlockMaps maps,
    SpaceLedger ledger,
    StoreNumbers numbers,
    DirtyState dirty
)
{
    /// <summary>As <see cref="OnodeCache.Load"/>, for a caller who is about to change it.</summary>
    public Onode Load(DiskCollection collection, ObjectId id)
    {
        Onode onode = objects.Load(collection, id);
        snapshot.Freeze(onode);
        return onode;
    }

    /// <summary>Makes an empty object unless there is one.</summary>
    public void Create(Onode onode)
    {
        if (!onode.Exists)
        {
            onode.Exists = true;
            onode.Number = numbers.Next();
            dirty.Unsettle(onode);
        }
    }

    /// <summary>Sets an attribute to a copy of a value.</summary>
    public void SetAttribute(Onode onode, string name, ReadOnlySpan<byte> value)
    {
        onode.Attributes.Set(name, value);
        dirty.Mark(onode);
    }

    public void RemoveAttribute(Onode onode, string name)
    {
        if (onode.Exists && onode.Attributes.Remove(name))
        {
            dirty.Mark(onode);
        }
    }

    /// <summary>Gives an object another name: one key of the database, for its blocks and its omap are stored under
    /// numbers that do not change.</summary>
    public void Move(Onode source, Onode target)
    {
        if (target.Exists)
        {
            maps.Bury(target);
        }

        Invariant.Holds(source.Exists);
        target.Exists = true;
        target.Number = source.Number;
        target.OmapNumber = source.OmapNumber;
        target.Size = source.Size;
        target.Attributes = source.Attributes;
        target.Chunks = source.Chunks;
        target.PersistedChunks = source.PersistedChunks;
        target.Omap = source.Omap;
        target.OmapPersisted = source.OmapPersisted;
        target.OverlayBlocks = source.OverlayBlocks;
        foreach (Chunk? chunk in target.Chunks)
        {
            if (chunk is not null)
            {
                chunk.Owner = target;
            }
        }

        source.OverlayBlocks = 0;
        maps.Empty(source);
        dirty.Unsettle(target);
    }

    /// <summary>Enters a moved object in the book of the collection that it is in now. It moved on its own, and shares
    /// nothing with those that stay.</summary>
    /// <param name="from">Where it was.</param>
    /// <param name="hash">That of its old name.</param>
    /// <param name="moved">The object.</param>
    public void MoveSpace(DiskCollection from, uint hash, Onode moved)
    {
        long units = 0,
            saved = 0;
        for (int i = 0; i < OnodeCache.ChunkCount(moved); i++)
        {
            if (objects.GetChunk(moved, i, create: false) is { } chunk)
            {
                units += chunk.OverlayCount + chunk.Units.Count;
                foreach (ChunkBlob slot in chunk.Blobs ?? [])
                {
                    units += slot.Blob.Units;
                    saved += slot.Blob.Blocks - slot.Blob.Units;
                }
            }
        }

        ledger.BookOf(from).Add(hash, -units, -saved);
        ledger.BookOf(moved.Collection).Add(moved.Name.Hash, units, saved);
    }
}
