using Storage.Cluster;
using Storage.Hosting;
using Storage.Machine.Disks;
using Storage.ObjectStore;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Daemons.Osds;

/// <summary>Helps operators find an OSD's disk: it tells the disk's name and counters, and blinks its activity light.
/// Used on the OSD's loop.</summary>
internal sealed class OsdDiskIndicator(ReactorLoop loop, IBlockDevice device) : BlockCompletion
{
    private const int ReadBytes = 64 << 10;
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(10);

    private PageBuffer? _buffer;
    private TimeSpan _until;

    /// <summary>Names the device that holds the database; the database's folder if it has no partition.</summary>
    public static string DescribeMetadata(string folder) =>
        File.Exists(Path.Combine(folder, DiskObjectStore.JournalFileName))
            ? Describe(folder, DiskObjectStore.JournalFileName)
        : OsdDisk.IsOnDisk(folder) ? Describe(folder)
        : Path.Combine(folder, DiskObjectStore.DatabaseName);

    public static string Describe(string folder, string file = DiskObjectStore.BlockFileName)
    {
        string link = Path.Combine(folder, file),
            path = new FileInfo(link).LinkTarget ?? link;
        return Disk.At(path)?.Description ?? path;
    }

    public static void Write(MetricPage page, DiskObjectStore store)
    {
        StoreUsage usage = store.Usage;
        page.Gauge("storage_disk_size_bytes", "Room for data").Add(usage.TotalBytes);
        page.Gauge("storage_disk_used_bytes", "Data").Add(usage.UsedBytes);
        page.Gauge("storage_disk_freeing_bytes", "Free again after the next checkpoint").Add(usage.ReturningBytes);
        page.Gauge("storage_disk_journal_bytes", "What a start would replay").Add(store.JournalBytesInUse);
        page.Counter("storage_disk_checkpoints_total", "Times that the journal was emptied").Add(store.Checkpoints);
        page.Gauge("storage_disk_scattered_writes_per_second", "What the disk can do, as write-back has measured it")
            .Add((long)store.ScatteredWritesPerSecond);
        page.Gauge("storage_disk_fragmented_bytes", "Scattered data that waits to be put in order")
            .Add(store.FragmentedBytes);
        page.Counter("storage_disk_defragmented_bytes_total", "Scattered data that was put in order")
            .Add(store.DefragmentedBytes);
        page.Counter("storage_disk_written_once_bytes_total", "Small writes that have bypassed the journal")
            .Add(store.WrittenOnceBytes);
        page.Counter("storage_disk_staged_bytes_total", "Large writes that were committed by a copy in the journal")
            .Add(store.StagedBytes);
        page.Counter("storage_disk_held_commits_total", "Commits that waited for a large write or for a full journal")
            .Add(store.HeldCommits);
        page.Gauge("storage_disk_cache_bytes", "In memory")
            .Add(store.DataCacheBytes, ("kind", "data"))
            .Add(store.MetadataBytes, ("kind", "metadata"));
        page.Counter("storage_disk_cache_lookups_total", "Blocks looked for in memory")
            .Add(store.DataCacheLookups.Hits, ("result", "hit"))
            .Add(store.DataCacheLookups.Misses, ("result", "miss"));

        // The database does its own I/O, so its meter sees only probes.
        foreach (DeviceMeter meter in store.Devices.Where(meter => meter.Role != DeviceRole.Database))
        {
            (string, string) role = ("device", meter.Role.ToString().ToLowerInvariant());
            page.Counter(LoadMetrics.DiskBusy, "Time with a request under way").Add(meter.Busy.TotalSeconds, role);
            page.Counter(LoadMetrics.DiskRequests, "Reads, writes and flushes").Add(meter.Requests, role);
            page.Counter(LoadMetrics.DiskRequestTime, "What they took together")
                .Add(meter.RequestTime.TotalSeconds, role);
            page.Counter(LoadMetrics.DiskReadBytes, "Read from the device").Add(meter.ReadBytes, role);
        }
    }

    /// <summary>Reads during the first half of each second: that takes no enclosure and no root. Zero ends
    /// it.</summary>
    public void Blink(TimeSpan length)
    {
        _until = loop.Now + length;
        if (_buffer is null)
        {
            _buffer = BufferPool.Shared.Rent(ReadBytes);
            Continue();
        }
    }

    // A disk that fails these reads is the one that is looked for.
    public override void OnDone(int result) =>
        loop.Schedule(s_pause, static signs => ((OsdDiskIndicator)signs!).Continue(), this);

    private void Continue()
    {
        if (loop.Now >= _until)
        {
            _buffer!.Release();
            _buffer = null;
        }
        else if (loop.Now.Milliseconds < 500)
        {
            device.Read(0, _buffer!.Slice(0, ReadBytes), this);
        }
        else
        {
            OnDone(0);
        }
    }
}
