using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>The data device of a store with a read cache. Every write passes through here and invalidates its blocks
/// in the cache, whichever part of the store makes it. Checksums alone would not tell a stale block, because a tenant
/// can choose data with any CRC. Owns the device.</summary>
internal sealed class InvalidatingBlockDevice(IBlockDevice device, ReadCacheFills fills) : IBlockDevice
{
    private readonly Stack<PendingWrite> _spare = new();

    /// <inheritdoc/>
    public long Length => device.Length;

    /// <inheritdoc/>
    public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
        device.Read(offset, destination, completion);

    /// <inheritdoc/>
    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        PendingWrite write = _spare.TryPop(out PendingWrite? spare) ? spare : new PendingWrite(this);
        (write.Start, write.End, write.Completion) = (offset, offset + source.Length, completion);
        device.Write(offset, source, durable, write);
    }

    /// <inheritdoc/>
    public void Flush(BlockCompletion completion) => device.Flush(completion);

    /// <summary>Invalidates nothing: the store writes a discarded block before it reads it again.</summary>
    public void Discard(long offset, long length, BlockCompletion completion) =>
        device.Discard(offset, length, completion);

    /// <inheritdoc/>
    public void Dispose() => device.Dispose();

    private void OnWritten(PendingWrite write, int result)
    {
        for (long at = write.Start; at < write.End; )
        {
            LinePart part = LinePart.First(at, write.End);
            fills.Invalidate(part);
            at += part.Bytes;
        }

        BlockCompletion completion = write.Completion!;
        write.Completion = null;
        _spare.Push(write);
        completion.OnDone(result);
    }

    private sealed class PendingWrite(InvalidatingBlockDevice owner) : BlockCompletion
    {
        public long Start { get; set; }

        public long End { get; set; }

        public BlockCompletion? Completion { get; set; }

        public override void OnDone(int result) => owner.OnWritten(this, result);
    }
}
