using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>The data device as all but background work use it: tells <see cref="DiskSpeed"/> whether clients use the
/// disk, and how long flushes take. Does not own the device.</summary>
internal sealed class MeteredBlockDevice(IEventLoop loop, IBlockDevice device, DiskSpeed speed) : IBlockDevice
{
    /// <inheritdoc/>
    public long Length => device.Length;

    /// <inheritdoc/>
    public void Read(long offset, BufferSegment destination, BlockCompletion completion)
    {
        speed.CountClientOperation();
        device.Read(offset, destination, completion);
    }

    /// <inheritdoc/>
    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        speed.CountClientOperation();
        device.Write(offset, source, durable, completion);
    }

    /// <inheritdoc/>
    public void Flush(BlockCompletion completion) => device.Flush(new TimedFlush(loop, speed, completion));

    /// <inheritdoc/>
    public void Discard(long offset, long length, BlockCompletion completion) =>
        device.Discard(offset, length, completion);

    /// <inheritdoc/>
    public void Dispose() { }

    private sealed class TimedFlush(IEventLoop loop, DiskSpeed speed, BlockCompletion completion) : BlockCompletion
    {
        private readonly TimeSpan _start = loop.Now;

        public override void OnDone(int result)
        {
            speed.OnFlushed(loop.Now - _start);
            completion.OnDone(result);
        }
    }
}
