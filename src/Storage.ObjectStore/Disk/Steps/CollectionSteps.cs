using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Steps about collections. Loop only.</summary>
internal sealed class CollectionSteps(
    OnodeCache objects,
    ObjectListing listing,
    ObjectSteps whole,
    CollectionLogs logs,
    BlockMaps maps,
    SpaceLedger ledger,
    DirtyState dirty
)
{
    /// <summary>Makes an empty collection unless there is one.</summary>
    public void Create(CollectionId id)
    {
        DiskCollection collection = objects.GetCollection(id);
        if (!collection.Exists)
        {
            collection.Exists = true;
            dirty.Mark(collection);
        }
    }

    /// <summary>Removes a collection with all its objects and its log.</summary>
    public void Remove(CollectionId id)
    {
        if (objects.FindCollection(id) is not { } collection)
        {
            return;
        }

        var names = new List<ObjectId>();
        listing.ListObjects(id, null, int.MaxValue, names);
        foreach (ObjectId name in names)
        {
            Onode onode = whole.Load(collection, name);
            (long Units, long Saved) before = ledger.Measure();
            maps.Bury(onode);
            ledger.Charge(onode, before);
        }

        logs.Forget(collection);
        collection.Exists = false;
        dirty.Mark(collection);
    }

    /// <summary>Moves the objects whose hash ends in given bits. They are one run in the order of ids, and the same run
    /// when the journal is replayed.</summary>
    public void Split(in TransactionStep step)
    {
        int bitCount = (int)step.Offset;
        uint bits = (uint)step.Length;
        DiskCollection destination = objects.FindCollection(step.DestinationCollection)!;
        DiskCollection source = objects.FindCollection(step.Collection)!;
        ledger.BookOf(source).Split(bits, bitCount, ledger.BookOf(destination));
        destination.HasUnsharedClones |= source.HasUnsharedClones;
        ObjectId? next = null;
        foreach (ObjectId id in ListFrom(source, bits, bitCount))
        {
            if (!PgSplit.Holds(id.Hash, bits, bitCount))
            {
                next = id;
                break;
            }

            Onode moved = whole.Load(source, id),
                target = whole.Load(destination, id);
            (long Units, long Saved) before = ledger.Measure();
            whole.Move(moved, target);
            ledger.Charge(target, before); // for what was there
        }

        // The book knows only some bits of the hash, and has estimated the share of a finer run. What the estimates
        // have left goes with the last object that has those bits.
        if (
            bitCount > SpaceBook.KeyBits
            && !SharesBookEntry(next, bits)
            && !SharesBookEntry(ListFrom(source, bits, SpaceBook.KeyBits).FirstOrDefault(), bits)
        )
        {
            ledger.BookOf(source).Split(bits, SpaceBook.KeyBits, ledger.BookOf(destination));
        }
    }

    private static bool SharesBookEntry(ObjectId? id, uint bits) =>
        id is not null && PgSplit.Holds(id.Hash, bits, SpaceBook.KeyBits);

    /// <summary>The objects with a name, from the first one on whose hash could end in given bits. Those that were
    /// returned may be moved meanwhile.</summary>
    private IEnumerable<ObjectId> ListFrom(DiskCollection collection, uint bits, int bitCount)
    {
        var names = new List<ObjectId>();
        var from = new ObjectId("", bitCount == 32 ? bits : bits & ((1u << bitCount) - 1), 0);

        // Most runs are short, so the pages begin small.
        for (int page = 16; ; page = Math.Min(page * 2, 1024))
        {
            names.Clear();
            bool hasMore = listing.ListObjects(collection.Id, from, page, names);
            foreach (ObjectId id in names.SkipLast(hasMore ? 1 : 0).Where(static id => id.Name.Length > 0))
            {
                yield return id;
            }

            if (!hasMore)
            {
                yield break;
            }

            from = names[^1];
        }
    }
}
