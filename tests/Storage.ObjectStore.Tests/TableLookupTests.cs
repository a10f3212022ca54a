using System.Text;
using Storage.ObjectStore.Metadata;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>Lookups in RocksDB's table files, against what RocksDB itself answers.</summary>
public sealed class TableLookupTests : IDisposable
{
    private const int Keys = 20_000;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("tables-");
    private readonly Random _random = new(1);

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData(1 << 20)]
    [InlineData(10_000)]
    public void EveryKeyHasItsNewestValueOrIsDeleted(long budget)
    {
        using MetadataDatabase database = Open(budget);
        for (int file = 0; file < 6; file++)
        {
            WriteSome(database, file == 0 ? Keys : 2000);
        }

        for (int number = -10; number < Keys + 10; number++)
        {
            (TableAnswer answer, byte[] value) = Find(database, Key(number));
            Assert.True(answer is TableAnswer.Found or TableAnswer.Absent, $"{number}: {answer}");
            Assert.True(value.AsSpan().SequenceEqual(database.Get(Key(number))), $"{number}");
        }

        Assert.InRange(database.Tables.CachedBytes, 1, budget + 8192);
        database.Tables.Budget = 0;
        database.Tables.Refresh();
        Assert.Equal((TableAnswer.Unknown, 0L), (Find(database, Key(1)).Answer, database.Tables.CachedBytes));
    }

    [Fact]
    public void RangesTellKeysApartThatDifferOnlyLateOrInTheirLength()
    {
        var order = Comparer<byte[]>.Create(static (left, right) => left.AsSpan().SequenceCompareTo(right));
        byte[] Any() => _random.GetItems<byte>([.. new byte[12], 1, 255], _random.Next(1, 24));
        for (int count = 0; count < 200; count++)
        {
            byte[][] lastKeys = [.. Enumerable.Range(0, count).Select(_ => Any()).Order(order)];
            var ranges = new KeyRanges(lastKeys);
            foreach (byte[] key in lastKeys.Select(_ => Any()).Concat(lastKeys).Append(Any()))
            {
                Assert.Equal(
                    Array.FindIndex(lastKeys, last => order.Compare(last, key) >= 0),
                    ranges.Find(new SoughtKey(key))
                );
            }
        }
    }

    [Fact]
    public async Task ReadersSeeEachBatchOnceItIsWrittenWhileFilesAreCompacted()
    {
        const int Batches = 40;
        using MetadataDatabase database = Open(20_000, compaction: true);
        int written = 0;
        Task[] readers =
        [
            .. Enumerable.Range(0, 2).Select(_ => Task.Factory.StartNew(Read, TaskCreationOptions.LongRunning)),
        ];
        for (int round = 1; round <= Batches; round++)
        {
            using var batch = new MetadataBatch();
            for (int number = round % 10; number < 5000; number += 10)
            {
                batch.Put(Key(number), [(byte)round, .. Key(number)]);
            }

            database.WriteAndFlush(batch);
            Volatile.Write(ref written, round);
            Assert.True(SpinWait.SpinUntil(() => _folder.GetFiles("*.sst").Length < 14, TimeSpan.FromMinutes(2)));
        }

        await Task.WhenAll(readers);

        void Read()
        {
            var value = new WireWriter();
            for (int i = 0, before; (before = Volatile.Read(ref written)) < Batches; i++)
            {
                value.Clear();
                database.Read(Key(i * 37 % 5000), value, cachedOnly: false);
                Assert.True(before < 10 || value.WrittenSpan[0] > before - 10);
                Assert.True(before < 10 || value.WrittenSpan[1..].SequenceEqual(Key(i * 37 % 5000)));
                if (i % 200 == 0)
                {
                    database.Tables.Refresh();
                }
            }
        }
    }

    [Fact]
    public void KeysNearADeletedRangeAreLeftToRocksDb()
    {
        using MetadataDatabase database = Open(1 << 20);
        using var values = new MetadataBatch();
        Array.ForEach(["D1", "M1", "M5", "O1"], key => values.Put(Encoding.ASCII.GetBytes(key), [7]));
        database.WriteAndFlush(values);
        using var range = new MetadataBatch();
        range.Put("A"u8, [1]);
        range.DeleteRange("M0"u8, "M2"u8);
        range.Put("S"u8, [1]);
        database.WriteAndFlush(range);

        Assert.Equal(TableAnswer.Unknown, Find(database, "M1"u8).Answer);
        Assert.Equal(TableAnswer.Found, Find(database, "D1"u8).Answer);
        Assert.Equal(TableAnswer.Found, Find(database, "O1"u8).Answer);
        var value = new WireWriter();
        Assert.True(database.Read("M1"u8, value, cachedOnly: false) && value.Length == 0);
        Assert.True(database.Read("M5"u8, value, cachedOnly: false) && value.Length == 1);
    }

    [Fact]
    public void CachedFiltersTellThatANameIsNewWithoutAnyRead()
    {
        using MetadataDatabase database = Open(1 << 20);
        WriteSome(database, 1000);
        byte[][] fresh = [.. Enumerable.Range(0, 1000).Select(number => Key(Keys + number))];
        Assert.Equal(TableAnswer.NotCached, Find(database, fresh[0], cachedOnly: true).Answer);
        Array.ForEach(fresh, key => Find(database, key));
        long before = MetadataDatabase.BlocksReadByThisThread;
        Assert.InRange(
            fresh.Count(key => Find(database, key, cachedOnly: true).Answer == TableAnswer.Absent),
            950,
            1000
        );
        Assert.Equal(before, MetadataDatabase.BlocksReadByThisThread);
    }

    [Fact]
    public void ADamagedFileGivesTheRightAnswerOrNone()
    {
        using MetadataDatabase database = Open(1 << 20);
        WriteSome(database, 60, among: 60);
        byte[] whole = File.ReadAllBytes(Assert.Single(_folder.GetFiles("*.sst")).FullName);
        string path = Path.Combine(_folder.FullName, "damaged");
        int unknown = 0;
        for (int round = 0; round < 400; round++)
        {
            byte[] damaged = whole[..(round % 10 == 0 ? _random.Next(1, whole.Length) : whole.Length)];
            damaged[^(1 + _random.Next(Math.Min(damaged.Length, 60 << (round % 11))))] ^= (byte)(1 << _random.Next(8));
            File.Delete(path);
            File.WriteAllBytes(path, damaged);
            using var file = new TableFile(path, [0], [255], new PartitionCache { Budget = 1 << 20 });
            foreach (byte[] key in Enumerable.Range(0, 60).Select(Key))
            {
                var value = new WireWriter();
                bool isUnknown = file.Find(new SoughtKey(key), value, false) == TableAnswer.Unknown;
                Assert.True(value.WrittenSpan.SequenceEqual(isUnknown ? [] : database.Get(key)));
                unknown += isUnknown ? 1 : 0;
            }
        }

        Assert.InRange(unknown, 200 * 60, 399 * 60);
    }

    [Fact]
    public void ADamagedBlockIsAnErrorOfTheDatabase()
    {
        using MetadataDatabase database = Open(1 << 20);
        using var batch = new MetadataBatch();
        batch.Put("key"u8, "a value that is long enough"u8);
        database.WriteAndFlush(batch);
        using (FileStream file = Assert.Single(_folder.GetFiles("*.sst")).OpenWrite())
        {
            file.Position = 20;
            file.WriteByte(1);
        }

        var error = Assert.Throws<IOException>(() => database.Read("key"u8, new WireWriter(), cachedOnly: false));
        Assert.Contains("checksum mismatch", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void ABlockOfAnyBytesIsReadOrRefused()
    {
        int refused = 0;
        for (int round = 0; round < 8000; round++)
        {
            byte[] entries = _random.GetItems<byte>([0, 0, 0, 1, 2, 9, 128, 255], _random.Next(40));
            byte[] block = [.. entries, 0, 0, 0, 0, (byte)_random.Next(20), 0, 0, 0, (byte)_random.Next(4), 0, 0, 0];
            Exception? error = Record.Exception(() =>
                (round % 4) switch
                {
                    0 => new TableBlock(block).TryFind([1], new WireWriter()),
                    1 => new TableBlock(block).TryFindInIndex([1], out _),
                    2 => new TableBlock(block).ReadIndex().Blocks.Length > 0,
                    _ => new TableBlock(block).ToList().Count > 0,
                }
            );
            Assert.True(error is null or MalformedDataException, $"{error}");
            refused += error is null ? 0 : 1;
        }

        Assert.InRange(refused, 4000, 7999);
    }

    // Some keys begin with others, and some are long.
    private static byte[] Key(int number) =>
        Encoding.ASCII.GetBytes($"{"DOU"[Math.Abs(number % 3)]}{number}{new string('x', number % 97 == 0 ? 2000 : 0)}");

    private static (TableAnswer Answer, byte[] Value) Find(
        MetadataDatabase database,
        ReadOnlySpan<byte> key,
        bool cachedOnly = false
    )
    {
        var value = new WireWriter();
        return (database.Tables.Find(key, value, cachedOnly), value.ToArray());
    }

    private MetadataDatabase Open(long budget, bool compaction = false) =>
        new(_folder.FullName, create: true, 1 << 20, compaction) { Tables = { Budget = budget } };

    private void WriteSome(MetadataDatabase database, int count, int among = Keys)
    {
        using var batch = new MetadataBatch();
        for (int i = 0; i < count; i++)
        {
            byte[] value = new byte[i % 500 == 499 ? 50_000 : _random.Next(1, _random.Next(2, 400))];
            _random.NextBytes(value);
            if (i % 5 == 0)
            {
                batch.Delete(Key(_random.Next(among)));
            }
            else
            {
                batch.Put(Key(_random.Next(among)), value);
            }
        }

        database.WriteAndFlush(batch);
    }
}
