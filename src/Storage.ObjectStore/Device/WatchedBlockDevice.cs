using Storage.Cluster;
using Storage.Reactor;

namespace Storage.ObjectStore.Device;

/// <summary>Passes a device's requests through a <see cref="DeviceMeter"/>. It owns the device.</summary>
internal sealed class WatchedBlockDevice(IBlockDevice device, DeviceMeter meter) : IBlockDevice
{
    private Probed? _probed;

    public DeviceMeter Meter => meter;

    /// <inheritdoc/>
    public long Length => device.Length;

    /// <inheritdoc/>
    public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
        device.Read(offset, destination, meter.Begin(DeviceRequestKind.Read, completion));

    /// <inheritdoc/>
    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        DeviceRequestKind kind = durable ? DeviceRequestKind.Sync : DeviceRequestKind.Write;
        device.Write(offset, source, durable, meter.Begin(kind, completion));
    }

    /// <inheritdoc/>
    public void Flush(BlockCompletion completion) => device.Flush(meter.Begin(DeviceRequestKind.Sync, completion));

    /// <summary>Discards are not timed, because a sound device may take minutes for a large one.</summary>
    public void Discard(long offset, long length, BlockCompletion completion) =>
        device.Discard(offset, length, completion);

    /// <summary>Reads a block only to see how the device answers.</summary>
    public void ProbeRead(DeviceRequestKind kind, long block, BufferPool pool, ReadFaults faults)
    {
        PageBuffer buffer = pool.Rent(StoreLimits.BlockSize);
        device.Read(
            block * StoreLimits.BlockSize,
            buffer.Slice(0, StoreLimits.BlockSize),
            meter.Begin(kind, _probed ??= new Probed(faults, meter.Role))
        );
        buffer.Release();
    }

    /// <summary>Overwrites the first block only to time it; for a device that holds nothing.</summary>
    public void ProbeWrite(BufferPool pool)
    {
        PageBuffer buffer = pool.Rent(StoreLimits.BlockSize);
        buffer.Span.Fill(0xA5); // some file systems do not store zeroes
        device.Write(0, buffer.Slice(0, StoreLimits.BlockSize), durable: true, meter.Begin(DeviceRequestKind.Sync));
        buffer.Release();
    }

    /// <inheritdoc/>
    public void Dispose() => device.Dispose();

    private sealed class Probed(ReadFaults faults, DeviceRole role) : BlockCompletion
    {
        public override void OnDone(int result)
        {
            if (result < 0)
            {
                faults.OnProbeFailed(role);
            }
        }
    }
}
