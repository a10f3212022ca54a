using Storage.ObjectStore.Device;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>The device of a read cache, in memory. Its operations overtake each other, and it can be told to fail and
/// to flip bits. What was never written, or was discarded, reads as garbage.</summary>
internal sealed class MemoryFlash(IEventLoop loop, long length) : IBlockDevice
{
    private const int Block = 4096;
    private readonly Dictionary<long, byte[]> _blocks = [];
    private readonly Random _random = new(1);

    public long Length => length;

    public long AllocatedBytes => (long)_blocks.Count * Block;

    /// <summary>The share of reads and writes that fail.</summary>
    public double Failing { get; set; }

    /// <summary>The share of reads and writes in which a bit flips.</summary>
    public double Flipping { get; set; }

    public bool RefusesDiscards { get; set; }

    /// <summary>How long the next reads take; null for a random time below a millisecond.</summary>
    public TimeSpan? ReadTime { get; set; }

    public bool IsDisposed { get; private set; }

    public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
        Transfer(offset, destination, ReadTime, completion, (at, block) =>
        {
            block.Span.Fill(0xDD);
            _blocks.GetValueOrDefault(at)?.CopyTo(block.Span);
            Flip(block.Span, destination.Length);
        });

    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion) =>
        Transfer(offset, source, null, completion, (at, block) =>
            Flip(_blocks[at] = block.Span.ToArray(), source.Length)
        );

    public void Flush(BlockCompletion completion) => Assert.Fail("a cache that starts empty needs no flush");

    public void Discard(long offset, long bytes, BlockCompletion completion) => Later(null, () =>
        {
            for (long at = offset; at < offset + bytes && !RefusesDiscards; at += Block)
            {
                _blocks.Remove(at);
            }

            completion.OnDone(RefusesDiscards ? -IoError.InputOutput : 0);
        });

    public void Dispose() => IsDisposed = true;

    private void Transfer(
        long offset,
        BufferSegment data,
        TimeSpan? time,
        BlockCompletion completion,
        Action<long, BufferSegment> eachBlock
    )
    {
        Assert.True(offset % Block == 0 && data.Length % Block == 0 && offset + data.Length <= length);
        data.Buffer!.Retain();
        Later(time, () =>
        {
            bool fails = _random.NextDouble() < Failing;
            for (int at = 0; at < data.Length && !fails; at += Block)
            {
                eachBlock(offset + at, data.Slice(at, Block));
            }

            data.Buffer.Release();
            completion.OnDone(fails ? -IoError.InputOutput : data.Length);
        });
    }

    private void Flip(Span<byte> block, int operationBytes)
    {
        if (_random.NextDouble() < Flipping * Block / operationBytes)
        {
            block[_random.Next(Block)] ^= (byte)(1 << _random.Next(8));
        }
    }

    private void Later(TimeSpan? time, Action action)
    {
        Assert.False(IsDisposed);
        loop.Schedule(time ?? TimeSpan.FromMicroseconds(_random.Next(1, 500)), _ => action(), null);
    }
}
