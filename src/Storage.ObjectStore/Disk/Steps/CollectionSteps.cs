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
        const int Page = 1024;
        int bitCount = (int)step.Offset;
        uint bits = (uint)step.Length;
        DiskCollection destination = objects.FindCollection(step.DestinationCollection)!;
        DiskCollection source = objects.FindCollection(step.Collection)!;
        ledger.BookOf(source).Split(bits, bitCount, ledger.BookOf(destination));
        var names = new List<ObjectId>();
        var from = new ObjectId("", bitCount == 32 ? bits : bits & ((1u << bitCount) - 1), 0);
        bool more = true;
        while (more)
        {
            names.Clear();
            more = listing.ListObjects(step.Collection, from, Page, names);
            foreach (ObjectId id in names)
            {
                if (!PgSplit.Holds(id.Hash, bits, bitCount))
                {
                    return;
                }

                if (id.Name.Length > 0)
                {
                    Onode moved = whole.Load(source, id),
                        target = whole.Load(destination, id);
                    (long Units, long Saved) before = ledger.Measure();
                    whole.Move(moved, target);
                    ledger.Charge(target, before); // for what was there
                }
            }

            from = more ? names[^1] : from;
        }
    }
}
