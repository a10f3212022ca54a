using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Measures objects and adds them up by counter. This defines what the counters say: a live object counts with all its
/// blocks. A clone counts if the live object's snapshot set names it, with the blocks that it does not share with the
/// next clone of that set, or with the live object if it is the newest.
/// </summary>
/// <param name="store">The PG's <see cref="GroupState.Content"/>.</param>
/// <param name="collection">The PG's collection.</param>
internal sealed class UsageTally(IObjectStore store, CollectionId collection)
{
    private readonly SortedDictionary<(ulong Volume, ulong Snapshot), (long Objects, long Bytes)> _sums = [];

    /// <summary>Objects and clones that were measured.</summary>
    public int Measured { get; private set; }

    /// <summary>The sums, in the order of a table.</summary>
    public IEnumerable<VolumeSum> Sums =>
        _sums.Select(sum => new VolumeSum(sum.Key.Volume, sum.Key.Snapshot, sum.Value.Objects, sum.Value.Bytes));

    /// <summary>Adds an object with all its clones, if it is a live data object of a volume.</summary>
    public void Add(ObjectId id)
    {
        if (id.Snapshot == ObjectId.NoSnapshot && VolumeObjects.TryParseData(id.Name, out ulong volume))
        {
            Add(new ObjectExtent(id, volume), 1);
        }
    }

    /// <summary>Adds (sign 1) or subtracts (sign -1) a part of an object and its clones.</summary>
    public void Add(ObjectExtent extent, int sign)
    {
        ObjectId head = extent.Head;
        SnapSet set = SnapSet.ReadOrEmpty(store, collection, head);
        if (!set.IsTombstone)
        {
            Measure(head, null);
        }

        for (int i = 0; i < set.Clones.Length; i++)
        {
            if (extent.UnchangedClones?.Contains(set.Clones[i].Id) != true)
            {
                Measure(head.WithSnapshot(set.Clones[i].Id), head.WithSnapshot(set.VersionAfter(i)));
            }
        }

        void Measure(ObjectId id, ObjectId? newer)
        {
            if (OwnBytesOf(id, newer, extent) is { } own)
            {
                (long objects, long bytes) = _sums.GetValueOrDefault((extent.Volume, id.Snapshot));
                _sums[(extent.Volume, id.Snapshot)] = (objects + sign, bytes + (sign * own));
                Measured++;
            }
        }
    }

    // Null for an object that does not count.
    private long? OwnBytesOf(ObjectId id, ObjectId? newer, ObjectExtent extent)
    {
        try
        {
            return store.TryStat(collection, id, out _)
                ? store.Measure(collection, id, newer, extent.Offset, extent.Length).OwnBytes
                : null;
        }
        catch (MalformedDataException)
        {
            return null; // scrub reports a garbled block map, and the transaction that replaces it must go through
        }
    }

    /// <summary>Adds the sums to a table's counters.</summary>
    public void AddTo(UsageTable table, Transaction transaction)
    {
        foreach (VolumeSum sum in Sums)
        {
            table.Add(transaction, in sum);
        }
    }
}

/// <summary>The part of a volume's object and its clones that is to be measured.</summary>
/// <param name="Head">The live object.</param>
/// <param name="Volume">Its volume.</param>
/// <param name="Offset">First byte.</param>
/// <param name="Length">Bytes.</param>
/// <param name="UnchangedClones">Clones that are left out; null for none.</param>
internal sealed record ObjectExtent(
    ObjectId Head,
    ulong Volume,
    long Offset = 0,
    long Length = long.MaxValue,
    HashSet<ulong>? UnchangedClones = null
);
