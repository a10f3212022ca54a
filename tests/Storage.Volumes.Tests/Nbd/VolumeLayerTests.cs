using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>The gateway serves whatever stands before a volume, as it serves the volume itself.</summary>
public sealed class VolumeLayerTests
{
    private const int Read = 0;
    private const int Write = 1;

    [Fact]
    public void ALayerSeesEveryRequestAndMayChangeWhatIsStored()
    {
        using var server = new NbdServerFixture { Layer = volume => new Inverted(volume) };
        byte[] block = new byte[4096];
        new Random(1).NextBytes(block);
        using NbdPeer peer = server.Connect().Begin("disk");
        peer.Send(NbdPeer.Request(Write, 0, 8192, (uint)block.Length, payload: block));
        Assert.Equal(0u, peer.Answer().Error);
        Assert.Equal(block, peer.Do(Read, 0, 8192, (uint)block.Length).Data[sizeof(ulong)..]); // after the offset

        byte[] stored = new byte[block.Length];
        server.OnLoop(async () =>
        {
            var below = (Volume)((Inverted)(await server.OpenAsync("disk", new("guest:1", []), default)).Volume).Below;
            return await below.ReadAsync(8192, stored);
        });
        Assert.Equal(Invert(block), stored);
    }

    [Fact]
    public void AWriteThatHasToBeDurableFailsWithTheFlushOfALayerThatAnswersEarly()
    {
        const int Fua = 1;
        using var server = new NbdServerFixture
        {
            Layer = volume => new Inverted(volume) { HasUnflushedWrites = true },
        };
        using NbdPeer peer = server.Connect().Begin("disk");
        peer.Send(NbdPeer.Request(Write, 0, 0, 4096, payload: new byte[4096]));
        Assert.Equal(0u, peer.Answer().Error);
        peer.Send(NbdPeer.Request(Write, Fua, 0, 4096, payload: new byte[4096]));
        Assert.Equal((uint)NbdError.NoSpace, peer.Answer().Error);
    }

    private static byte[] Invert(ReadOnlySpan<byte> data)
    {
        byte[] inverted = data.ToArray();
        foreach (ref byte value in inverted.AsSpan())
        {
            value = (byte)~value;
        }

        return inverted;
    }

    /// <summary>Stores each bit as its opposite.</summary>
    private sealed class Inverted(IVolume below) : IVolume
    {
        public IVolume Below => below;

        public VolumeInfo Info => below.Info;

        /// <summary>They are stuck: no flush succeeds.</summary>
        public bool HasUnflushedWrites { get; init; }

        public long Size => below.Size;

        public bool IsReadOnly => below.IsReadOnly;

        public async ValueTask<ResultCode> ReadAsync(
            long offset,
            int length,
            VolumeRead into,
            CancellationToken cancellation
        )
        {
            var read = new VolumeRead();
            ResultCode result = await below.ReadAsync(offset, length, read, cancellation);
            byte[] data = new byte[length];
            read.CopyTo(data);
            read.Clear();
            into.Add(Buffered(Invert(data)), length);
            return result;
        }

        public async ValueTask<ResultCode> WriteAsync(long offset, BufferSegment data, CancellationToken cancellation)
        {
            BufferSegment inverted = Buffered(Invert(data.Span));
            ResultCode result = await below.WriteAsync(offset, inverted, cancellation);
            inverted.Buffer!.Release();
            return result;
        }

        public ValueTask<ResultCode> ZeroAsync(
            long offset,
            long length,
            bool keepAllocated,
            CancellationToken cancellation
        ) => below.ZeroAsync(offset, length, keepAllocated, cancellation);

        public ValueTask<ResultCode> DiscardAsync(long offset, long length, CancellationToken cancellation) =>
            below.DiscardAsync(offset, length, cancellation);

        public ValueTask<ResultCode> ListExtentsAsync(
            long offset,
            long length,
            List<VolumeExtent> extents,
            int most,
            CancellationToken cancellation
        ) => below.ListExtentsAsync(offset, length, extents, most, cancellation);

        public long MemoryForExtents(long length) => below.MemoryForExtents(length);

        public ValueTask<ResultCode> FlushAsync() => HasUnflushedWrites ? new(ResultCode.NoSpace) : below.FlushAsync();

        private static BufferSegment Buffered(byte[] data)
        {
            PageBuffer buffer = BufferPool.Shared.Rent(data.Length);
            data.CopyTo(buffer.Memory);
            return buffer.Slice(0, data.Length);
        }
    }
}
