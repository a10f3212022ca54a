using System.Globalization;
using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.ObjectStore.Bench;

/// <summary>The step of <c>bench/slow-disk --reads</c>: 4 KiB reads with and without a read cache of a fifth of the
/// data. No data is cached in memory, which would hold all of so small a store.</summary>
internal static class ReadCacheBench
{
    private const int ObjectBytes = 4 << 20;
    private const int Depth = 8;
    private const int WarmUpRounds = 8;

    public static async Task RunAsync(ReactorLoop loop, string folder, ObjectId[] objects, TimeSpan round)
    {
        Meter.PrintHead();
        DiskObjectStore store = await OpenAsync(loop, folder, cacheBytes: 0);
        await ReadAsync(new SkewedLoad(store, objects, 0.9), store, "Zipf 0.9, no cache", round);
        await ReadAsync(new SkewedLoad(store, objects, 0), store, "uniform, no cache", round);
        await store.CloseAsync();

        long cacheBytes = (long)objects.Length * ObjectBytes / 5;
        store = await OpenAsync(loop, folder, cacheBytes);
        await ReadAsync(new SkewedLoad(store, objects, 0), store, "uniform, empty cache", round);
        await store.CloseAsync();

        store = await OpenAsync(loop, folder, cacheBytes);
        for (int i = 0; i < WarmUpRounds; i++)
        {
            await ReadAsync(new SkewedLoad(store, objects, 0.9, i), store, $"Zipf 0.9, cache, round {i + 1}", round);
        }

        await ReadAsync(new SkewedLoad(store, objects, 0), store, "uniform, warm cache", round);
        await store.CloseAsync();
    }

    private static async Task ReadAsync(Load load, DiskObjectStore store, string name, TimeSpan duration)
    {
        ReadCacheFigures before = store.ReadCache ?? default;
        await load.RunAsync(name, duration, 4096);
        if (store.ReadCache is { } after)
        {
            (long hits, long misses) = (after.Hits - before.Hits, after.Misses - before.Misses);
            Console.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"  {100.0 * hits / (hits + misses):F0} % hits; the cache holds {after.HeldBytes >> 20} of "
                        + $"{after.CapacityBytes >> 20} MiB, and has met {after.Errors} errors"
                )
            );
        }
    }

    private static Task<DiskObjectStore> OpenAsync(ReactorLoop loop, string folder, long cacheBytes)
    {
        string database = Path.Combine(folder, DiskObjectStore.DatabaseName);
        return DiskObjectStore.OpenAsync(
            loop,
            BlockDevices.Open(loop, Path.Combine(folder, DiskObjectStore.BlockFileName)),
            database,
            new DiskStoreOptions
            {
                OpenJournal = () => BlockDevices.Open(loop, Path.Combine(folder, DiskObjectStore.JournalFileName)),
                OpenReadCache = () => cacheBytes > 0 ? BlockDevices.CreateReadCache(loop, database, cacheBytes) : null,
            }
        );
    }

    /// <summary>Chooses a piece of 256 KiB by Zipf's law, and any block of it. Hot pieces lie all over the
    /// disk.</summary>
    private sealed class SkewedLoad : Load
    {
        private const int PieceBytes = 256 << 10;
        private const int PiecesPerObject = ObjectBytes / PieceBytes;
        private readonly ObjectId[] _objects;
        private readonly int[] _pieces; // by rank
        private readonly double[] _sums; // of the weights up to each rank
        private readonly Random _random;

        public SkewedLoad(DiskObjectStore store, ObjectId[] objects, double exponent, int seed = 100)
            : base(store, Depth)
        {
            (_objects, _random) = (objects, new Random(seed));
            _pieces = [.. Enumerable.Range(0, objects.Length * PiecesPerObject)];
            new Random(1000).Shuffle(_pieces);
            double sum = 0;
            _sums = [.. Enumerable.Range(1, _pieces.Length).Select(rank => sum += Math.Pow(rank, -exponent))];
        }

        protected override void Start(int slot)
        {
            int found = Array.BinarySearch(_sums, _random.NextDouble() * _sums[^1]);
            int piece = _pieces[found < 0 ? ~found : found];
            long offset = (piece % PiecesPerObject * PieceBytes) + (_random.Next(PieceBytes / 4096) * 4096);
            Store.Read(StoreBench.Collection, _objects[piece / PiecesPerObject], offset, 4096, this, (ulong)slot);
        }
    }
}
