using System.Globalization;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.ObjectStore.Bench;

/// <summary>The steps of the benchmark of large stores. Each one runs in a process of its own.</summary>
internal static class LargeBench
{
    private const long SmallSetBytes = 2L << 30;
    private static readonly TimeSpan s_unlimited = TimeSpan.FromDays(1);

    /// <summary>Runs a step.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(string step, string[] args)
    {
        try
        {
            LargeSettings settings = LargeSettings.Parse(args);
            if (step == "restart")
            {
                RestartBench.Run(settings, args);
                return 0;
            }

            Func<ReactorLoop, LargeSettings, Task> run = step switch
            {
                "fill" => FillAsync,
                "share" => ShareAsync,
                "measure" => MeasureAsync,
                RestartBench.ChildStep => RestartBench.ServeAsync,
                _ => throw new FormatException($"unknown step {step}"),
            };
            using var loop = new ReactorLoop();
            HugePages.StartMerging(Console.Error.WriteLine); // as in an OSD
            LoopProbe.Start(loop);
            loop.Run(() => run(loop, settings));
            return 0;
        }
        catch (FormatException error)
        {
            Console.Error.WriteLine(error.Message + "\n\n" + LargeSettings.Usage);
            return 2;
        }
    }

    private static async Task FillAsync(ReactorLoop loop, LargeSettings settings)
    {
        if (settings.Objects == 0 == (settings.StoredBytes == 0))
        {
            throw new FormatException("fill needs either --stored or --objects");
        }

        var contents = new LargeStore(
            Math.Max(settings.Objects, settings.StoredBytes / settings.ObjectBytes),
            settings.ObjectBytes
        );

        // Beside the objects, there is room for the journal and for one block of each of ten clones.
        long roomy = (long)(contents.Objects * (contents.ObjectBytes + (10.0 * 4096)) / 0.85) + (1L << 30);
        MadeUpDevice.Format(settings.Folder, settings.DiskBytes > 0 ? settings.DiskBytes : roomy);
        PrintFillingHead();
        DiskObjectStore store = await LargeStore.OpenAsync(loop, settings, isFilling: true);
        var create = new Transaction();
        for (uint group = 0; group < LargeStore.Groups; group++)
        {
            create.CreateCollection(LargeStore.CollectionOf(group));
        }

        store.Submit(create, null, 0);
        var memory = new MemoryProbe(loop, settings.MemoryBytes);
        await new FillLoad(store, contents).RunAsync("fill", s_unlimited, 0);
        memory.Print(store);
        await store.CloseAsync();
        contents.Save(settings.Folder);
        contents.Print(settings.Folder);
    }

    private static async Task ShareAsync(ReactorLoop loop, LargeSettings settings)
    {
        LargeStore contents = LargeStore.Load(settings.Folder);
        PrintFillingHead();
        DiskObjectStore store = await LargeStore.OpenAsync(loop, settings, isFilling: true);
        var memory = new MemoryProbe(loop, settings.MemoryBytes);
        long changed = ((contents.Objects * settings.ChangedPercent) + 99) / 100;
        for (int i = 0; i < settings.Snapshots; i++)
        {
            string name = string.Create(
                CultureInfo.InvariantCulture,
                $"writes after snapshot {contents.Snapshots + 1}"
            );
            await new ShareLoad(store, contents, changed).RunAsync(name, s_unlimited, 0);
            contents = contents with { Snapshots = contents.Snapshots + 1, Clones = contents.Clones + changed };
            contents.Save(settings.Folder);
        }

        memory.Print(store);
        await store.CloseAsync();
        contents.Print(settings.Folder);
    }

    private static async Task MeasureAsync(ReactorLoop loop, LargeSettings settings)
    {
        LargeStore contents = LargeStore.Load(settings.Folder);
        Console.WriteLine(
            "Made up: the size of the disk. Data is read and written for real, but all of it lies in the same 512 MiB."
        );
        contents.Print(settings.Folder);
        Meter.PrintHead();
        DiskObjectStore store = await LargeStore.OpenAsync(loop, settings, isFilling: false);
        var memory = new MemoryProbe(loop, settings.MemoryBytes);
        using var idle = new IdleProbe();
        long few = Math.Min(contents.Objects, SmallSetBytes / contents.ObjectBytes);

        async Task<double> RateAsync(string name, long objects, bool writes, TimeSpan duration)
        {
            var load = new RandomBlockLoad(store, contents, objects, settings.Depth, writes);
            (long fetches, long blocking) = (store.Fetcher.Fetches, store.Fetcher.BlockingReads);
            long read = Meter.BytesRead();
            TimeSpan stolen = Meter.StolenTime();
            idle.TakeStalls();
            await LoopProbe.PassAsync(); // the loop has waited for that answer
            LoopProbe.TakeStalls([]);
            await load.RunAsync(name, duration, 4096);
            double kibibytes = (Meter.BytesRead() - read) / 1024.0 / (load.Rate * duration.TotalSeconds);
            Console.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"  {store.Fetcher.Fetches - fetches} fetches, {store.Fetcher.BlockingReads - blocking} reads that "
                        + $"blocked the loop; {kibibytes:F1} KiB read from the disk for each operation; "
                        + $"{LoopProbe.TakeStalls(idle.TakeStalls())}; the host withheld "
                        + $"{(Meter.StolenTime() - stolen).TotalMilliseconds:F0} ms"
                )
            );
            return load.Rate;
        }

        await new TouchLoad(store, contents, few).RunAsync("warm-up: each object", s_unlimited, 4096);
        await RateAsync(
            "warm-up: reads",
            few,
            writes: false,
            TimeSpan.FromSeconds(Math.Min(15, settings.WarmUp.TotalSeconds))
        );
        await RateAsync("warm-up: writes", few, writes: true, TimeSpan.FromSeconds(2));
        await store.CheckpointAsync();
        double nearReads = await RateAsync("4 KiB random read, 2 GiB", few, writes: false, settings.Duration);
        double nearWrites = await RateAsync("4 KiB random write, 2 GiB", few, writes: true, settings.Duration);
        await store.CheckpointAsync();
        long all = contents.Objects;
        await RateAsync("warm-up: writes", all, writes: true, TimeSpan.FromSeconds(4));
        await store.CheckpointAsync();
        await TouchSpacePagesAsync(loop, store);
        await Task.Run(() => LargeStore.PreparePageCache(settings)); // twice: a kernel may drop idle pages
        await new TouchLoad(store, contents, all).RunAsync("warm-up: each object", s_unlimited, 4096);
        await Task.Run(() => LargeStore.PreparePageCache(settings));
        await RateAsync("warm-up: reads", all, writes: false, settings.WarmUp);
        double reads = await RateAsync("4 KiB random read, everything", all, writes: false, settings.Duration);
        double writes = await RateAsync("4 KiB random write, everything", all, writes: true, settings.Duration);
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"  everything against 2 GiB: reads {100 * reads / nearReads:F0} %, writes "
                    + $"{100 * writes / nearWrites:F0} %; the column 'pause' has the longest stall of the loop"
            )
        );
        memory.Print(store);
        await store.CloseAsync();
    }

    // Random writes would need minutes to bring the cache of pages to where it stays.
    private static async Task TouchSpacePagesAsync(ReactorLoop loop, DiskObjectStore store)
    {
        for (int page = 0; page < SpaceMap.PagesOf(store.Space.Map.Units); page++)
        {
            store.Space.Pages.Get(page);
            if (page % 1024 == 0)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(1), loop.TimeProvider);
            }
        }
    }

    private static void PrintFillingHead()
    {
        Console.WriteLine(
            "Made up: data is neither written nor checksummed, small writes go straight to their place, and the "
                + "journal is not synced. Transactions, checkpoints and the database are real."
        );
        Meter.PrintHead();
    }
}
