using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Memory;
using Storage.ObjectStore.Offline;
using Storage.Tests.Kit.ObjectStore;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class DifferentialTests
{
    [Theory]
    [Trait("Length", "long")]
    [InlineData(4, PoolCompression.None)]
    [InlineData(8, PoolCompression.Zstd)]
    [InlineData(9, PoolCompression.Lz4)]
    [InlineData(10, PoolCompression.Lz4)]
    [InlineData(11, PoolCompression.Zstd)]
    public void MemoryAndDiskStoreAgreeWithMoreSeeds(int seed, PoolCompression compression) =>
        MemoryAndDiskStoreAgreeAcrossRemountsAndCrashes(seed, compression);

    [Theory]
    [InlineData(1, PoolCompression.None)]
    [InlineData(2, PoolCompression.None)]
    [InlineData(3, PoolCompression.None)]
    [InlineData(5, PoolCompression.Lz4)]
    [InlineData(6, PoolCompression.Zstd)]
    [InlineData(7, PoolCompression.Lz4)]
    [InlineData(16, PoolCompression.None, 0.0)]
    [InlineData(14, PoolCompression.Lz4, 0.0)]
    [InlineData(22, PoolCompression.Zstd, 0.02)]
    [InlineData(1, PoolCompression.None, null, true)]
    [InlineData(5, PoolCompression.Lz4, null, true)]
    [InlineData(3, PoolCompression.None, null, false, true)]
    [InlineData(1, PoolCompression.None, null, false, true)]
    [InlineData(5, PoolCompression.Lz4, null, false, true)]
    [InlineData(16, PoolCompression.None, 0.0, false, true)]
    public void MemoryAndDiskStoreAgreeAcrossRemountsAndCrashes(
        int seed,
        PoolCompression compression,
        double? readCacheFaults = null,
        bool writesOnce = false,
        bool stages = false
    )
    {
        var random = new Random(seed);
        var options = new DiskStoreOptions
        {
            CheckpointInterval = TimeSpan.Zero,
            JournalBytes = 1 << 20,
            DirectWriteBytes = 16 << 10,
            CheckpointBytes = 256 << 10,
            WritesOnceAtAnyLoad = true,
            FlushesForEachCommit = seed % 2 == 0,
            StagesAtAnyLoad = true,
            SeparateJournal = stages,
            DataCacheBytes = seed % 2 * (8 << 20),
            TableCacheBytes = seed / 2 % 2 * (8 << 10),
            Defragmentation = seed % 3 == 2 ? DefragmentationMode.Eager : DefragmentationMode.WhereItPays,
        };
        using var kit = new StoreKit(options, place: (WriteBackPlace)(seed % 3), inMemory: true)
        {
            Compression = compression,
            FlashBytes = readCacheFaults is null ? 0 : 6 * CacheLine.Bytes,
            FlashFaults = readCacheFaults ?? 0,
            DurableLag = stages ? 12 : 0,
        };
        var memory = new MemoryObjectStore(
            kit.Loop,
            new Random(1),
            new MemoryDisk(),
            new MemoryStoreOptions { Pool = kit.Pool }
        );
        DiskObjectStore disk = kit.Open();
        var generator = new TransactionGenerator(random, kit.Pool)
        {
            Overwrites = readCacheFaults is null ? seed % 2 * 30 : 40,
            Compressible = compression != PoolCompression.None,
        };
        bool sawCompressed = false;
        bool sawStaged = false;
        var setup = new Transaction();
        setup.CreateCollection(TransactionGenerator.Collections[0]);
        setup.CreateCollection(TransactionGenerator.Collections[1]);
        memory.Submit(setup, null, 0);
        disk.Submit(setup, null, 0);
        ulong token = 0;
        var log = new CommitLog();
        var reads = new ComparedReads(kit, memory, seed);
        (bool sawHits, bool sawErrors) = (false, false);
        for (int step = 0; step < (readCacheFaults is null ? 300 : 120); step++)
        {
            Transaction transaction = generator.Next(memory);
            if (seed > 11 && step % 2 == 0)
            {
                transaction.PlaceWritesAtOnce();
            }

            memory.Submit(transaction, null, 0);
            disk.MayWriteOnce = writesOnce && step % 4 != 0;
            disk.MayStage = stages && step % 8 != 0;
            disk.Submit(transaction, log, ++token);
            transaction.Clear();
            Assert.True(
                disk.UnitsInNoBook == 0,
                $"seed={seed} step={step}: {disk.UnitsInNoBook} units are in no collection's book"
            );
            sawStaged |= disk.StagedBytes > 0;
            sawCompressed |= disk.Compression.Count > 0;
            if (disk.ReadCache is not null)
            {
                reads.Start(disk, 12);
                reads.AssertEqual();
                sawHits |= disk.ReadCache.Value.Hits > 20;
                sawErrors |= disk.ReadCache.Value.Errors > 0;
            }

            int what = random.Next(60);
            if (what < 8)
            {
                kit.Loop.RunFor(TimeSpan.FromMilliseconds(1));
            }
            else if (what < 11)
            {
                disk.RequestCheckpoint();
            }
            else if (what == 12)
            {
                kit.Close(disk);
                disk = kit.Open();
                StoreCheckReport report = kit.Loop.Run(
                    () => disk.CheckAsync(true, false, problem => Assert.Fail($"seed={seed} step={step}: {problem}")),
                    TimeSpan.FromMinutes(1)
                );
                Assert.True(report.IsClean && report.BlocksVerified == report.Blocks);
            }
            else if (what == 13)
            {
                kit.Settle();
                disk.Abandon();
                disk = kit.Open();
            }

            Assert.True(
                disk.UnitsInNoBook == 0,
                $"seed={seed} step={step}, after {what}: {disk.UnitsInNoBook} units are in no collection's book"
            );
            for (int pass = stages ? random.Next(6) : 0; pass > 0; pass--)
            {
                kit.Loop.Step(); // commits come, while the data disk lags behind
            }

            if (step % 30 == 29)
            {
                string expected = StoreCompare.Describe(kit, memory);
                string actual = StoreCompare.Describe(kit, disk);
                Assert.True(expected == actual, $"seed={seed} step={step}\n--- memory\n{expected}\n--- disk\n{actual}");
            }
        }

        kit.Settle();
        Assert.Null(disk.Failure);

        // A stale copy would be caught by its checksum here, and be counted as an error of a sound device.
        Assert.Equal((readCacheFaults is not null, readCacheFaults > 0), (sawHits, sawErrors));
        Assert.Equal(compression != PoolCompression.None, sawCompressed);
        Assert.Equal(stages, sawStaged);
        Assert.Equal(Enumerable.Range(1, (int)token).Select(i => (ulong)i), log.Committed);
        kit.Close(disk);
        kit.Settle();
        kit.AssertNoLeaks();
    }
}
