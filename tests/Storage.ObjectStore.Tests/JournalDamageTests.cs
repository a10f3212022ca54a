using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Tests.Kit.Tools;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>A store has crashed with five confirmed writes in its journal, and the disk damages the journal.</summary>
public sealed class JournalDamageTests : IDisposable
{
    private const int Block = StoreLimits.BlockSize;
    private const int Writes = 5;
    private static readonly CollectionId s_collection = new(new PgId(1, 0));
    private static readonly ObjectId s_object = new("object", 42);

    private readonly StoreKit _kit = new(inMemory: true);

    public JournalDamageTests()
    {
        DiskObjectStore store = _kit.Open();
        WriteAll(store, version: 1);
        _kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        WriteAll(store, version: 2);
        store.Abandon();
    }

    public void Dispose() => _kit.Dispose();

    [Fact]
    public void ASoundJournalIsNotBlamed() => AssertMounts("22222", default);

    [Fact]
    public void DamagedDataInTheMiddleCostsItsBlockAlone()
    {
        _kit.Image[DataOf(1) + 100] ^= 1;
        _kit.Image[DataOf(3) + 4000] ^= 1;
        AssertMounts("2!2!2", new(0, RottenAt: 2, 0));
    }

    [Theory]
    [InlineData(0)] // magic
    [InlineData(8)] // epoch
    [InlineData(17)] // sequence
    [InlineData(24)] // transaction
    [InlineData(37)] // length
    [InlineData(67)] // length of the steps
    [InlineData(80)] // steps
    [InlineData(1000)] // data
    public void ADamagedEndIsDroppedAndReported(int offset)
    {
        _kit.Image[BatchOf(4) + offset] ^= 6;
        AssertMounts("22221", new(TornAt: 2, 0, 0));
    }

    [Theory]
    [InlineData(8)]
    [InlineData(17)]
    [InlineData(80)]
    public void DamagedStepsInTheMiddleTakeTheStoreBack(int offset)
    {
        _kit.Image[BatchOf(2) + offset] ^= 2;
        AssertMounts("22111", new(0, RottenAt: 2, CutAt: 2));
    }

    [Theory]
    [InlineData(80, "22221", 2u)]
    [InlineData(1000, "2222!", 0u)]
    [InlineData(4100, "2222!", 0u)]
    public void OneFlippedBitAtTheEndIsNotTakenForATornWrite(int offset, string versions, uint cutAt)
    {
        _kit.Image[BatchOf(4) + offset] ^= 8;
        AssertMounts(versions, new(0, RottenAt: 2, cutAt));
    }

    [Fact]
    public void ADamagedPageOfALongBatchCostsOnlyTheBlocksThatTouchIt()
    {
        DiskObjectStore store = _kit.Open();
        _kit.Settle();
        WriteAll(store, version: 3, inOneBatch: true);
        store.Abandon();
        _kit.Image[_kit.Image.AsSpan().IndexOf(Content(2, 3))] ^= 1;
        AssertMounts("3!!33", new(0, RottenAt: 3, 0));
    }

    [Fact]
    public void AMisdirectedBatchIsNotAppliedOutOfOrder()
    {
        Span<byte> misdirected = _kit.Image.AsSpan(BatchOf(3), 2 * Block);
        misdirected.CopyTo(_kit.Image.AsSpan(BatchOf(1)));
        misdirected.Clear();
        AssertMounts("21111", new(0, RottenAt: 2, CutAt: 2));
    }

    [Fact]
    public void TwoMisdirectedBatchesAtTheTailAreNotTakenForATurnOfTheRing()
    {
        Span<byte> misdirected = _kit.Image.AsSpan(BatchOf(3), 4 * Block);
        misdirected.CopyTo(_kit.Image.AsSpan(BatchOf(0)));
        misdirected.Clear();
        AssertMounts("11111", new(0, RottenAt: 2, CutAt: 2));
    }

    // The database is a copy from earlier in the same start, and the journal has gone round its ring since. Its tail
    // lies in the middle, at the start, in a turn's last batch, or in the last blocks, which the later turns leave out.
    [Theory]
    [Sweep]
    [InlineData(40, 4)]
    [InlineData(0, 6)]
    [InlineData(122, 5)]
    [InlineData(127, 5)]
    public void ADatabaseThatTheJournalHasLappedIsRefused(int commitsBefore, int blocksOfLaterCommits)
    {
        using var kit = new StoreKit(StoreKit.Small with { DirectWriteBytes = 64 << 10 }, inMemory: true);
        DiskObjectStore store = kit.Open();
        Commit(commitsBefore, blocks: 1);
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        (string database, string copy) = (Path.Combine(kit.Directory, "db"), Path.Combine(kit.Directory, "old"));
        CrashTests.CopyFolder(database, copy);
        Commit(1, blocks: 1);

        // The ring after each commit, from the second one behind the tail until the tail is lapped again.
        int lap = (int)(kit.Options.JournalBytes / Block / (blocksOfLaterCommits + 1));
        Commit(lap + 1, blocksOfLaterCommits);
        var rings = new List<byte[]>();
        for (int stride = Effort.Stride(16); rings.Count * stride < lap + 4; )
        {
            Commit(rings.Count == 0 ? 1 : stride, blocksOfLaterCommits);
            rings.Add(kit.Image[..(int)(Superblock.HeadBytes + kit.Options.JournalBytes)]);
        }

        store.Abandon();
        Directory.Delete(database, recursive: true);
        Directory.Move(copy, database);
        foreach (byte[] ring in rings)
        {
            ring.CopyTo(kit.Image, 0);
            MalformedDataException error = Assert.Throws<MalformedDataException>(() => kit.Open(record: true));
            Assert.Contains("the journal has much later writes", error.Message, StringComparison.Ordinal);
            Assert.DoesNotContain(kit.Device!.Log, static operation => operation.Data is not null);
        }

        void Commit(int times, int blocks)
        {
            for (int i = 0; i < times; i++)
            {
                Write(kit, store, 0, [.. Enumerable.Range(0, blocks).SelectMany(block => Content(block, i))]);
                kit.Settle();
            }
        }
    }

    [Fact]
    public void AnUnreadableSectorCostsTheBlockInIt()
    {
        _kit.Unreadable.Add(BatchOf(2) + Block);
        AssertMounts("22!22", new(0, RottenAt: 2, 0));
    }

    [Fact]
    public void ADeviceThatRefusesManyReadsLosesNothing()
    {
        int first = BatchOf(2);
        _kit.Unreadable.AddRange(Enumerable.Range(0, 100).Select(block => first + ((long)block * Block)));
        Assert.ThrowsAny<IOException>(() => _kit.Open());
        _kit.Unreadable.Clear();
        AssertMounts("22222", default);
    }

    [Fact]
    public void ADestroyedBatchThatTheCheckpointKnowsCostsItsDataAlone()
    {
        int batch = BatchOf(4);
        _kit.Open().Abandon(); // its checkpoint leaves the data in the journal
        _kit.Settle();
        _kit.Image.AsSpan(batch, Block).Clear();
        AssertMounts("2222!", new(TornAt: 3, RottenAt: 3, 0));
    }

    [Fact]
    public void ADeviceThatIsOlderThanItsDatabaseIsRecognised()
    {
        byte[] older = [.. _kit.Image];
        DiskObjectStore store = _kit.Open();
        WriteAll(store, version: 3);
        _kit.Close(store);
        older.CopyTo(_kit.Image, 0);
        AssertMounts("!!!!!", new(TornAt: 3, RottenAt: 3, 0));
    }

    private static byte[] Content(int block, int version)
    {
        byte[] bytes = new byte[Block];
        new Random((version * Writes) + block).NextBytes(bytes);
        return bytes;
    }

    private static void Write(StoreKit kit, DiskObjectStore store, long offset, byte[] content)
    {
        var transaction = new Transaction();
        BufferSegment data = kit.Data(content);
        transaction.CreateCollection(s_collection);
        transaction.Write(s_collection, s_object, offset, data);
        store.Submit(transaction, null, 0);
        transaction.Clear();
        data.Buffer!.Release();
    }

    private int DataOf(int block) => _kit.Image.AsSpan().IndexOf(Content(block, 2));

    private int BatchOf(int block) => DataOf(block) / Block * Block;

    private void WriteAll(DiskObjectStore store, int version, bool inOneBatch = false)
    {
        for (int block = 0; block < Writes; block++)
        {
            Write(_kit, store, block * Block, Content(block, version));
            if (!inOneBatch || block == Writes - 1)
            {
                _kit.Settle();
            }
        }
    }

    // A character for each block: its version, or ! if it cannot be read.
    private string Versions(DiskObjectStore store) =>
        string.Concat(
            from block in Enumerable.Range(0, Writes)
            let read = _kit.Read(store, s_collection, s_object, block * Block, Block)
            select read.Status == ReadStatus.ChecksumMismatch
                ? "!"
                : $"{Enumerable.Range(1, 4).Single(version => Content(block, version).SequenceEqual(read.Data))}"
        );

    // The store also takes new writes over what the damaged journal has left, and remembers its finding.
    private void AssertMounts(string versions, JournalDamage damage)
    {
        DiskObjectStore store = _kit.Open();
        Assert.Equal((versions, damage), (Versions(store), store.JournalDamage));
        WriteAll(store, version: 4);
        store.Abandon();
        store = _kit.Open();
        Assert.Equal(("44444", damage), (Versions(store), store.JournalDamage));
        _kit.AssertSound(store, "after the damage");
        _kit.Close(store);
        _kit.AssertNoLeaks();
    }
}
