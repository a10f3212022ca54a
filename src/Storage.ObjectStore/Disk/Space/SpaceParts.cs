using Storage.ObjectStore.Metadata;

namespace Storage.ObjectStore.Disk;

/// <summary>The parts of the space map, known to each other. Loop only.</summary>
internal sealed class SpaceParts
{
    private readonly SpaceSummary _summary;
    private readonly SpaceRecordWriter _records;
    private readonly Func<long> _budget;

    /// <summary>Makes the parts; <see cref="Resume"/> has to follow.</summary>
    /// <param name="threads">Read pages.</param>
    /// <param name="database">Has the pages.</param>
    /// <param name="records">Caches them as bytes.</param>
    /// <param name="units">Of the disk.</param>
    /// <param name="options">The store's.</param>
    /// <param name="memoryTarget">Tells that of the process in bytes, or 0. Pages get 1/32 of it.</param>
    /// <param name="health">Learns of reads that fail.</param>
    public SpaceParts(
        FetchThreads threads,
        MetadataDatabase database,
        RecordCache records,
        long units,
        DiskStoreOptions options,
        Func<long> memoryTarget,
        StoreHealth health
    )
    {
        _summary = new SpaceSummary(SpaceMap.PagesOf(units));
        _records = new SpaceRecordWriter(SpaceMap.PagesOf(units));
        _budget = () => memoryTarget() is > 0 and long target ? target / 32 : options.SpaceCacheBytes;
        Changes = new SpaceChanges(_records);
        Pages = new SpacePages(database, records, _summary, Changes, _budget, health);
        Fetcher = new SpacePageFetcher(database, threads, Pages, health);
        Map = new SpaceMap(units, options.FirstUnit, _summary, Pages, Fetcher, Changes);
    }

    public SpaceMap Map { get; }

    public SpacePages Pages { get; }

    public SpacePageFetcher Fetcher { get; }

    public SpaceChanges Changes { get; }

    /// <summary>True if the pages that wait for a checkpoint take all the memory that pages may have.</summary>
    public bool NeedsCheckpoint => Changes.PinnedBytes > 1 << 20 && Changes.PinnedBytes > _budget();

    /// <summary>At a mount: goes on from the last checkpoint.</summary>
    /// <param name="state">Its sums.</param>
    /// <param name="summary">The byte of each page that the disk had then.</param>
    public void Resume(SpaceState state, ReadOnlySpan<byte> summary)
    {
        for (int page = 0; page < summary.Length; page++)
        {
            _summary.Set(page, summary[page]);
        }

        _records.Resume(state, summary);
        Map.Resume(state.Units, state.Allocated);
    }
}
