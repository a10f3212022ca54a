using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>The copy of its block map that a small object's record ends with.</summary>
public sealed class SmallObjectRecordTests : IDisposable
{
    private static readonly CollectionId s_collection = new(new PgId(1, 0));
    private static readonly ObjectId s_id = new("small", 1);
    private readonly StoreKit _kit = new();
    private readonly byte[] _content = new byte[8192];
    private readonly WireWriter _key = new();

    public SmallObjectRecordTests()
    {
        new Random(1).NextBytes(_content);
        MetadataKeys.WriteObject(_key, s_collection, s_id);
        Change(transaction =>
        {
            transaction.CreateCollection(s_collection);
            transaction.SetAttribute(s_collection, s_id, "v", "version"u8.ToArray());
            Write(transaction, 0);
        });
    }

    public void Dispose() => _kit.Dispose();

    [Fact]
    public void OneLookupIsEnoughToReadIt()
    {
        Assert.Equal(0, OnodeFormat.PeekBlockMap(StoredRecord()).Chunks);
        DiskObjectStore store = _kit.Open();
        Assert.True(store.TryStat(s_collection, s_id, out _));
        ((MetadataFetcher)store.Fetcher).EmptyDatabaseCache(1 << 20);
        long before = store.Fetcher.BlockingReads;
        Assert.Equal(_content, _kit.Read(store, s_collection, s_id, 0, _content.Length).Data);
        Assert.Equal(before, store.Fetcher.BlockingReads);
        _kit.Close(store);
    }

    [Theory]
    [InlineData(4096, true)]
    [InlineData(100_000, false)]
    [InlineData(1 << 20, false)]
    public void TheCopyFollowsAWriteOrGoes(int offset, bool stays)
    {
        Change(transaction => Write(transaction, offset));
        Assert.Equal(stays, CopyIn(StoredRecord()).Length > 0);
        AssertHolds(offset, _content);
    }

    [Fact]
    public void AnObjectThatLosesItsBlocksLosesTheCopy()
    {
        Change(transaction => transaction.Zero(s_collection, s_id, 0, _content.Length));
        Assert.Empty(CopyIn(StoredRecord()));
        AssertHolds(0, new byte[_content.Length]);
    }

    [Fact]
    public void ARecordAsEarlierReleasesWriteItIsReadAndGetsItsCopyWithTheNextWrite()
    {
        byte[] record = StoredRecord();
        Store(record[..^CopyIn(record).Length]);
        Assert.Equal(1, OnodeFormat.PeekBlockMap(StoredRecord()).Chunks);
        AssertHolds(0, _content);
        Change(transaction => Write(transaction, 0));
        Assert.NotEmpty(CopyIn(StoredRecord()));
    }

    [Theory]
    [InlineData(false, "small: its block map differs")]
    [InlineData(true, "is not its own")]
    public void ARepairDropsACopyThatNoCountedBlockMapMatches(bool inNumber, string finding)
    {
        byte[] record = StoredRecord();
        record[inNumber ? 5 : ^2] ^= 1; // else in the last checksum
        Store(record);
        DiskObjectStore store = _kit.Open();
        var problems = new List<string>();
        _kit.Loop.Run(() => store.CheckAsync(false, true, problems.Add), TimeSpan.FromMinutes(1));
        Assert.Contains(finding, problems[0], StringComparison.Ordinal);
        _kit.Close(store);
        Assert.Empty(CopyIn(StoredRecord()));
        if (!inNumber)
        {
            AssertHolds(0, _content);
        }
    }

    [Fact]
    public void ADamagedRecordIsRefusedOrBothReadersAgreeOnIt()
    {
        var random = new Random(2);
        byte[] whole = StoredRecord();
        int refused = 0;
        for (int i = 0; i < 3000; i++)
        {
            byte[] record = whole[..(i % 3 == 0 ? random.Next(1, whole.Length) : whole.Length)];
            record[random.Next(record.Length)] = (byte)random.Next(256);
            int lookups = OnodeFormat.PeekBlockMap(record).Chunks;
            var onode = new Onode(new DiskCollection(s_collection), s_id);
            try
            {
                Assert.Equal(OnodeFormat.Read(record, onode).IsEmpty ? onode.PersistedChunks : 0, lookups);
            }
            catch (MalformedDataException)
            {
                refused++;
            }
        }

        Assert.InRange(refused, 500, 2500);
    }

    private static byte[] CopyIn(byte[] record) =>
        OnodeFormat.Read(record, new Onode(new DiskCollection(s_collection), s_id)).ToArray();

    private void AssertHolds(int offset, byte[] expected)
    {
        DiskObjectStore store = _kit.Open();
        Assert.Equal(expected, _kit.Read(store, s_collection, s_id, offset, expected.Length).Data);
        _kit.AssertSound(store, "after a restart");
        _kit.Close(store);
    }

    private void Write(Transaction transaction, int offset)
    {
        BufferSegment data = _kit.Data(_content);
        transaction.Write(s_collection, s_id, offset, data);
        data.Buffer!.Release();
    }

    private void Change(Action<Transaction> build)
    {
        DiskObjectStore store = _kit.Open();
        var transaction = new Transaction();
        build(transaction);
        store.Submit(transaction, null, 0);
        transaction.Clear();
        _kit.Settle();
        _kit.Close(store);
    }

    private MetadataDatabase OpenDatabase() => new(Path.Combine(_kit.Directory, "db"), create: false, 1 << 20);

    private byte[] StoredRecord()
    {
        using MetadataDatabase database = OpenDatabase();
        return database.Get(_key.WrittenSpan)!;
    }

    private void Store(byte[] record)
    {
        using MetadataDatabase database = OpenDatabase();
        using var batch = new MetadataBatch();
        batch.Put(_key.WrittenSpan, record);
        database.WriteAndFlush(batch);
    }
}
