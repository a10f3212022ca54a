using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.Simulation.Disks;

/// <summary>A block device on virtual time, for one life of an OSD.</summary>
/// <param name="image">Its bytes.</param>
/// <param name="complete">Runs the end of an operation when the disk has done it.</param>
internal sealed class SimulatedDevice(DeviceImage image, Action<Action> complete) : IBlockDevice
{
    private List<DeviceWrite> _unflushed = [];

    public long Length => DeviceImage.Length;

    public void Read(long offset, BufferSegment destination, BlockCompletion completion)
    {
        image.Read(offset, destination.Span);
        complete(() => completion.OnDone(destination.Length));
    }

    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        DeviceWrite write = image.Write(offset, source.Span);
        complete(() =>
        {
            write.IsDurable = durable;
            if (!durable)
            {
                _unflushed.Add(write);
            }

            completion.OnDone(source.Length);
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
