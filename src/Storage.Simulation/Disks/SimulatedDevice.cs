using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.Simulation.Disks;

/// <summary>A block device on virtual time, for one life of an OSD.</summary>
/// <param name="image">Its bytes.</param>
/// <param name="complete">Runs the end of an operation when the disk has done it.</param>
internal sealed class SimulatedDevice(DeviceImage image, Action<Action> complete) : IBlockDevice
{
    private const int Slowdown = 30;

    private List<DeviceWrite> _unflushed = [];

    /// <summary>Durable writes from this offset on take as long as many others, as if that part were a hard disk.
    /// </summary>
    public long SlowFrom { get; init; } = long.MaxValue;

    public long Length => DeviceImage.Length;

    public void Read(long offset, BufferSegment destination, BlockCompletion completion)
    {
        image.Read(offset, destination.Span);
        complete(() => completion.OnDone(destination.Length));
    }

    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        if (durable && offset >= SlowFrom)
        {
            WriteAfter(Slowdown, offset, source.Span.ToArray(), completion);
        }
        else
        {
            WriteNow(offset, source.Span, durable, completion);
        }
    }

    // The bytes land only at the end, so a write that was started later may land before them.
    private void WriteAfter(int turns, long offset, byte[] bytes, BlockCompletion completion)
    {
        if (turns == 0)
        {
            WriteNow(offset, bytes, durable: true, completion);
        }
        else
        {
            complete(() => WriteAfter(turns - 1, offset, bytes, completion));
        }
    }

    private void WriteNow(long offset, ReadOnlySpan<byte> source, bool durable, BlockCompletion completion)
    {
        DeviceWrite write = image.Write(offset, source);
        int length = source.Length;
        complete(() =>
        {
            write.IsDurable = durable;
            if (!durable)
            {
                _unflushed.Add(write);
            }

            completion.OnDone(length);
        });
    }

    public void Flush(BlockCompletion completion)
    {
        List<DeviceWrite> covered = _unflushed;
        _unflushed = [];
        complete(() =>
        {
            covered.ForEach(write => write.IsDurable = true);
            completion.OnDone(0);
        });
    }

    public void Discard(long offset, long length, BlockCompletion completion) => complete(() => completion.OnDone(0));

    public void Dispose() { }
}
