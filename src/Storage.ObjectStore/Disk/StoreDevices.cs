using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Times and probes the devices of a store. The database does its own I/O, so its device is probed through a scratch
/// file beside it, and the threads that call it are watched for progress. Loop only.
/// </summary>
internal sealed class StoreDevices : IDisposable
{
    // A prime number of blocks, some 10 GB: far enough for a seek, and beyond any read-ahead.
    private const long Stride = 2_654_443;

    private readonly IEventLoop _loop;
    private readonly BufferPool _pool;
    private readonly List<WatchedBlockDevice> _devices = [];
    private readonly List<DeviceMeter> _meters = [];
    private readonly DeviceMeter _database;
    private readonly WatchedBlockDevice? _scratch;
    private (long? Job, TimeSpan Since) _fetch;
    private (long? Job, TimeSpan Since) _checkpoint;
    private long _probes;

    public StoreDevices(IEventLoop loop, DiskStoreOptions options)
    {
        (_loop, _pool, ReadFaults) = (loop, options.Pool, new ReadFaults(loop));
        _meters.Add(_database = new DeviceMeter(loop, DeviceRole.Database));
        _scratch = options.OpenDatabaseProbe?.Invoke() is { } file ? new WatchedBlockDevice(file, _database) : null;
    }

    public ReadFaults ReadFaults { get; }

    public IReadOnlyList<DeviceMeter> Meters => _meters;

    /// <summary>Returns the device to use, and to dispose, in place of the given one.</summary>
    public IBlockDevice Watch(IBlockDevice device, DeviceRole role)
    {
        var watched = new WatchedBlockDevice(device, new DeviceMeter(_loop, role));
        _devices.Add(watched);
        _meters.Add(watched.Meter);
        return watched;
    }

    /// <inheritdoc cref="IWatchedStore.Probe"/>
    public void Probe(bool thorough)
    {
        _probes++;
        foreach (WatchedBlockDevice device in _devices)
        {
            if (device.Meter is { IsIdle: true, Role: not DeviceRole.Cache })
            {
                device.ProbeRead(DeviceRequestKind.Probe, 0, _pool, ReadFaults);
                if (thorough)
                {
                    long blocks = device.Length / StoreLimits.BlockSize;
                    device.ProbeRead(DeviceRequestKind.Read, _probes * Stride % blocks, _pool, ReadFaults);
                }
            }
        }

        if (_database.IsIdle && _probes % 2 == 1)
        {
            _scratch?.ProbeWrite(_pool);
        }
        else if (_database.IsIdle)
        {
            _scratch?.ProbeRead(DeviceRequestKind.Probe, 0, _pool, ReadFaults);
        }
    }

    /// <summary>Notes what clients wait for in the database. A number that stays the same is a stall.</summary>
    /// <param name="fetch">Changes whenever a read of metadata ends; null if none is under way.</param>
    /// <param name="checkpoint">Names the checkpoint whose flush holds transactions up; null if none does.</param>
    public void NoteDatabaseWork(long? fetch, long? checkpoint)
    {
        TimeSpan now = _loop.Now;
        _fetch = fetch is not null && fetch == _fetch.Job ? _fetch : (fetch, now);
        _checkpoint = checkpoint is not null && checkpoint == _checkpoint.Job ? _checkpoint : (checkpoint, now);
        _database.OtherStall = now - (_fetch.Since < _checkpoint.Since ? _fetch.Since : _checkpoint.Since);
    }

    /// <inheritdoc/>
    public void Dispose() => _scratch?.Dispose();
}
