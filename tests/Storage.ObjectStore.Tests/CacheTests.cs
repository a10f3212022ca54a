using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class CacheTests
{
    private static readonly CollectionId C = new(new PgId(1, 0));
    private static readonly ObjectId O = new("object", 42);

    [Fact]
    public void DataCacheKeepsWhatIsAskedForAgainAndItsBudget()
    {
        using var cache = new DataCache { Budget = 8 << 20 };
        byte[] block = new byte[4096];
        uint[] checksums = new uint[10_001];
        for (uint unit = 1; unit <= 10_000; unit++)
        {
            BitConverter.TryWriteBytes(block, unit);
            cache.Add(unit, checksums[unit] = Crc32C.Compute(block), block);
            Assert.True(unit < 7 || cache.TryCopy(7, checksums[7], block) && BitConverter.ToUInt32(block) == 7);
        }

        Assert.Equal(8 << 20, cache.Bytes);
        Assert.Equal(2048, cache.Count);
        cache.Remove(7);
        Assert.False(cache.TryCopy(7, checksums[7], block));
        cache.Budget = 4 << 20;
        cache.Trim();
        Assert.Equal(4 << 20, cache.Bytes);
        int found = 0;
        for (uint unit = 1; unit <= 10_000; unit++)
        {
            if (cache.TryCopy(unit, checksums[unit], block))
            {
                found++;
                Assert.Equal(unit, BitConverter.ToUInt32(block));
            }
        }

        Assert.Equal(cache.Count, found);
        cache.Budget = 0;
        cache.Trim();
        Assert.Equal(0, cache.Bytes);
        cache.Add(1, 3, block);
        Assert.Equal(0, cache.Count);
    }

    [Fact]
    public void ABlockThatHasChangedInTheCacheIsMissedUntilItIsReadAgain()
    {
        using var cache = new DataCache { Budget = 8 << 20 };
        byte[] sound = new byte[4096];
        byte[] copy = [1, .. sound[1..]];
        uint checksum = Crc32C.Compute(sound);
        cache.Add(7, checksum, copy);
        Assert.False(cache.TryCopy(7, checksum, copy));
        cache.Add(7, checksum, sound);
        Assert.True(cache.TryCopy(7, checksum, copy));
        Assert.Equal(sound, copy);
    }

    [Fact]
    public void IdleBuffersAreGivenUpOnlyWhenTheDataCacheLacksMemory()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open();
        Array.ForEach([.. Enumerable.Range(0, 32).Select(_ => kit.Pool.Rent(1 << 20))], buffer => buffer.Release());
        store.MemoryTargetBytes = 1L << 40;
        Assert.False(kit.Loop.RunUntil(() => kit.Pool.IdleBytes < 32 << 20, TimeSpan.FromMinutes(10)));
        store.MemoryTargetBytes = 1 << 20;
        _ = kit.Loop.RunUntil(() => false, TimeSpan.FromSeconds(6));
        Assert.True(SpinWait.SpinUntil(() => kit.Pool.IdleBytes == 0, TimeSpan.FromSeconds(30)));
        kit.Close(store);
    }

    [Fact]
    public void NamesWithoutAnObjectLeaveTheCacheAlthoughItHasRoom()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open(change: options => options with { CheckpointBytes = 4 << 20 });
        var transaction = new Transaction();
        transaction.CreateCollection(C);
        transaction.Touch(C, O);
        store.Submit(transaction, new CommitLog(), 0);
        store.MemoryTargetBytes = 1L << 40;
        kit.Settle();
        for (uint i = 0; i < 10_000; i++)
        {
            Assert.False(store.TryStat(C, new ObjectId($"absent{i}", i), out _));
        }

        long filled = store.MetadataBytes;
        kit.Loop.RunFor(TimeSpan.FromMinutes(5));

        Assert.InRange(filled - store.MetadataBytes, 8 << 20, 12 << 20);
        Assert.True(store.TryStat(C, O, out _));
        kit.Close(store);
    }

    [Fact]
    public void AnObjectsAttributesAreWhatASortedDictionaryWouldHold()
    {
        var random = new Random(1);
        var expected = new SortedDictionary<string, byte[]>(StringComparer.Ordinal);
        AttributeTable table = default;
        for (int step = 0; step < 2000; step++)
        {
            string name = random.GetString("_aZ", random.Next(3));
            Assert.Equal(expected.GetValueOrDefault(name), table.Find(name));
            if (random.Next(2) == 0)
            {
                Assert.Equal(expected.Remove(name), table.Remove(name));
            }
            else
            {
                table.Set(name, expected[name] = random.GetItems<byte>([1, 2, 3], random.Next(3)));
            }

            Assert.Equal(expected.Keys, table.All.ToArray().Select(attribute => attribute.Name));
        }
    }

    [Theory]
    [InlineData(1024, 200, 0)]
    [InlineData(1024, 400, 300)]
    [InlineData(512, 300, 100)]
    [InlineData(512, 700, 200)]
    public void SplitStaysBelowTheTarget(long target, long resident, long cached)
    {
        const long MiB = 1 << 20;
        var used = new MemorySplit(cached * MiB / 4, cached * MiB / 4, cached * MiB / 2);
        MemorySplit split = MemorySplit.Divide(target * MiB, resident * MiB, used);
        long others = (resident - cached) * MiB;
        Assert.True(
            split.Data + Math.Min(split.Metadata, used.Metadata) + Math.Min(split.Database, used.Database) + others
                <= target * MiB
                || split.Data == 0
        );
        Assert.True(split.Metadata > 0 && split.Database > 0);
    }

    [Fact]
    public void TheDataCacheFindsAllThatItCountsWhileItGrowsAndShrinks()
    {
        const int Units = 9000;
        var random = new Random(5);
        byte[] block = new byte[4096];
        random.NextBytes(block);
        uint checksum = Storage.Coding.Crc32C.Compute(block);
        using var cache = new DataCache();
        var removed = new HashSet<int>();
        foreach (int slabs in (int[])[1, 3, 2, 7, 5, 0, 6, 1])
        {
            cache.Budget = slabs * (4L << 20);
            while (cache.Trim()) { }

            for (int step = 0; step < 3 * Units; step++)
            {
                int unit = random.Next(1, Units + 1);
                if (random.Next(8) == 0)
                {
                    cache.Remove(unit);
                    removed.Add(unit);
                }
                else
                {
                    cache.Add(unit, checksum, block);
                    removed.Remove(unit);
                }
            }

            int[] found = [.. Enumerable.Range(1, Units).Where(unit => cache.TryCopy(unit, checksum, block))];
            Assert.Equal(cache.Count, found.Length);
            Assert.InRange(found.Length, slabs * 950, slabs * 1024);
            Assert.Empty(found.Intersect(removed));
        }
    }

    [Fact]
    public void MemoryGoesToRecordsWhileTheyAreMissedAndBackToDataAfterwards()
    {
        const long Flexible = 600 << 20;
        var full = new MemorySplit(Flexible, Flexible, Flexible, Flexible);
        var pressure = new RecordPressure();
        (long records, long blocks) = (0, 0);
        MemorySplit After(int seconds, long recordMisses, long blockMisses)
        {
            for (int i = 0; i < seconds; i++)
            {
                pressure.Update(records += recordMisses, blocks += blockMisses);
            }

            return MemorySplit.Divide(Flexible, full, new MemoryNeeds(10 << 20, pressure.Value));
        }

        MemorySplit scattered = After(10, recordMisses: 5000, blockMisses: 5000);
        Assert.Equal(scattered, After(1000, recordMisses: 0, blockMisses: 0));
        MemorySplit narrow = After(60, recordMisses: 10, blockMisses: 5000);
        Assert.Equal((Flexible, Flexible), (scattered.Sum, narrow.Sum));
        Assert.True(scattered.Records > Flexible * 0.65 && narrow.Data > Flexible * 0.4, $"{scattered}, {narrow}");
    }

    [Fact]
    public void StoresOfOneProcessShareItsMemoryByTheirTargets()
    {
        const long MiB = 1 << 20;
        var account = new MemoryAccount();
        MemoryAccount.Member[] members = [account.Join(), account.Join(), account.Join()];
        long[] targets = [1024 * MiB, 1024 * MiB, 512 * MiB];
        var splits = new MemorySplit[3];
        const long Others = 500 * MiB;
        long highest = 0;
        for (int look = 0; look < 100; look++)
        {
            // Caches that grow to what they may be, beside what the process needs anyhow.
            for (int i = 0; i < 3; i++)
            {
                MemorySplit used = splits[i];
                MemorySplit may = members[i].Divide(targets[i], Others + splits.Sum(split => split.Sum), used);
                splits[i] = new MemorySplit(
                    Math.Min(may.Metadata, used.Metadata + (64 * MiB)),
                    Math.Min(may.Database, used.Database + (64 * MiB)),
                    Math.Min(may.Data, used.Data + (64 * MiB))
                );
            }

            highest = Math.Max(highest, Others + splits.Sum(split => split.Sum));
        }

        Assert.Equal(2560 * MiB, members[0].ProcessTarget);
        Assert.InRange(highest, 2560 * MiB * 90 / 100, 2560 * MiB);
        Assert.InRange(Others + splits.Sum(split => split.Sum), 2560 * MiB * 90 / 100, 2560 * MiB);
        Assert.InRange((double)splits[0].Sum / splits[1].Sum, 0.8, 1.25);
        Assert.InRange((splits[0].Sum + splits[1].Sum) / 4.0 / splits[2].Sum, 0.8, 1.25);
        Assert.True(members[0].IsFirst && !members[1].IsFirst);
        members[0].Leave();
        Assert.True(members[1].IsFirst);
        Assert.Equal(1536 * MiB, members[1].ProcessTarget);
    }

    [Theory]
    [InlineData(WriteBackPlace.InPlace)]
    [InlineData(WriteBackPlace.NewSpace)]
    public void CachedBlocksNeverOutliveTheirContent(WriteBackPlace place)
    {
        using var kit = new StoreKit(
            new DiskStoreOptions
            {
                CheckpointInterval = TimeSpan.Zero,
                JournalBytes = 1 << 20,
                DirectWriteBytes = 16 << 10,
                CheckpointBytes = 256 << 10,
                DataCacheBytes = 4 << 20,
            },
            place
        );
        DiskObjectStore store = kit.Open();
        var t = new Transaction();
        t.CreateCollection(C);
        var random = new Random(5);
        byte[] expected = new byte[128 << 10];
        for (int i = 0; i < 400; i++)
        {
            byte[] data = new byte[4096 * (random.Next(8) == 0 ? 8 : 1)];
            random.NextBytes(data);
            int at = random.Next(24) * 4096;
            data.CopyTo(expected, at);
            BufferSegment segment = kit.Data(data);
            t.Write(C, O, at, segment);
            segment.Buffer!.Release();
            if (random.Next(20) == 0)
            {
                t.Zero(C, O, 8192, 4096);
                expected.AsSpan(8192, 4096).Clear();
            }

            store.Submit(t, null, 0);
            t.Clear();
            if (random.Next(4) == 0)
            {
                kit.Settle();
            }

            if (random.Next(8) == 0)
            {
                kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
            }

            int from = random.Next(100_000);
            (ReadStatus status, byte[] found) = kit.Read(store, C, O, from, 9000);
            Assert.Equal(ReadStatus.Ok, status);
            Assert.True(store.TryStat(C, O, out long size));
            int length = (int)Math.Clamp(size - from, 0, 9000);
            Assert.Equal(expected.AsSpan(from, length).ToArray(), found);
        }

        Assert.True(store.DataCacheLookups.Hits > 100);
        kit.Close(store);
        kit.AssertNoLeaks();
    }
}
