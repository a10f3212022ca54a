using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.ObjectStore.Offline;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>The space map that checkpoints store: a mount trusts it, and a check counts it again.</summary>
public sealed class StoredSpaceTests
{
    private const int Objects = 150; // so many that a snapshot takes several slices
    private static readonly CollectionId s_group = new(new PgId(1, 0));

    [Theory]
    [InlineData(1, WriteBackPlace.InPlace, PoolCompression.None)]
    [InlineData(2, WriteBackPlace.NewSpace, PoolCompression.None)]
    [InlineData(3, WriteBackPlace.InPlace, PoolCompression.Lz4)]
    public void CheckpointsBesideClonesOverwritesAndRemovalsStoreTheCountsOfOneMoment(
        int seed,
        WriteBackPlace place,
        PoolCompression compression
    )
    {
        var random = new Random(seed);
        using var kit = new StoreKit(place: place, discard: seed == 2, inMemory: true) { Compression = compression };
        DiskObjectStore store = Fill(kit, random);
        for (int round = 0; round < 8; round++)
        {
            Change(kit, store, random, 100);
            ChangeDuringCheckpoints(kit, store, random, 1 + (round % 2));
            store.Abandon();
            kit.Settle();
            store = kit.Open();
            Assert.Equal(0, store.UnitsInNoBook);
            kit.AssertSound(store, $"round {round}");
        }

        Submit(store, transaction => transaction.RemoveCollection(s_group));
        kit.Close(store);
        store = kit.Open();
        Assert.Equal((0, 0), (store.Space.Map.Allocated, store.Compression.Count));
        kit.Close(store);
        kit.AssertNoLeaks();
    }

    [Fact]
    public void AMountReadsNoBlockMapThatHasNotChanged()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = Fill(kit, new Random(4));
        (long used, SpaceUse use) = (store.Usage.UsedBytes, store.GetUse(s_group));
        kit.Close(store);
        Edit(kit, MetadataKeys.ChunkPrefix, (batch, key, _) => batch.Put(key, "unreadable"u8));
        store = kit.Open();
        Assert.Equal((used, use, 0), (store.Usage.UsedBytes, store.GetUse(s_group), store.MetadataBytes));
        Assert.Contains(Check(kit, store), problem => problem.Contains("block map 0", StringComparison.Ordinal));
        kit.Close(store);
    }

    // Such a release leaves the space map's records as they were, and writes a store state of its own.
    [Fact]
    public void TheSpaceIsCountedAnewAfterAReleaseThatKeepsNoSpaceMap()
    {
        var random = new Random(5);
        using var kit = new StoreKit { Compression = PoolCompression.Lz4 };
        kit.Close(Fill(kit, random));
        var old = new List<(byte[] Key, byte[] Value)>();
        Edit(kit, MetadataKeys.SpacePrefix, (_, key, value) => old.Add((key, value)));
        DiskObjectStore store = kit.Open();
        ChangeDuringCheckpoints(kit, store, random, 2);
        kit.Settle();
        string before = StoreCompare.Describe(kit, store);
        store.Abandon();
        Edit(kit, MetadataKeys.SpacePrefix, (batch, key, _) => batch.Delete(key));
        Edit(kit, MetadataKeys.State[0], (batch, _, _) => old.ForEach(record => batch.Put(record.Key, record.Value)));

        store = kit.Open();
        Assert.Equal(before, StoreCompare.Describe(kit, store));
        Assert.Equal(0, store.UnitsInNoBook);
        Assert.Empty(Check(kit, store));
        kit.Close(store);
    }

    [Fact]
    public void ACheckFindsAWrongCountAndARecountMendsIt()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = Fill(kit, new Random(6));
        long unit = Enumerable.Range(1, 6000).First(one => store.Space.Map.IsUsed(one));
        store.Space.Map.AddReferences(unit, 1);
        string problem = Assert.Single(Check(kit, store));
        Assert.Contains($"unit {unit} has 1 references, 2 are counted", problem, StringComparison.Ordinal);
        Assert.Contains("fsck --repair", problem, StringComparison.Ordinal);
        kit.Close(store);

        store = kit.Open(change: options => options with { Recount = true });
        Assert.Empty(Check(kit, store));
        kit.Close(store);
    }

    [Fact]
    public void TheUnitsOfRemovedOrphansAreFreeAfterTheNextMount()
    {
        using var kit = new StoreKit();
        kit.Close(Fill(kit, new Random(7)));
        Edit(kit, MetadataKeys.ObjectPrefixes[0], (batch, key, _) => batch.Delete(key));
        DiskObjectStore store = kit.Open(change: options => options with { Recount = true });
        StoreCheckReport report = kit.Loop.Run(() => store.CheckAsync(false, true, _ => { }), TimeSpan.FromMinutes(1));
        Assert.True(report is { IsClean: true, OrphansRemoved: Objects } && store.Usage.UsedBytes > 0);
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        kit.Close(store);
        store = kit.Open();
        Assert.Equal(0, store.Usage.UsedBytes);
        kit.Close(store);
    }

    [Fact]
    public void DamagedRecordsOfTheSpaceMapAreRefusedWithAdviceThatWorks()
    {
        using var kit = new StoreKit();
        kit.Close(Fill(kit, new Random(8)));
        Edit(kit, MetadataKeys.SpacePrefix, (batch, key, _) =>
        {
            if (MetadataKeys.IsSpace(key, SpaceRecord.Summary))
            {
                batch.Put(key, [200]);
            }
        });
        string message = Assert.Throws<MalformedDataException>(() => kit.Open()).Message;
        Assert.Contains("fsck --repair", message, StringComparison.Ordinal);
        DiskObjectStore store = kit.Open(change: options => options with { Recount = true });
        Assert.Empty(Check(kit, store));
        kit.Close(store);
    }

    [Fact]
    public void ATransactionThatMeetsADamagedPageStopsTheStoreAndIsNotAcknowledged()
    {
        using var kit = new StoreKit();
        kit.Close(Fill(kit, new Random(9)));
        Edit(kit, MetadataKeys.SpacePrefix, (batch, key, _) =>
        {
            if (MetadataKeys.IsSpace(key, SpaceRecord.Page))
            {
                batch.Delete(key);
            }
        });
        DiskObjectStore store = kit.Open();
        var log = new CommitLog();
        var clone = new Transaction();
        clone.Clone(s_group, Id(0, 0), Id(0, 1));
        store.Submit(clone, log, 1);
        kit.Settle();
        Assert.Contains("fsck --repair", store.Failure?.Message, StringComparison.Ordinal);
        Assert.Empty(log.Committed);
        store.Abandon();

        store = kit.Open(change: options => options with { Recount = true });
        Assert.False(store.TryStat(s_group, Id(0, 1), out _));
        Assert.Empty(Check(kit, store));
        kit.Close(store);
    }

    private static List<string> Check(StoreKit kit, DiskObjectStore store)
    {
        var problems = new List<string>();
        kit.Loop.Run(() => store.CheckAsync(true, false, problems.Add), TimeSpan.FromMinutes(1));
        return problems;
    }

    // Changes the database of a closed store, for each record whose key begins with a byte.
    private static void Edit(StoreKit kit, byte prefix, Action<MetadataBatch, byte[], byte[]> edit)
    {
        using var database = new MetadataDatabase(Path.Combine(kit.Directory, "db"), create: false, 1 << 20);
        using var batch = new MetadataBatch();
        using (MetadataIterator at = database.Iterate())
        {
            for (at.Seek([prefix]); at.IsValid && at.Key[0] == prefix; at.Next())
            {
                edit(batch, at.Key.ToArray(), at.Value.ToArray());
            }
        }

        database.WriteAndFlush(batch);
    }

    private static DiskObjectStore Fill(StoreKit kit, Random random)
    {
        DiskObjectStore store = kit.Open();
        Submit(store, transaction => transaction.CreateCollection(s_group));
        for (int i = 0; i < Objects; i++)
        {
            Submit(store, transaction => Write(kit, transaction, Id(i, 0), 0, 32 << 10, random));
        }

        kit.Settle();
        return store;
    }

    private static void ChangeDuringCheckpoints(StoreKit kit, DiskObjectStore store, Random random, int count)
    {
        for (; count > 0; count--)
        {
            store.RequestCheckpoint();
            for (long before = store.Checkpoints; store.Checkpoints == before; kit.Loop.Step())
            {
                Assert.Null(store.Failure);
                Change(kit, store, random, random.Next(3) / 2);
            }
        }
    }

    private static void Change(StoreKit kit, DiskObjectStore store, Random random, int count)
    {
        for (; count > 0; count--)
        {
            int number = random.Next(Objects);
            (ObjectId head, ObjectId clone) = (Id(number, 0), Id(number, (ulong)random.Next(1, 3)));
            Submit(
                store,
                random.Next(10) switch
                {
                    0 => transaction => transaction.Clone(s_group, head, clone),
                    1 => transaction => transaction.Remove(s_group, clone),
                    2 => transaction => Write(kit, transaction, head, 0, 16 << 10, random),
                    3 => transaction => Write(kit, transaction, head, random.Next(30_000), 700, random),
                    _ => transaction => Write(kit, transaction, head, random.Next(10) * 4096, 4096, random),
                }
            );
        }
    }

    private static ObjectId Id(int number, ulong snapshot) => new($"object{number}", (uint)number, snapshot);

    // A third of each block is random, so that it can be compressed.
    private static void Write(
        StoreKit kit,
        Transaction transaction,
        ObjectId id,
        long offset,
        int length,
        Random random
    )
    {
        byte[] content = new byte[length];
        for (int at = 0; at < length; at += 4096)
        {
            random.NextBytes(content.AsSpan(at, Math.Min(1500, length - at)));
        }

        BufferSegment data = kit.Data(content);
        transaction.Write(s_group, id, offset, data);
        data.Buffer!.Release();
    }

    private static void Submit(DiskObjectStore store, Action<Transaction> fill)
    {
        var transaction = new Transaction();
        fill(transaction);
        store.Submit(transaction, null, 0);
        transaction.Clear();
    }
}
