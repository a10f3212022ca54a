using System.Globalization;
using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.ObjectStore.Bench;

/// <summary>The steps of <c>bench/slow-disk</c>, which puts a slow disk under the store after the first.</summary>
internal static class SlowDiskBench
{
    private const long JournalBytes = 256 << 20; // as an OSD's
    private const long MemoryBytes = 1 << 30;
    private const int BurstWrites = 8000; // a quarter of the journal

    private static readonly ObjectId[] s_objects =
    [
        .. Enumerable
            .Range(0, 256)
            .Select(i => new ObjectId("data." + i.ToString(CultureInfo.InvariantCulture), (uint)(i * 2654435761))),
    ];

    /// <summary>Runs a step.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(string[] args)
    {
        using var loop = new ReactorLoop();
        LoopProbe.Start(loop);
        switch (args)
        {
            case ["fill", var folder, ("inner" or "separate") and var journal]:
                var options = new DiskStoreOptions
                {
                    JournalBytes = JournalBytes,
                    SeparateJournal = journal != "inner",
                };
                DiskObjectStore.Format(folder, 0, Guid.NewGuid(), options);
                loop.Run(() => FillAsync(loop, folder));
                return 0;
            case ["measure", var folder, var text] when int.TryParse(text, CultureInfo.InvariantCulture, out int time):
                loop.Run(() => MeasureAsync(loop, folder, TimeSpan.FromSeconds(time)));
                return 0;
            case ["reads", var folder, var text] when int.TryParse(text, CultureInfo.InvariantCulture, out int time):
                loop.Run(() => ReadCacheBench.RunAsync(loop, folder, s_objects, TimeSpan.FromSeconds(time)));
                return 0;
            case ["move-journal", var folder]:
                DiskObjectStore.MoveJournal(folder);
                return 0;
            default:
                Console.Error.WriteLine("use bench/slow-disk");
                return 2;
        }
    }

    private static async Task FillAsync(ReactorLoop loop, string folder)
    {
        DiskObjectStore store = await OpenAsync(loop, folder);
        var create = new Transaction();
        create.CreateCollection(StoreBench.Collection);
        store.Submit(create, null, 0);
        var fill = new WriteLoad(store, s_objects, 4 << 20, 4, random: false, log: false)
        {
            Operations = s_objects.Length,
        };
        await fill.RunAsync("4 MiB first write QD4", TimeSpan.FromHours(1), 4 << 20);
        await store.CloseAsync();
    }

    private static async Task MeasureAsync(ReactorLoop loop, string folder, TimeSpan duration)
    {
        DiskObjectStore store = await OpenAsync(loop, folder);
        Meter.PrintHead();
        await WriteAsync(store, "warm-up", 1, BurstWrites, TimeSpan.FromSeconds(2));
        await WriteAsync(store, "4 KiB QD1, journal has room", 1, BurstWrites, duration / 3);
        await WriteAsync(store, "4 KiB QD1, without end", 1, long.MaxValue, duration);
        await WriteAsync(store, "4 KiB QD32, without end", 32, long.MaxValue, duration);
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"  the store measured {store.ScatteredWritesPerSecond:F0} scattered writes a second; "
                    + $"{s_objects.Length} objects lie in {store.CountRuns(StoreBench.Collection, s_objects)} runs"
            )
        );
        await store.CloseAsync();
    }

    private static async Task WriteAsync(DiskObjectStore store, string name, int depth, long writes, TimeSpan duration)
    {
        var load = new WriteLoad(store, s_objects, 4096, depth, random: true, log: true) { Operations = writes };
        await load.RunAsync(name, duration, 4096);
        await store.CheckpointAsync();
    }

    private static async Task<DiskObjectStore> OpenAsync(ReactorLoop loop, string folder)
    {
        DiskObjectStore store = await DiskObjectStore.OpenAsync(
            loop,
            BlockDevices.Open(loop, Path.Combine(folder, DiskObjectStore.BlockFileName)),
            Path.Combine(folder, DiskObjectStore.DatabaseName),
            new DiskStoreOptions
            {
                MemoryTargetBytes = MemoryBytes,
                OpenJournal = () => BlockDevices.Open(loop, Path.Combine(folder, DiskObjectStore.JournalFileName)),
            }
        );
        store.Failed += error => throw new IOException("the store failed", error);
        return store;
    }
}
