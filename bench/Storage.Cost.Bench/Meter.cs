using System.Globalization;
using System.Runtime.InteropServices;
using Storage.ObjectStore.Disk;
using Storage.Reactor.Virtual;

namespace Storage.Cost.Bench;

/// <summary>Counts what a cluster on virtual time does, and prints a line of sums for each phase.</summary>
internal sealed partial class Meter(bool countsInstructions)
{
    private long _ownBytes;

    public VirtualLoop Loop { get; } = new();

    public List<DiskObjectStore> Stores { get; } = [];

    public long Messages { get; set; }

    public long DiskReads { get; set; }

    public long DiskWrites { get; set; }

    /// <summary>Lets virtual time pass for a disk or a link. The timer is not counted as the product's.</summary>
    public void After(int microseconds, Action<object?> callback, object state)
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        Loop.Schedule(TimeSpan.FromMicroseconds(microseconds), callback, state);
        _ownBytes += GC.GetAllocatedBytesForCurrentThread() - before;
    }

    public void Run(Func<Task> work) => Loop.Run(work, TimeSpan.FromMinutes(10));

    /// <summary>Lets write-back go at its own pace. A checkpoint of metadata alone would wait for minutes.</summary>
    public void Rest()
    {
        Loop.RunFor(TimeSpan.FromSeconds(15));
        Stores.ForEach(store => Run(store.CheckpointAsync));
    }

    /// <summary>Runs a load once to warm up, and once more counted, with the later work that its writes cause.
    /// </summary>
    /// <param name="name">The row's name.</param>
    /// <param name="count">Its requests.</param>
    /// <param name="writes">They change data.</param>
    /// <param name="prepare">Makes the requests, which is not counted, and gives what runs them.</param>
    /// <param name="leadIn">For so long the load has run when the count begins.</param>
    public void Measure(string name, int count, bool writes, Func<Func<Task>> prepare, TimeSpan leadIn = default)
    {
        Run(prepare());
        Rest();
        for (TimeSpan end = Loop.Now + leadIn; Loop.Now < end; )
        {
            Run(prepare());
        }

        Run(() => Task.WhenAll(Stores.Select(store => store.CheckpointAsync())));
        Loop.RunFor(TimeSpan.FromMilliseconds(1)); // what the checkpoints have freed goes back
        Func<Task> load = prepare();
        Count($"{name}/load", count, () => Run(load));
        if (writes)
        {
            Count($"{name}/later", count, Rest);
        }
    }

    // By this process to any file, and so by RocksDB too.
    private static long BytesWritten() =>
        long.Parse(
            File.ReadLines("/proc/self/io").First(line => line.StartsWith("wchar:", StringComparison.Ordinal))[6..],
            CultureInfo.InvariantCulture
        );

    [LibraryImport("callgrind", EntryPoint = "begin_count")]
    private static partial void BeginCount();

    [LibraryImport("callgrind", EntryPoint = "end_count", StringMarshalling = StringMarshalling.Utf8)]
    private static partial void EndCount(string name);

    private void Count(string phase, int requests, Action work)
    {
        GC.TryStartNoGCRegion(64 << 20); // its end throws if there was a collection after all
        long written = BytesWritten();
        (Messages, DiskReads, DiskWrites, _ownBytes) = (0, 0, 0, GC.GetAllocatedBytesForCurrentThread());
        if (countsInstructions)
        {
            BeginCount();
        }

        work();
        long allocated = GC.GetAllocatedBytesForCurrentThread() - _ownBytes;
        written = BytesWritten() - written;
        if (countsInstructions)
        {
            EndCount(phase);
        }

        GC.EndNoGCRegion();
        Console.WriteLine(string.Join('\t', phase, requests, Messages, DiskReads, DiskWrites, written, allocated));
    }
}
