using System.Runtime;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Runs the garbage collector often, so that it never stops the loop for long. It stops all threads for as long as it
/// takes to move the young objects that survive, and everything in a cache survives. Left alone, it would run after
/// tens of megabytes, for tens of milliseconds. Loop only.
/// </summary>
internal sealed class CollectorPace
{
    private const long MostCachedPerCollection = 192 << 10;
    private const int TargetPerGarbage = 16;

    // The runtime's thread for full collections ends after 20 idle seconds. If its successor starts late, .NET 10
    // collects with all threads stopped (dotnet/runtime#119383), for some hundred milliseconds on a large heap. So a
    // store that keeps loading metadata keeps that thread alive.
    private const int MostLooksWithoutFull = 16;
    private const int ManyLoads = 1000; // in those looks
    private const long LargeHeap = 48 << 20;

    // Survivors stay young, and are moved again by each collection, until they take about a sixteenth of the young
    // generation's budget. Collections that come more often than that are no shorter.
    private static readonly long s_cachedPerCollection = Math.Min(YoungBudget() / 16, MostCachedPerCollection);
    private (int Count, int Looks, int Loads) _sinceFull;
    private long _cachedSinceCollection;
    private (int Count, long Index) _ended; // of full collections
    private long _leastHeap = long.MaxValue; // since the last full collection began

    private static long LastFullIndex =>
        Math.Max(GC.GetGCMemoryInfo(GCKind.Background).Index, GC.GetGCMemoryInfo(GCKind.FullBlocking).Index);

    /// <summary>Keeps the collector from compacting the whole heap when it is fragmented, which takes up to a
    /// second.</summary>
    public static void AvoidCompaction() => GCSettings.LatencyMode = GCLatencyMode.SustainedLowLatency;

    /// <summary>Begins a full collection, which runs beside the loop.</summary>
    public static void CollectAll() => GC.Collect(2, GCCollectionMode.Forced, blocking: false, compacting: false);

    /// <summary>Counts a load into a cache on the heap, with the bytes that were allocated for it.</summary>
    public void OnCached(int bytes)
    {
        _sinceFull.Loads++;
        _cachedSinceCollection += bytes;
        if (_cachedSinceCollection >= s_cachedPerCollection)
        {
            _cachedSinceCollection = 0;

            // Only a compacting one moves the survivors into the holes among old objects, which nothing else fills.
            // But it would wait for a full one to end.
            bool compacts = !IsCollectingAll();
            GC.Collect(1, GCCollectionMode.Forced, blocking: compacts, compacts);
        }
    }

    /// <summary>Called about once a second. Collections that are asked for do not lead to full ones, so what the
    /// caches have dropped would grow until it had taken their memory.</summary>
    /// <param name="target">The bytes that the process should have.</param>
    public void WatchHeap(long target)
    {
        long heap = GC.GetTotalMemory(forceFullCollection: false);
        _leastHeap = Math.Min(_leastHeap, heap);
        _sinceFull = _sinceFull.Count == GC.CollectionCount(2) ? _sinceFull : (GC.CollectionCount(2), 0, 0);
        bool keepsAlive =
            ++_sinceFull.Looks == MostLooksWithoutFull && _sinceFull.Loads > ManyLoads && heap > LargeHeap;
        if (!IsCollectingAll() && (keepsAlive || heap - _leastHeap > target / TargetPerGarbage))
        {
            (_leastHeap, _ended.Index) = (heap, LastFullIndex);
            CollectAll();
        }
    }

    private static long YoungBudget()
    {
        object? setting = GC.GetConfigurationVariables().GetValueOrDefault("GCGen0MaxBudget");
        return setting is long bytes and > 0 ? bytes : long.MaxValue;
    }

    // A full collection is counted when it begins, and described when it has ended.
    private bool IsCollectingAll()
    {
        int begun = GC.CollectionCount(2);
        if (begun != _ended.Count)
        {
            long index = LastFullIndex;
            _ended = index == _ended.Index ? _ended : (begun, index);
        }

        return begun != _ended.Count;
    }
}
