using System.Globalization;
using System.Runtime.InteropServices;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Reactor.Virtual;

namespace Storage.Cost.Bench;

/// <summary>Counts what a cluster on virtual time does, and prints a line of sums for each phase.</summary>
internal sealed partial class Meter(string folder, bool countsInstructions)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);

    private long _ownBytes;

    public VirtualLoop Loop { get; } = new();

    public List<DiskObjectStore> Stores { get; } = [];

    /// <summary>Null where connections are plain.</summary>
    public MeteredTls? Tls { get; set; }

    /// <summary>True while a volume is filled with one block, and no other data is written.</summary>
    public bool IsFilling { get; set; }

    /// <summary>The data that clients have stored; 0 if it is not known.</summary>
    public long DataBytes { get; set; }

    public long Messages { get; set; }

    public long Packets { get; set; }

    public long DiskReads { get; set; }

    public long DiskWrites { get; set; }

    /// <summary>Given to the disks, without the databases' bytes.</summary>
    public long DiskBytes { get; set; }

    /// <summary>Those of them that went to a file.</summary>
    public long FileBytes { get; set; }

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

    /// <summary>Runs a load once to warm up, and once more counted, with the later work that its writes cause,
    /// and for comparison what an idle cluster does.</summary>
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
        TimeSpan began = Loop.Now;
        Count($"{name}/load", count, () => Run(load));
        TimeSpan length = Loop.Now - began;
        if (writes)
        {
            Count($"{name}/later", count, Rest);
        }

        // The same stretch of the daemons' periodic work, so that a round which fell into the load falls into this too.
        Loop.RunFor(s_period - TimeSpan.FromTicks((Loop.Now - began).Ticks % s_period.Ticks));
        Count($"{name}/idle-load", count, () => Loop.RunFor(length));
        if (writes)
        {
            Count($"{name}/idle-later", count, Rest);
        }
    }

    [LibraryImport("callgrind", EntryPoint = "begin_count")]
    private static partial void BeginCount();

    [LibraryImport("callgrind", EntryPoint = "end_count", StringMarshalling = StringMarshalling.Utf8)]
    private static partial void EndCount(string name);

    // By this process to any file, and so by RocksDB too. Its text log is left out, because it is flushed by real time.
    private long BytesWritten() =>
        long.Parse(
            File.ReadLines("/proc/self/io").First(line => line.StartsWith("wchar:", StringComparison.Ordinal))[6..],
            CultureInfo.InvariantCulture
        ) - Directory.EnumerateFiles(folder, "LOG*", SearchOption.AllDirectories).Sum(log => new FileInfo(log).Length);

    private void Count(string phase, int requests, Action work)
    {
        GC.TryStartNoGCRegion(200 << 20); // its end throws if there was a collection after all
        (long written, long blocks) = (BytesWritten(), MetadataDatabase.BlocksReadByThisThread);
        Messages = Packets = DiskReads = DiskWrites = DiskBytes = FileBytes = 0;
        _ownBytes = GC.GetAllocatedBytesForCurrentThread();
        if (countsInstructions)
        {
            BeginCount();
        }

        work();
        long allocated = GC.GetAllocatedBytesForCurrentThread() - _ownBytes;
        written = BytesWritten() - written - FileBytes;
        if (countsInstructions)
        {
            EndCount(phase);
        }

        GC.EndNoGCRegion();
        blocks = MetadataDatabase.BlocksReadByThisThread - blocks;
        long[] sums = [Messages, Packets, DiskReads, DiskWrites, DiskBytes + written, blocks, written, allocated];
        double space = DataBytes == 0 ? 0 : Stores.Sum(store => (double)store.Usage.UsedBytes) / DataBytes;
        Console.WriteLine($"{phase}\t{requests}\t{space:F3}\t{string.Join('\t', sums)}");
    }
}
