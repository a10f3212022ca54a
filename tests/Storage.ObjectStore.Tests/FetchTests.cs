using System.Text;
using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Tests.Kit.Tools;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>Metadata is fetched beside the loop, and a fetch never brings back what has changed meanwhile.</summary>
public sealed class FetchTests
{
    private const int Objects = 600;
    private const long Far = 3 << 20; // in another chunk of the block map than the first block
    private static readonly CollectionId s_collection = new(new PgId(1, 0));
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(1);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AfterItsFetchesNoCallReadsTheDatabaseOnTheLoop(bool threads)
    {
        using var kit = new StoreKit(threads: threads);
        Fill(kit);
        DiskObjectStore store = Open(kit, kit.Options with { InlineCheckpoints = !threads });
        var listed = new List<ObjectId>();
        for (int i = 0; i < Objects; i += 37)
        {
            ObjectId id = Id(i);
            Fetch(kit, wait => store.Fetcher.FetchObject(s_collection, id, Far, 4096, DataUse.Read, wait));
            Assert.Equal(Content(i), kit.Read(store, s_collection, id, Far, 4096).Data);

            Fetch(kit, wait => store.Fetcher.FetchOmap(s_collection, id, "key"u8, 0, wait));
            Assert.True(store.TryGetOmap(s_collection, id, "key"u8, out ReadOnlyMemory<byte> value));
            Assert.Equal(Content(i)[..1000], value.ToArray());

            Fetch(kit, wait => store.Fetcher.FetchListing(s_collection, id, 30, wait));
            store.ListObjects(s_collection, id, 30, listed);

            var change = new Transaction();
            change.SetOmap(s_collection, Id(i + 1), "other"u8.ToArray(), "value"u8.ToArray());
            change.Truncate(s_collection, Id(i + 2), 0);
            change.Clone(s_collection, Id(i + 3), Id(i + 3).WithSnapshot(1));
            Fetch(kit, wait => store.Fetcher.FetchSteps(change.Steps, wait));
            store.Submit(change, null, 0);
        }

        Assert.Equal(0, store.Fetcher.BlockingReads);
        Assert.True(store.Fetcher.Fetches > 20, $"only {store.Fetcher.Fetches} fetches: the cache was not cold");
        store.Abandon();
    }

    [Fact]
    public void AMountFetchesWhatItsJournalNeedsWithManyThreads()
    {
        using var kit = new StoreKit(threads: true);
        Fill(kit);
        DiskObjectStore store = kit.Open();
        var commits = new CommitLog();
        var transaction = new Transaction();
        for (int i = 0; i < Objects; i += 20)
        {
            Write(kit, transaction, Id(i), Far + 1, Content(i)[..10]);
            store.Submit(transaction, commits, 0);
            transaction.Clear();
        }

        Assert.True(kit.RunUntil(() => commits.Committed.Count == Objects / 20));
        store.Abandon();
        store = Open(kit, kit.Options with { InlineCheckpoints = false });
        Assert.True(store.Fetcher.Fetches > 0);
        for (int i = 0; i < Objects; i += 20)
        {
            byte[] expected = [Content(i)[0], .. Content(i)[..10], .. Content(i)[11..]];
            Assert.Equal(expected, kit.Read(store, s_collection, Id(i), Far, 4096).Data);
        }

        store.Abandon();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AFetchThatMeetsADamagedRecordStopsTheStore(bool isInDatabaseCache)
    {
        using var kit = new StoreKit();
        Fill(kit);
        using (var database = new MetadataDatabase(Path.Combine(kit.Directory, "db"), create: false, 1 << 20, false))
        using (var batch = new MetadataBatch())
        {
            var key = new WireWriter();
            MetadataKeys.WriteObject(key, s_collection, Id(5));
            batch.Put(key.WrittenSpan, [1, 2, 3]);
            database.WriteAndFlush(batch);
        }

        DiskObjectStore store = Open(kit, kit.Options);
        if (isInDatabaseCache)
        {
            Fetch(kit, wait => store.Fetcher.FetchListing(s_collection, Id(5), 1, wait));
        }

        Fetch(kit, wait => store.Fetcher.FetchAttributes(s_collection, Id(5), wait));
        Assert.IsType<MalformedDataException>(store.Failure);
        store.Abandon();
    }

    [Fact]
    public void ACallWithoutAFetchIsAnsweredAndCountedAsBlocking()
    {
        using var kit = new StoreKit();
        Fill(kit);
        DiskObjectStore store = Open(kit, kit.Options);
        Assert.True(store.TryGetOmap(s_collection, Id(5), "key"u8, out _));
        Assert.True(store.Fetcher.BlockingReads > 0);
        kit.Close(store);
    }

    [Fact]
    public void AFetchOfWhatIsCachedAllocatesNothingAndDoesNotWait()
    {
        using var kit = new StoreKit();
        Fill(kit);
        DiskObjectStore store = Open(kit, kit.Options);
        ObjectId id = Id(5);
        Fetch(kit, Ask);
        var rounds = new FetchRounds(() => Assert.Fail("nothing was to be fetched"));
        Allocations.AssertNone(() => Ask(rounds));
        Assert.False(rounds.IsPending);
        kit.Close(store);

        void Ask(FetchWait wait)
        {
            store.Fetcher.FetchWhole(s_collection, id, DataUse.Change, wait);
            store.Fetcher.FetchOmap(s_collection, id, "key"u8, 0, wait);
        }
    }

    [Theory]
    [InlineData("write", false)]
    [InlineData("write", true)]
    [InlineData("remove", false)]
    [InlineData("remove", true)]
    [InlineData("replace", false)]
    [InlineData("replace", true)]
    public void AFetchThatAChangeHasOvertakenDoesNotBringTheOldObjectBack(string change, bool evicted)
    {
        using var kit = new StoreKit();
        Fill(kit);
        DiskObjectStore store = Open(kit, kit.Options with { MetadataCacheBytes = 1 });
        ((MetadataFetcher)store.Fetcher).Threads.InlineDelay = TimeSpan.FromSeconds(30);
        ObjectId id = Id(5);
        var slow = new FetchRounds(() => { });
        store.Fetcher.FetchWhole(s_collection, id, DataUse.Read, slow);
        Assert.True(slow.IsPending);

        var transaction = new Transaction();
        if (change != "write")
        {
            transaction.Remove(s_collection, id);
        }

        if (change != "remove")
        {
            Write(kit, transaction, id, Far, Content(9999));
        }

        store.Submit(transaction, null, 0);
        transaction.Clear();
        if (evicted)
        {
            kit.Loop.Run(store.CheckpointAsync, s_limit);
            for (int i = 10; i < Objects; i++)
            {
                store.TryStat(s_collection, Id(i), out _);
            }
        }

        Assert.True(slow.IsPending);
        Assert.True(kit.RunUntil(() => !slow.IsPending));
        Assert.Equal(change == "remove" ? [] : Content(9999), kit.Read(store, s_collection, id, Far, 4096).Data);
        byte[] first = change switch
        {
            "write" => Content(-5),
            "replace" => new byte[4096],
            _ => [],
        };
        Assert.Equal(first, kit.Read(store, s_collection, id, 0, 4096).Data);
        kit.Close(store);
        kit.AssertNoLeaks();
    }

    [Fact]
    public void AFetchBesideACheckpointDoesNotBringBackTheChunkThatItReplaces()
    {
        using var kit = new StoreKit();
        Fill(kit);
        DiskObjectStore store = Open(kit, kit.Options with { MetadataCacheBytes = 1 });
        ((MetadataFetcher)store.Fetcher).Threads.InlineDelay = TimeSpan.FromSeconds(30);
        ObjectId id = Id(5);
        var transaction = new Transaction();
        for (int i = 5; i < 300; i++)
        {
            transaction.Zero(s_collection, Id(i), Far, 4096); // so many that the snapshot takes several passes
        }

        store.Submit(transaction, null, 0);
        var fetcher = (MetadataFetcher)store.Fetcher;
        long generation = fetcher.Generation;
        Task checkpoint = kit.Loop.Invoke(store.CheckpointAsync);
        while (fetcher.Generation == generation)
        {
            kit.Loop.Step();
        }

        fetcher.EmptyDatabaseCache(8 << 20);
        var slow = new FetchRounds(() => { });
        store.Fetcher.FetchWhole(s_collection, id, DataUse.Read, slow);
        Assert.True(kit.RunUntil(() => checkpoint.IsCompleted));
        for (int i = 0; i < 5 * Objects; i++)
        {
            store.TryStat(s_collection, Id(10 + (i % (Objects - 10))), out _);
        }

        Assert.True(store.TryStat(s_collection, id, out _) && slow.IsPending);
        Assert.Equal(generation + 1, fetcher.Generation);
        Assert.True(kit.RunUntil(() => !slow.IsPending));
        Assert.Equal(new byte[4096], kit.Read(store, s_collection, id, Far, 4096).Data);
        kit.Close(store);
    }

    [Fact]
    public void AFetchAcceptsAnyRangeAndEndsNoWaitOnceTheStoreIsClosed()
    {
        using var kit = new StoreKit();
        Fill(kit);
        DiskObjectStore store = Open(kit, kit.Options);
        var wait = new FetchRounds(() => Assert.Fail("the store is closed"));
        long[] extremes = [long.MinValue, -1, 0, 1, int.MaxValue, long.MaxValue];
        foreach (
            (long offset, long length) in extremes.SelectMany(offset => extremes.Select(length => (offset, length)))
        )
        {
            store.Fetcher.FetchObject(s_collection, Id(5), offset, length, DataUse.Change, wait);
            store.Fetcher.FetchObject(new CollectionId(new PgId(9, 9)), Id(5), offset, length, DataUse.Read, wait);
            store.Fetcher.FetchListing(s_collection, null, (int)length, wait);
        }

        store.Abandon();
        kit.Settle();
        Assert.True(wait.IsPending);
    }

    [Fact]
    public void ClonesCauseCheckpointsLongBeforeTheyFillTheJournal()
    {
        using var kit = new StoreKit(StoreKit.Small with { MetadataCacheBytes = 8 << 20 });
        DiskObjectStore store = kit.Open();
        var transaction = new Transaction();
        transaction.CreateCollection(s_collection);
        for (int chunk = 0; chunk < 200; chunk++)
        {
            Write(kit, transaction, Id(0), chunk * (256L << 10), Content(chunk));
        }

        store.Submit(transaction, null, 0);
        kit.Loop.Run(store.CheckpointAsync, s_limit);
        long checkpoints = store.Checkpoints;
        for (ulong snapshot = 1; snapshot <= 200; snapshot++)
        {
            // Together these pin 32 MB of block maps, with a few KB of the journal.
            transaction.Clear();
            transaction.Clone(s_collection, Id(0), Id(0).WithSnapshot(snapshot));
            Fetch(kit, wait => store.Fetcher.FetchSteps(transaction.Steps, wait));
            store.Submit(transaction, null, 0);
        }

        Assert.InRange(store.Checkpoints - checkpoints, 5, 40);
        Assert.InRange(store.MetadataBytes, 0, 16 << 20);
        kit.Close(store);
    }

    [Fact]
    public void AShardedMapKeepsItsEntriesWhenItSplits()
    {
        var map = new ShardedMap<long, long>();
        var model = new Dictionary<long, long>();
        var random = new Random(1);
        for (int i = 0; i < 60_000; i++)
        {
            long key = random.Next(40_000);
            bool wasThere = model.Remove(key, out long expected);
            Assert.Equal((wasThere, expected), (map.Remove(key, out long value), value));
            if (!wasThere)
            {
                model.Add(key, i);
                map.Add(key, i);
            }
        }

        Assert.Equal(model.Count, map.Count);
        Assert.All(model, entry => Assert.Equal(entry.Value, map[entry.Key]));
    }

    private static ObjectId Id(int number) => new($"object {number}", (uint)number * 2654435761);

    private static byte[] Content(int number) =>
        Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat($"{number, 7};", 512)));

    private static void Write(StoreKit kit, Transaction transaction, ObjectId id, long offset, byte[] content)
    {
        BufferSegment data = kit.Data(content);
        transaction.Write(s_collection, id, offset, data);
        data.Buffer!.Release();
    }

    private static void Fill(StoreKit kit)
    {
        DiskObjectStore store = kit.Open();
        var commits = new CommitLog();
        var transaction = new Transaction();
        transaction.CreateCollection(s_collection);
        for (int i = 0; i < Objects; i++)
        {
            Write(kit, transaction, Id(i), 0, Content(-i));
            Write(kit, transaction, Id(i), Far, Content(i));
            transaction.SetOmap(s_collection, Id(i), "key"u8.ToArray(), Content(i).AsMemory(0, 1000));
            store.Submit(transaction, commits, 0);
            transaction.Clear();
        }

        Assert.True(kit.RunUntil(() => commits.Committed.Count == Objects));
        kit.Close(store);
    }

    private static DiskObjectStore Open(StoreKit kit, DiskStoreOptions options)
    {
        Task<DiskObjectStore> opening = kit.Loop.Invoke(() =>
            DiskObjectStore.OpenAsync(
                kit.Loop,
                new RecordingBlockDevice(kit.Loop, kit.Image, false),
                Path.Combine(kit.Directory, "db"),
                options with
                {
                    DatabaseCacheBytes = 8 << 20,
                }
            )
        );
        Assert.True(kit.RunUntil(() => opening.IsCompleted));
        DiskObjectStore store = opening.GetAwaiter().GetResult();
        ((MetadataFetcher)store.Fetcher).EmptyDatabaseCache(8 << 20);
        return store;
    }

    private static void Fetch(StoreKit kit, Action<FetchWait> fetch)
    {
        var rounds = new FetchRounds(() => { });
        while (!rounds.TryPass(fetch, static (ask, wait) => ask(wait)))
        {
            Assert.True(kit.RunUntil(() => !rounds.IsPending));
        }
    }
}
