using Storage.Cluster;

namespace Storage.ObjectStore;

/// <summary>Fetches that are made of several calls of <see cref="IMetadataFetcher"/>.</summary>
public static class MetadataFetching
{
    /// <summary>The most fetches that one transaction or operation starts in a round, however many steps it
    /// has.</summary>
    public const int MostPerRound = 64;

    /// <summary>How many omap entries are fetched for a step that goes through an unknown number of them.</summary>
    public const int OmapEntriesAhead = 1024;

    /// <summary>Fetches whether an object exists, and its attributes.</summary>
    /// <param name="fetcher">The store's.</param>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    public static void FetchAttributes(
        this IMetadataFetcher fetcher,
        CollectionId collection,
        ObjectId id,
        FetchWait wait
    ) => fetcher.FetchObject(collection, id, 0, 0, DataUse.Read, wait);

    /// <summary>Fetches an object with all of its block map.</summary>
    /// <param name="fetcher">The store's.</param>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="use">What will be done with its data.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    public static void FetchWhole(
        this IMetadataFetcher fetcher,
        CollectionId collection,
        ObjectId id,
        DataUse use,
        FetchWait wait
    ) => fetcher.FetchObject(collection, id, 0, long.MaxValue, use, wait);

    /// <summary>Fetches a listing, and in the next round the objects that it names.</summary>
    /// <param name="store">The store.</param>
    /// <param name="collection">The collection.</param>
    /// <param name="first">The first id wanted, or null to start at the beginning.</param>
    /// <param name="limit">The most objects; at least 1.</param>
    /// <param name="use">What will be done with the objects' data; null if only their attributes are needed.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    public static void FetchListedObjects(
        this IObjectStore store,
        CollectionId collection,
        ObjectId? first,
        int limit,
        DataUse? use,
        FetchWait wait
    )
    {
        store.Fetcher.FetchListing(collection, first, limit, wait);
        if (wait.IsPending || ReferenceEquals(wait, FetchWait.None))
        {
            return;
        }

        var ids = new List<ObjectId>();
        store.ListObjects(collection, first, limit, ids);
        foreach (ObjectId id in ids)
        {
            store.Fetcher.FetchObject(collection, id, 0, use is null ? 0 : long.MaxValue, use ?? DataUse.Read, wait);
        }
    }

    /// <summary>Fetches what the steps of a transaction on objects will read.</summary>
    /// <param name="fetcher">The store's.</param>
    /// <param name="steps">The steps, which need not make sense.</param>
    /// <param name="wait">Counts what has to be waited for.</param>
    public static void FetchSteps(this IMetadataFetcher fetcher, ReadOnlySpan<TransactionStep> steps, FetchWait wait)
    {
        long before = fetcher.Fetches;
        for (int i = 0; i < steps.Length && fetcher.Fetches - before < MostPerRound; i++)
        {
            if (steps[i].Object is { } id)
            {
                FetchStep(fetcher, in steps[i], id, wait);
            }
        }
    }

    private static void FetchStep(IMetadataFetcher fetcher, in TransactionStep step, ObjectId id, FetchWait wait)
    {
        CollectionId collection = step.Collection;
        switch (step.Code)
        {
            case TransactionCode.Write or TransactionCode.Zero:
                fetcher.FetchObject(collection, id, step.Offset, step.Length, DataUse.Change, wait);
                break;
            case TransactionCode.Truncate:
                fetcher.FetchObject(collection, id, step.Offset, long.MaxValue, DataUse.Change, wait);
                break;
            case TransactionCode.Remove:
                fetcher.FetchWhole(collection, id, DataUse.Change, wait);
                break;
            case TransactionCode.Clone when step.Destination is { } clone:
                fetcher.FetchWhole(collection, id, DataUse.Share, wait);
                fetcher.FetchOmap(collection, id, default, OmapEntriesAhead, wait);
                fetcher.FetchWhole(collection, clone, DataUse.Change, wait);
                break;
            case TransactionCode.CloneRange when step.Destination is { } target:
                fetcher.FetchObject(collection, id, step.Offset, step.Length, DataUse.Share, wait);
                fetcher.FetchObject(collection, target, step.DestinationOffset, step.Length, DataUse.Change, wait);
                break;
            case TransactionCode.Move when step.Destination is { } name:
                fetcher.FetchWhole(collection, id, DataUse.Read, wait);
                fetcher.FetchWhole(step.DestinationCollection, name, DataUse.Change, wait);
                break;
            case TransactionCode.SetOmap or TransactionCode.RemoveOmap:
                fetcher.FetchForOmapChange(collection, id, wait);
                break;
            case TransactionCode.RemoveOmapRange:
                fetcher.FetchForOmapChange(collection, id, wait);
                fetcher.FetchOmap(collection, id, step.Key.Span, OmapEntriesAhead, wait);
                break;
            default:
                fetcher.FetchAttributes(collection, id, wait);
                break;
        }
    }
}
