using Storage.Cluster;

namespace Storage.ObjectStore.Memory;

/// <summary>
/// The fetcher of a <see cref="MemoryObjectStore"/>. Everything is in memory there, so it only makes callers wait. Each
/// call is drawn anew, as with a cache so small that it may have lost what was fetched a moment ago.
/// </summary>
/// <param name="share">The share of calls that wait, from 0 to 1.</param>
/// <param name="random">Decides which calls wait.</param>
/// <param name="delay">Completes a wait after the time of a read.</param>
internal sealed class SimulatedMisses(double share, Random random, Action<FetchWait> delay) : IMetadataFetcher
{
    public long Fetches { get; private set; }

    public long BlockingReads => 0;

    public void FetchObject(
        CollectionId collection,
        ObjectId id,
        long offset,
        long length,
        DataUse use,
        FetchWait wait
    ) => Draw(wait);

    public void FetchOmap(CollectionId collection, ObjectId id, ReadOnlySpan<byte> key, int entries, FetchWait wait) =>
        Draw(wait);

    public void FetchForOmapChange(CollectionId collection, ObjectId id, FetchWait wait) => Draw(wait);

    public void FetchListing(CollectionId collection, ObjectId? first, int limit, FetchWait wait) => Draw(wait);

    private void Draw(FetchWait wait)
    {
        if (share > 0 && !ReferenceEquals(wait, FetchWait.None) && random.NextDouble() < share)
        {
            Fetches++;
            wait.Add();
            delay(wait);
        }
    }
}
