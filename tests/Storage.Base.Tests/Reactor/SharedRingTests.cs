using System.Runtime.InteropServices;
using Storage.Coding;
using Storage.Reactor.Native;
using Storage.Reactor.Sockets;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed unsafe class SharedRingTests : IDisposable
{
    private const int Size = 64;
    private readonly SharedRingTail* _tail = (SharedRingTail*)NativeMemory.AllocZeroed(64);
    private readonly ulong* _head = (ulong*)NativeMemory.AllocZeroed(64);
    private readonly byte* _data = (byte*)NativeMemory.AllocZeroed(Size);
    private readonly SharedRingWriter _writer;
    private readonly SharedRingReader _reader;
    private byte _sent;
    private byte _received;

    public SharedRingTests()
    {
        _writer = new SharedRingWriter(_tail, _head, _data, Size);
        _reader = new SharedRingReader(_tail, _head, _data, Size);
    }

    [Fact]
    public void EveryLengthIsCopiedWholeAtEveryOffset()
    {
        for (int offset = 0; offset < Size; offset++)
        {
            for (int length = 1; length <= Size; length++)
            {
                // One byte stays behind, so that the ring is never empty and goes on where it is.
                Drain();
                Assert.Equal(offset + 1, Write(offset + 1));
                Assert.Equal(offset, Read(offset));
                int room = Size - 1;
                Assert.Equal(Math.Min(length, room), Write(length));
                Assert.Equal(Math.Min(length, room) + 1, Read(Size));
            }
        }
    }

    [Fact]
    public void AFullRingTakesNothingUntilSomethingIsRead()
    {
        Assert.Equal(Size, Write(Size + 1));
        Assert.Equal(0, Write(1));
        Assert.Equal(0, _writer.Room());
        Assert.Equal(5, Read(5));
        Assert.Equal(5, Write(6));
        Assert.Equal(Size, Read(Size + 1));
        Assert.False(_reader.HasNews);
    }

    [Fact]
    public void AnEmptyRingBeginsAnewAtItsFirstByte()
    {
        for (int i = 0; i < 100; i++)
        {
            Assert.Equal(7, Write(7));
            Assert.Equal(7, Read(Size));
        }

        Assert.True(new ReadOnlySpan<byte>(_data + 7, Size - 7).IndexOfAnyExcept((byte)0) < 0);
        Assert.Equal(Size, _writer.Room());
    }

    [Fact]
    public void RandomTrafficArrivesInOrder()
    {
        var random = new Random(27);
        for (int i = 0; i < 200_000; i++)
        {
            _ = random.Next(2) == 0 ? Write(random.Next(1, Size + 10)) : Read(random.Next(1, Size + 10));
        }

        Drain();
        Assert.Equal(_sent, _received);
    }

    [Fact]
    public void PayloadsArriveWithTheirChecksumsHoweverTheyAreCut()
    {
        const int Ring = 32 << 10;
        var random = new Random(31);
        var pool = new BufferPool();
        PageBuffer memory = pool.Rent(Ring);
        var writer = new SharedRingWriter(_tail, _head, (byte*)memory.Address, Ring);
        var reader = new SharedRingReader(_tail, _head, (byte*)memory.Address, Ring);
        int kept = 0;
        for (int i = 0; i < 2000; i++)
        {
            int length = random.Next(1, 3 * Ring);
            BufferSegment sent = pool.Rent(length).Slice(0, length);
            BufferSegment got = pool.Rent(length).Slice(0, length);
            random.NextBytes(sent.Span);
            for ((int written, int read) = (0, 0); read < length; )
            {
                int offered = Math.Min(random.Next(Ring), length - written);
                var range = new IoVec { Base = sent.Buffer!.Address + written, Length = (nuint)offered };
                written += writer.Write(&range, 1);
                Assert.Equal(written - read, reader.Available());
                read += reader.ReadAndSum(got.Slice(read, Math.Min(random.Next(Ring), length - read)));
            }

            kept += got.Buffer!.Checksums.TryGet(0, out _) ? 1 : 0;
            Assert.True(sent.Span.SequenceEqual(got.Span));
            Assert.Equal(Crc32C.Compute(sent.Span), got.ComputeChecksum());
            sent.Buffer!.Release();
            got.Buffer.Release();
        }

        Assert.InRange(kept, 1000, 1999); // a block that came in two pieces has none
    }

    [Theory]
    [InlineData(1, 0)] // more than the ring holds
    [InlineData(-41, 0)] // went back behind what was seen
    [InlineData(-65, 0)] // went back behind what was read
    [InlineData(long.MaxValue, 0)]
    [InlineData(0, 128)] // begins anew although not everything is read
    [InlineData(64, 70)]
    public void APositionThatCannotBeIsNoticedByTheReader(long beyond, ulong restart)
    {
        Write(Size);
        Read(40);
        Assert.Equal(Size - 40, _reader.Available());
        _tail->Written = (ulong)(Size + 40 + beyond);
        _tail->Restart = restart;
        Assert.Equal(-1, _reader.Available());
    }

    [Theory]
    [InlineData(9)]
    [InlineData(31)]
    [InlineData(ulong.MaxValue)]
    public void APositionThatCannotBeIsNoticedByTheWriter(ulong read)
    {
        Write(30);
        Read(10);
        Assert.Equal(Size - 20, _writer.Room());
        *_head = read;
        Assert.Equal(-1, _writer.Room());
        Assert.Equal(-1, Write(1));
    }

    public void Dispose()
    {
        NativeMemory.Free(_tail);
        NativeMemory.Free(_head);
        NativeMemory.Free(_data);
    }

    private void Drain()
    {
        while (Read(Size) > 0) { }
    }

    private int Write(int length)
    {
        byte* bytes = stackalloc byte[length];
        for (int i = 0; i < length; i++)
        {
            bytes[i] = (byte)(_sent + i);
        }

        IoVec* ranges = stackalloc IoVec[2];
        ranges[0] = new IoVec { Base = (nint)bytes, Length = (nuint)(length / 3) };
        ranges[1] = new IoVec { Base = (nint)(bytes + (length / 3)), Length = (nuint)(length - (length / 3)) };
        int written = _writer.Write(ranges, 2);
        _sent += (byte)Math.Max(0, written);
        return written;
    }

    private int Read(int most)
    {
        byte* bytes = stackalloc byte[most];
        IoVec* ranges = stackalloc IoVec[2];
        ranges[0] = new IoVec { Base = (nint)bytes, Length = (nuint)(most / 2) };
        ranges[1] = new IoVec { Base = (nint)(bytes + (most / 2)), Length = (nuint)(most - (most / 2)) };
        Assert.InRange(_reader.Available(), 0, Size);
        int read = _reader.Read(ranges, 2);
        for (int i = 0; i < read; i++)
        {
            Assert.Equal(_received++, bytes[i]);
        }

        return read;
    }
}
