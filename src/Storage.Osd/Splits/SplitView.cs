using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>A store as it will be when all objects of split PGs are moved: a call about an object goes to the
/// collection that the object lies in now. An object and its clones have one hash, and so lie in one
/// collection.</summary>
/// <param name="store">The real store.</param>
/// <param name="splits">Knows where objects lie.</param>
internal sealed class SplitView(IObjectStore store, PendingSplits splits) : IObjectStore, IMetadataFetcher
{
    private readonly Transaction _redirected = new();

    public event Action<Exception>? Failed
    {
        add => store.Failed += value;
        remove => store.Failed -= value;
    }

    public StoreUsage Usage => store.Usage;

    public IMetadataFetcher Fetcher => this;

    public long Fetches => store.Fetcher.Fetches;

    public long BlockingReads => store.Fetcher.BlockingReads;

    /// <summary>An object's space counts for the collection that it lies in, so the sum over a pool is right.</summary>
    public SpaceUse GetUse(CollectionId collection) => store.GetUse(collection);

    public IReadOnlyList<CollectionId> ListCollections() => store.ListCollections();

    public bool HasUnsharedClones(CollectionId collection) =>
        store.HasUnsharedClones(collection) || splits.SourcesOf(collection).Any(store.HasUnsharedClones);

    public LogRange GetLog(CollectionId collection) => store.GetLog(collection);

    public void ReadLog(CollectionId collection, List<ReadOnlyMemory<byte>> records) =>
        store.ReadLog(collection, records);

    public void Submit(Transaction transaction, IStoreCompletion? completion, ulong token)
    {
        try
        {
            foreach (TransactionStep original in transaction.Steps)
            {
                TransactionStep step = original;
                if (step.Object is { } id)
                {
                    Invariant.Holds(id.SortHash < splits.EndOf(step.Collection), "a PG changes its child's object");
                    step.Collection = splits.Locate(step.Collection, id);
                }

                if (step.Code == TransactionCode.Move)
                {
                    step.DestinationCollection = splits.Locate(step.DestinationCollection, step.Destination!);
                }

                _redirected.Append(in step, step.Data);
            }

            store.Submit(_redirected, completion, token);
        }
        finally
        {
            _redirected.Clear();
        }
    }

    public bool TryMend(
        CollectionId collection,
        ObjectId id,
        long offset,
        BufferSegment content,
        long unknownFrom,
        long unknownTo,
        Transaction transaction
    )
    {
        // The steps name the PG's collection, as all steps do that come to Submit.
        var steps = new Transaction();
        bool isMended = store.TryMend(
            splits.Locate(collection, id),
            id,
            offset,
            content,
            unknownFrom,
            unknownTo,
            steps
        );
        foreach (TransactionStep step in steps.Steps)
        {
            transaction.Append(step with { Collection = collection }, step.Data);
        }

        steps.Clear();
        return isMended;
    }

    public bool ListObjects(CollectionId collection, ObjectId? from, int limit, List<ObjectId> objects)
    {
        int first = objects.Count;
        for (ulong at = from?.SortHash ?? 0; at < splits.EndOf(collection); from = ObjectId.FirstAt((uint)at))
        {
            (CollectionId holder, at) = splits.SegmentAt(collection, at);

            // One object more than is wanted tells whether others follow.
            int wanted = (int)Math.Min(int.MaxValue, limit + 1L - (objects.Count - first));
            store.ListObjects(holder, from, wanted, objects);
            while (objects.Count > first && objects[^1].SortHash >= at)
            {
                objects.RemoveAt(objects.Count - 1);
            }

            if (objects.Count - first > limit)
            {
                objects.RemoveAt(objects.Count - 1);
                return true;
            }
        }

        return false;
    }

    public void FetchListing(CollectionId collection, ObjectId? first, int limit, FetchWait wait)
    {
        for (ulong at = first?.SortHash ?? 0; at < splits.EndOf(collection); first = ObjectId.FirstAt((uint)at))
        {
            (CollectionId holder, at) = splits.SegmentAt(collection, at);
            store.Fetcher.FetchListing(holder, first, (int)Math.Min(int.MaxValue, limit + 1L), wait);
        }
    }

    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length) =>
        store.GetGrowth(splits.Locate(collection, id), id, offset, length);

    public bool TryStat(CollectionId collection, ObjectId id, out long size) =>
        store.TryStat(splits.Locate(collection, id), id, out size);

    public void Read(
        CollectionId collection,
        ObjectId id,
        long offset,
        int length,
        IReadCompletion completion,
        ulong token
    ) => store.Read(splits.Locate(collection, id), id, offset, length, completion, token);

    public void ListExtents(CollectionId collection, ObjectId id, long offset, long length, List<DataExtent> extents) =>
        store.ListExtents(splits.Locate(collection, id), id, offset, length, extents);

    public StoredSize Measure(
        CollectionId collection,
        ObjectId id,
        ObjectId? newer,
        long offset = 0,
        long length = long.MaxValue
    ) => store.Measure(splits.Locate(collection, id), id, newer, offset, length);

    public void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places) =>
        store.LocateBlocks(splits.Locate(collection, id), id, firstBlock, places);

    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes) =>
        store.ListChanges(splits.Locate(collection, id), id, older, changes);

    public bool TryGetAttribute(CollectionId collection, ObjectId id, string name, out ReadOnlyMemory<byte> value) =>
        store.TryGetAttribute(splits.Locate(collection, id), id, name, out value);

    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes(
        CollectionId collection,
        ObjectId id
    ) => store.GetAttributes(splits.Locate(collection, id), id);

    public bool TryGetOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> key,
        out ReadOnlyMemory<byte> value
    ) => store.TryGetOmap(splits.Locate(collection, id), id, key, out value);

    public bool ListOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> from,
        int limit,
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries
    ) => store.ListOmap(splits.Locate(collection, id), id, from, limit, entries);

    public void FetchObject(
        CollectionId collection,
        ObjectId id,
        long offset,
        long length,
        DataUse use,
        FetchWait wait
    ) => store.Fetcher.FetchObject(splits.Locate(collection, id), id, offset, length, use, wait);

    public void FetchOmap(CollectionId collection, ObjectId id, ReadOnlySpan<byte> key, int entries, FetchWait wait) =>
        store.Fetcher.FetchOmap(splits.Locate(collection, id), id, key, entries, wait);

    public void FetchForOmapChange(CollectionId collection, ObjectId id, FetchWait wait) =>
        store.Fetcher.FetchForOmapChange(splits.Locate(collection, id), id, wait);
}
