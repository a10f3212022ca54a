using System.Text;
using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>The cache of the database's records may forget anything, but never answers with an old value.</summary>
public sealed class RecordCacheTests
{
    private const int Slab = 4096;
    private static readonly CollectionId s_collection = new(new PgId(1, 0));

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void ARingAnswersWithTheLastValueOrNotAtAllWhileItsBudgetChanges(int seed)
    {
        var random = new Random(seed);
        using var ring = new RecordRing(new SlabSupply(Slab, inline: true));
        var model = new Dictionary<int, byte[]>();
        var value = new WireWriter();
        int hits = 0;
        for (int step = 0; step < 100_000; step++)
        {
            if (step % 2500 == 0)
            {
                ring.Budget = random.Next(1 << random.Next(1, 8)) * Slab;
                while (ring.Trim()) { }
            }

            int key = random.Next(3000);
            switch (random.Next(8))
            {
                case 0:
                    model.Remove(key);
                    ring.Remove(Key(key));
                    break;
                case 1 or 2 or 3:
                    model[key] = new byte[random.Next(200) == 0 ? random.Next(4000, 4200) : random.Next(4) * 7];
                    random.NextBytes(model[key]);
                    ring.Put(Key(key), model[key]);
                    break;
                default:
                    value.Clear();
                    if (ring.TryRead(Key(key), value))
                    {
                        Assert.Equal(model[key], value.ToArray());
                        hits++;
                    }

                    break;
            }

            Assert.InRange(ring.Bytes, 0, ring.Budget);
        }

        Assert.InRange(hits, 2000, int.MaxValue);
    }

    [Fact]
    public void ARingKeepsNearlyAllThatFitsAndWhatIsReadAgainOutlivesAScan()
    {
        using var ring = new RecordRing(new SlabSupply(Slab, inline: true)) { Budget = 200 * Slab };
        var value = new WireWriter();
        for (int key = 0; key < 10_000; key++)
        {
            ring.Put(Key(key), Key(-key));
        }

        Assert.InRange(Enumerable.Range(0, 10_000).Count(key => ring.TryRead(Key(key), value)), 9000, 10_000);
        for (int key = 10_000; key < 200_000; key++)
        {
            ring.Put(Key(key), Key(-key));
            if (!ring.TryRead(Key(key % 100), value) && key < 11_000)
            {
                ring.Put(Key(key % 100), Key(0));
            }
        }

        Assert.InRange(Enumerable.Range(0, 100).Count(key => ring.TryRead(Key(key), value)), 10, 100);
        Assert.DoesNotContain(Enumerable.Range(100, 1000), key => ring.TryRead(Key(key), value));
    }

    [Theory]
    [InlineData(1, 64 << 10, 16 << 10)]
    [InlineData(2, 1 << 20, 0)]
    public void AStoreWithMoreObjectsThanItsCachesHoldReadsWhatWasWritten(int seed, long recordBytes, long tableBytes)
    {
        const int Objects = 1500;
        var random = new Random(seed);
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open(change: options =>
            options with
            {
                MetadataCacheBytes = 1,
                RecordCacheBytes = recordBytes,
                TableCacheBytes = tableBytes,
            }
        );
        var model = new Dictionary<int, byte[]>(); // an attribute; every eighth object also has it as data
        var transaction = new Transaction();
        transaction.CreateCollection(s_collection);
        store.Submit(transaction, null, 0);
        for (int step = 0; step < 12_000; step++)
        {
            int number = random.Next(Objects);
            int twin = (number + (8 * random.Next(1, 100))) % (Objects / 8 * 8);
            if (random.Next(3) > 0)
            {
                Check(number);
                continue;
            }

            transaction.Clear();
            switch (model.ContainsKey(number) && number % 8 == twin % 8 ? random.Next(6) : 5)
            {
                case 0:
                    transaction.Remove(s_collection, Id(number));
                    model.Remove(number);
                    break;
                case 1:
                    transaction.Clone(s_collection, Id(number), Id(twin));
                    model[twin] = model[number];
                    break;
                case 2:
                    transaction.Move(s_collection, Id(number), s_collection, Id(twin));
                    model.Remove(number, out byte[]? moved);
                    model[twin] = moved!;
                    break;
                default:
                    Write(number, Key(step));
                    break;
            }

            store.Fetcher.FetchSteps(transaction.Steps, FetchWait.None);
            store.Submit(transaction, null, 0);
            kit.Loop.Step();
            if (random.Next(120) == 0)
            {
                kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
            }
        }

        kit.AssertSound(store, "at the end");
        kit.Close(store);
        kit.AssertNoLeaks();

        void Write(int number, byte[] content)
        {
            model[number] = content;
            transaction.SetAttribute(s_collection, Id(number), "v", content);
            if (number % 8 == 0)
            {
                BufferSegment data = kit.Data(content);
                transaction.Truncate(s_collection, Id(number), 0);
                transaction.Write(s_collection, Id(number), 0, data);
                data.Buffer!.Release();
            }
        }

        void Check(int number)
        {
            store.Fetcher.FetchWhole(s_collection, Id(random.Next(Objects)), DataUse.Read, FetchWait.None);
            store.TryGetAttribute(s_collection, Id(number), "v", out ReadOnlyMemory<byte> attribute);
            Assert.Equal(model.GetValueOrDefault(number, []), attribute.ToArray());
            if (number % 8 == 0)
            {
                Assert.Equal(attribute.ToArray(), kit.Read(store, s_collection, Id(number), 0, 4096).Data);
            }
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1 << 20)]
    public void AnAttributeStaysAsItWasReadWhenItsEntryServesOtherObjects(long recordBytes)
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open(change: options =>
            options with
            {
                MetadataCacheBytes = 1,
                RecordCacheBytes = recordBytes,
            }
        );
        int[] numbers = [.. Enumerable.Range(1000, 900)]; // values of one length
        var transaction = new Transaction();
        transaction.CreateCollection(s_collection);
        Array.ForEach(numbers, number => transaction.SetAttribute(s_collection, Id(number), "v", Key(number)));
        store.Submit(transaction, null, 0);
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        List<(int Number, ReadOnlyMemory<byte> Value)> read = [];
        foreach (int number in numbers.Concat(numbers).Concat(numbers))
        {
            Assert.False(store.TryStat(s_collection, Id(-number), out _));
            read.Add(
                (
                    number,
                    number % 2 == 0
                    && store.TryGetAttribute(s_collection, Id(number), "v", out ReadOnlyMemory<byte> value)
                        ? value
                        : Assert.Single(store.GetAttributes(s_collection, Id(number))).Value
                )
            );
        }

        Assert.All(read, one => Assert.Equal(Key(one.Number), one.Value.ToArray()));
        kit.Close(store);
    }

    private static ObjectId Id(int number) => new($"object {number}", 7);

    private static byte[] Key(int number) => Encoding.ASCII.GetBytes($"key number {number}");
}
