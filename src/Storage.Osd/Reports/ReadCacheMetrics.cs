using Storage.ObjectStore;
using Storage.Reactor.Metrics;

namespace Storage.Osd;

/// <summary>What an OSD whose store has a read cache tells <c>osd perf</c> and a scraper about it.</summary>
internal static class ReadCacheMetrics
{
    public static void AddTo(MetricSet set, IObjectStore store)
    {
        if (store is not IReadCachingStore { ReadCache: not null } caching)
        {
            return;
        }

        Add("capacity_bytes", static cache => cache.CapacityBytes);
        Add("held_bytes", static cache => cache.HeldBytes);
        Add("hits", static cache => cache.Hits);
        Add("misses", static cache => cache.Misses);
        Add("read_bytes", static cache => cache.ReadBytes);
        Add("written_bytes", static cache => cache.WrittenBytes);
        Add("errors", static cache => cache.Errors);

        void Add(string name, Func<ReadCacheFigures, long> read) =>
            set.Add("read_cache_" + name, () => read(caching.ReadCache!.Value));
    }

    public static void Write(MetricPage page, IObjectStore store)
    {
        if (store is not IReadCachingStore { ReadCache: { } cache })
        {
            return;
        }

        page.Gauge("storage_osd_read_cache_capacity_bytes", "What the read cache may take of the fast device")
            .Add(cache.CapacityBytes);
        page.Gauge("storage_osd_read_cache_held_bytes", "Valid copies in the read cache").Add(cache.HeldBytes);
        page.Gauge("storage_osd_read_cache_memory_bytes", "Memory of the read cache's index").Add(cache.MemoryBytes);
        page.Counter("storage_osd_read_cache_lookups_total", "Clients' reads that memory did not answer, without scans")
            .Add(cache.Hits, ("result", "hit"))
            .Add(cache.Misses, ("result", "miss"));
        page.Counter("storage_osd_read_cache_bytes_total", "Data that the read cache has served, and taken in")
            .Add(cache.ReadBytes, ("op", "read"))
            .Add(cache.WrittenBytes, ("op", "write"));
        page.Counter("storage_osd_read_cache_errors_total", "Failed operations and wrong copies of the read cache")
            .Add(cache.Errors);
    }
}
