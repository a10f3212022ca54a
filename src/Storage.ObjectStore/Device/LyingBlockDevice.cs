using Storage.Reactor;

namespace Storage.ObjectStore.Device;

/// <summary>A block device that can be told to confirm writes which it loses or puts in the wrong place, for tests of
/// failures on real processes. Called on the loop.</summary>
/// <param name="loop">The loop it completes on.</param>
/// <param name="inner">The device, which it then owns.</param>
public sealed class LyingBlockDevice(IEventLoop loop, IBlockDevice inner) : IBlockDevice
{
    /// <summary>One of so many writes is misdirected.</summary>
    public const int MisdirectedEvery = 8;

    private long _writes;
    private long _lastOffset;

    /// <summary>Whether all writes are confirmed without reaching the device.</summary>
    public bool LosesWrites { get; set; }

    /// <summary>Whether some writes land where the write before them did.</summary>
    public bool MisdirectsWrites { get; set; }

    /// <inheritdoc/>
    public long Length => inner.Length;

    /// <inheritdoc/>
    public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
        inner.Read(offset, destination, completion);

    /// <inheritdoc/>
    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        if (LosesWrites)
        {
            Confirm(completion, source.Length);
            return;
        }

        bool isMisdirected = MisdirectsWrites && ++_writes % MisdirectedEvery == 0;
        _lastOffset = isMisdirected ? Math.Min(_lastOffset, Length - source.Length) : offset;
        inner.Write(_lastOffset, source, durable, completion);
    }

    /// <inheritdoc/>
    public void Flush(BlockCompletion completion) => inner.Flush(completion);

    /// <inheritdoc/>
    public void Discard(long offset, long length, BlockCompletion completion) =>
        inner.Discard(offset, length, completion);

    /// <inheritdoc/>
    public void Dispose() => inner.Dispose();

    private void Confirm(BlockCompletion completion, int length) => loop.Post(_ => completion.OnDone(length), null);
}
