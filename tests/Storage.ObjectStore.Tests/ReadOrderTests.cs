using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Memory;
using Storage.Tests.Kit.ObjectStore;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class ReadOrderTests
{
    // An OSD chooses the version that a read shows when it calls the store: the snapshot, and the writes that must be
    // durable before it answers.
    [Theory]
    [InlineData(1, PoolCompression.None)]
    [InlineData(2, PoolCompression.Lz4)]
    public void AReadShowsNoTransactionThatWasSubmittedAfterIt(int seed, PoolCompression compression)
    {
        var random = new Random(seed);
        using var kit = new StoreKit(StoreKit.Small with { WritesOnceAtAnyLoad = true }, inMemory: true)
        {
            Compression = compression,
        };
        var model = new MemoryObjectStore(kit.Loop, new Random(1), new MemoryDisk(), new() { Pool = kit.Pool });
        DiskObjectStore disk = kit.Open();
        var generator = new TransactionGenerator(random, kit.Pool) { Overwrites = 30, Compressible = true };
        var reads = new ComparedReads(kit, model, seed);
        var transaction = new Transaction();
        transaction.CreateCollection(TransactionGenerator.Collections[0]);
        transaction.CreateCollection(TransactionGenerator.Collections[1]);
        for (int step = 0; step < 200; step++, transaction = generator.Next(model))
        {
            disk.MayWriteOnce = step % 3 != 0;
            model.Submit(transaction, null, 0);
            disk.Submit(transaction, null, 0);
            transaction.Clear();
            reads.Start(disk, 6);
            for (int pass = step % 4 == 0 ? random.Next(60) : 0; pass > 0; pass--)
            {
                kit.Loop.Step();
            }
        }

        transaction.Clear();
        reads.AssertEqual();
        kit.Close(disk);
        kit.AssertNoLeaks();
    }
}
