using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Memory;

/// <summary>Lets the requests of a <see cref="MemoryObjectStore"/> take their time, or hang, and times them.</summary>
internal sealed class MemoryDevice(IEventLoop loop, MemoryDisk disk, Func<bool> isStopped)
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);

    public DeviceMeter Meter { get; } = new(loop, DeviceRole.Data);

    /// <summary>Ends a request after a time, or later if the disk hangs then.</summary>
    public void Run(DeviceRequestKind kind, TimeSpan latency, Action? done = null)
    {
        BlockOperations needed =
            kind == DeviceRequestKind.Sync ? BlockOperations.Writes | BlockOperations.Syncs : BlockOperations.Reads;
        BlockCompletion request = Meter.Begin(kind);
        loop.Schedule(latency, End, null);

        void End(object? state)
        {
            if ((disk.Hanging & needed) != 0 && !isStopped())
            {
                loop.Schedule(s_poll, End, null);
                return;
            }

            request.OnDone(0);
            done?.Invoke();
        }
    }
}
