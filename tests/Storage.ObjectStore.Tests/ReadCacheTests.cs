using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class ReadCacheTests : IDisposable
{
    private const int Block = 4096;
    private const int Line = CacheLine.Bytes;
    private const int Size = 16 * Line;
    private const int Hot = (3 * Line) + (5 * Block);
    private static readonly CollectionId C = new(new PgId(1, 0));
    private static readonly ObjectId O = new("object", 42);
    private readonly byte[] _content = new byte[Size];
    private readonly StoreKit _kit = new(place: WriteBackPlace.InPlace) { FlashBytes = 8 * Line };
    private readonly DiskObjectStore _store;

    public ReadCacheTests()
    {
        _store = _kit.Open();
        var create = new Transaction();
        create.CreateCollection(C);
        _store.Submit(create, null, 0);
        new Random(1).NextBytes(_content);
        Write(0, _content);
    }

    private ReadCacheFigures Figures => _store.ReadCache!.Value;

    public void Dispose()
    {
        Assert.Null(_store.Failure);
        _kit.Close(_store);
        _kit.Settle();
        Assert.True(_kit.Flash!.IsDisposed);
        _kit.AssertNoLeaks();
        _kit.Dispose();
    }

    [Fact]
    public void TheThirdTouchAdmitsALineWhoseBlocksTheDiskThenNeedNotRead()
    {
        SaveMisses();
        AssertReads(Hot, times: 2);
        Assert.Equal(0, Figures.HeldBytes);
        AssertReads(Hot);
        Assert.Equal(Line, Figures.HeldBytes);
        Array.Clear(_kit.Image, PlaceOf(Hot), 2 * Block);
        AssertReads(Hot + Block + 100);
        Assert.Equal((1, 0), (Figures.Hits, Figures.Errors));
    }

    [Fact]
    public void AScrubReadsTheDiskAndFindsWhatTheCacheWouldHide()
    {
        Heat(Hot);
        _kit.Image[PlaceOf(Hot)] ^= 1;
        var scrub = new Reader { WantsDisk = true };
        _store.Read(C, O, Hot, Block, scrub, 0);
        _kit.Settle();
        Assert.Equal(ReadStatus.ChecksumMismatch, scrub.Status);
    }

    [Theory]
    [InlineData(4096, 1)]
    [InlineData(5000, 1)]
    [InlineData(128 << 10, 1)]
    [InlineData(1 << 20, 1)]
    [InlineData(16 << 10, 4)]
    public void RepeatedScansAdmitNothing(int length, int depth)
    {
        for (int pass = 0; pass < (depth == 1 ? 5 : 2); pass++, _kit.Settle())
        {
            for (int at = 0; at < Size; at += length * depth)
            {
                // The requests in flight arrive in reverse order.
                for (int i = depth - 1; i >= 0; i--)
                {
                    Assert.Equal(ReadStatus.Ok, _kit.Read(_store, C, O, at + (i * length), length).Status);
                }
            }
        }

        Assert.Equal(0, Figures.WrittenBytes);
    }

    [Fact]
    public void BackgroundReadsAdmitNothingButAreServed()
    {
        Heat(Hot);
        for (int i = 0; i < 20; i++, _kit.Settle())
        {
            _store.Read(C, O, Hot + (i % 2 * 4 * Line), Block, new Reader { LeavesHeat = false }, 0);
        }

        Assert.Equal((Line, 10 * Block), (Figures.WrittenBytes, Figures.ReadBytes));
    }

    [Fact]
    public void ABlockThatIsOverwrittenInPlaceWithTheSameChecksumIsNotServedStale()
    {
        Heat(Hot);
        int place = PlaceOf(Hot);
        Write(Hot, Collide(_content.AsSpan(Hot, Block)));
        Assert.Equal((place, Line - Block), (PlaceOf(Hot), Figures.HeldBytes));

        // The read of the new block also brings it back into the cache.
        AssertReads(Hot, times: 2);
        Assert.Equal((1, Line, Line + Block), (Figures.Hits, Figures.HeldBytes, Figures.WrittenBytes));
    }

    [Fact]
    public void AReadInFlightKeepsItsSlotFromOtherLines()
    {
        const int Other = Hot + (4 * Line);
        Write(Other, Collide(_content.AsSpan(Hot, Block)));
        _store.LimitReadCache(Line);
        Heat(Hot);
        var slow = new Reader();
        _kit.Flash!.ReadTime = TimeSpan.FromSeconds(10);
        _store.Read(C, O, Hot, Block, slow, 0);
        _kit.Flash.ReadTime = null;
        AssertReads(Other, times: 300);
        _kit.Loop.RunFor(TimeSpan.FromSeconds(10));
        Assert.Equal(_content[Hot..(Hot + Block)], slow.Data);
        AssertReads(Other, times: 3);
        Assert.Equal(2 * Line, Figures.WrittenBytes);
    }

    [Theory]
    [InlineData(1, 0)]
    [InlineData(0, 1)]
    public void ACopyThatCannotBeReadOrIsWrongIsDroppedAndTheDiskAnswers(int failing, int flipping)
    {
        Heat(Hot);
        (_kit.Flash!.Failing, _kit.Flash.Flipping) = (failing, flipping);
        AssertReads(Hot);
        Assert.Equal((1, 0), (Figures.Errors, Figures.HeldBytes));
    }

    [Fact]
    public void DamageOfTheDiskIsReportedAndIsNoErrorOfTheCache()
    {
        int place = PlaceOf(Hot - Block);
        _kit.Image[place] ^= 1;
        Heat(Hot);
        Assert.Equal(ReadStatus.ChecksumMismatch, _kit.Read(_store, C, O, Hot - Block, Block).Status);
        Assert.Equal((1, 0), (Figures.Hits, Figures.Errors));
    }

    [Fact]
    public void ADeviceThatKeepsFailingIsLeftAloneForAWhile()
    {
        Heat(Hot);
        _kit.Flash!.Failing = 1;
        AssertReads(Hot, times: 300);
        Assert.Equal((true, 32, 0), (Figures.IsSuspended, Figures.Errors, _kit.Flash.AllocatedBytes));
        _kit.Flash.Failing = 0;
        _kit.Loop.RunFor(TimeSpan.FromMinutes(10));
        Heat(Hot);
        Assert.False(Figures.IsSuspended);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheCacheGivesItsSpaceToAGrowingDatabase(bool refusesDiscards)
    {
        for (int line = 0; line < 8; line++)
        {
            AssertReads(Hot + (line * Line), times: 8);
        }

        Assert.Equal(8 * Line, _kit.Flash!.AllocatedBytes);
        _kit.Flash.RefusesDiscards = refusesDiscards;
        _store.MetadataRoomSource = () => 6 * Line; // half of so small a device is the reserve
        _kit.Settle();
        Assert.Equal(refusesDiscards, _kit.Flash.IsDisposed);
        Assert.Equal(refusesDiscards ? 0 : 2 * Line, Figures.HeldBytes);
        Assert.True(refusesDiscards || _kit.Flash.AllocatedBytes == 2 * Line);
        AssertReads(Hot + (7 * Line), times: 8);
    }

    [Fact]
    public void ALimitOfZeroSwitchesItOff()
    {
        Heat(Hot);
        _store.LimitReadCache(0);
        _kit.Settle();
        AssertReads(Hot, times: 10);
        Assert.Equal((0, 0, 0), (Figures.CapacityBytes, Figures.Hits, _kit.Flash!.AllocatedBytes));
    }

    /// <summary>Other bytes with the same CRC-32C: the difference is a multiple of its polynomial.</summary>
    private static byte[] Collide(ReadOnlySpan<byte> block)
    {
        byte[] other = block.ToArray();
        BinaryPrimitives.WriteUInt64LittleEndian(other, BinaryPrimitives.ReadUInt64LittleEndian(other) ^ 0x105EC76F1);
        Assert.Equal(Crc32C.Compute(block), Crc32C.Compute(other));
        return other;
    }

    private int PlaceOf(int offset) => _kit.Image.AsSpan().LastIndexOf(_content.AsSpan(offset, 64));

    // A fill is allowed for every four misses.
    private void SaveMisses() => Array.ForEach([12, 13, 14, 15], line => AssertReads((line * Line) + (9 * Block)));

    private void Heat(int offset)
    {
        _kit.Settle();
        for (int i = 0; i < 4 && Figures.HeldBytes == 0; i++)
        {
            AssertReads(offset);
        }

        Assert.Equal(Line, Figures.HeldBytes);
    }

    private void AssertReads(int offset, int times = 1)
    {
        for (int i = 0; i < times; i++)
        {
            (ReadStatus status, byte[] data) = _kit.Read(_store, C, O, offset, Block);
            Assert.Equal(ReadStatus.Ok, status);
            Assert.True(data.AsSpan().SequenceEqual(_content.AsSpan(offset, Block)));
            _kit.Loop.RunFor(TimeSpan.FromMilliseconds(10));
        }
    }

    private void Write(int offset, byte[] bytes)
    {
        bytes.CopyTo(_content, offset);
        var transaction = new Transaction();
        BufferSegment data = _kit.Data(bytes);
        transaction.Write(C, O, offset, data);
        data.Buffer!.Release();
        _store.Submit(transaction, null, 0);
        transaction.Clear();
        _kit.Settle();
        _kit.Loop.Run(_store.CheckpointAsync, TimeSpan.FromMinutes(1));
    }

    private sealed class Reader : IReadCompletion
    {
        public bool WantsDisk { get; init; }

        public bool LeavesHeat { get; init; } = true;

        public ReadStatus? Status { get; private set; }

        public byte[] Data { get; private set; } = [];

        public void OnRead(ulong token, ReadStatus status, BufferSegment data)
        {
            (Status, Data) = (status, data.Span.ToArray());
            data.Buffer?.Release();
        }
    }
}
