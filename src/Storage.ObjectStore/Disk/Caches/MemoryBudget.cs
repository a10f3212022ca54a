using System.Globalization;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>One budget for the daemon: once a second the caches are sized by what the process really has in memory, and
/// by what other stores in it have. Loop only.</summary>
internal sealed class MemoryBudget
{
    private const long GrowthPerLook = 64 << 20;
    private const long MostIdleBuffers = 16 << 20;
    private const int ManyObjects = 8000;
    private const long CheckpointBytesOfManyObjects = 32 << 20;
    private const int FileBytesPerIndexByte = 90; // of the database, as measured with large objects
    private const int LooksUntilUnneeded = 5;
    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_shrinkPause = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan s_trimPause = TimeSpan.FromSeconds(15);
    private readonly IEventLoop _loop;
    private readonly MetadataDatabase _database;
    private readonly DataCache _cache;
    private readonly RecordCache _records;
    private readonly MetadataRoom _room;
    private readonly DirtyState _dirty;
    private readonly RecordPressure _pressure = new();
    private readonly CollectorPace _collector = new();
    private readonly StoreHealth _health;
    private readonly DiskStoreOptions _options;
    private readonly long _ringLength;
    private readonly Func<OnodeCache> _objects;
    private ILoopTimer? _timer;
    private MemoryAccount.Member? _memory;
    private long _target;
    private TimeSpan _lastTrim;
    private int _looksAtIdleBuffers;
    private bool _isShrinking;

    /// <summary>Sizes the caches as the options say.</summary>
    /// <param name="loop">The store's loop.</param>
    /// <param name="database">Its cache is one of them.</param>
    /// <param name="cache">Blocks that were read.</param>
    /// <param name="records">Records that were read or written.</param>
    /// <param name="room">Tells the size of the database.</param>
    /// <param name="dirty">Tells how many objects have changed.</param>
    /// <param name="health">Ends the looks once the store is closed.</param>
    /// <param name="options">The first sizes, and the target.</param>
    /// <param name="ringLength">Bytes of the journal ring.</param>
    /// <param name="objects">Gives the cache of objects' metadata, which is made later.</param>
    public MemoryBudget(
        IEventLoop loop,
        MetadataDatabase database,
        DataCache cache,
        RecordCache records,
        MetadataRoom room,
        DirtyState dirty,
        StoreHealth health,
        DiskStoreOptions options,
        long ringLength,
        Func<OnodeCache> objects
    )
    {
        (_loop, _database, _cache, _health) = (loop, database, cache, health);
        (_options, _ringLength, _objects) = (options, ringLength, objects);
        MetadataBudget = options.MetadataCacheBytes;
        database.Tables.Budget = options.TableCacheBytes;
        cache.Budget = options.DataCacheBytes;
        (_records, _room, _dirty) = (records, room, dirty);
        records.SetBudget(Math.Max(options.RecordCacheBytes, options.MemoryTargetBytes / 16));
        TargetBytes = options.MemoryTargetBytes;
    }

    /// <summary>Resident memory of the process that the sizes follow; 0 leaves them as they are.</summary>
    public long TargetBytes
    {
        get => _target;
        set
        {
            ArgumentOutOfRangeException.ThrowIfNegative(value);
            _target = value;
            if (value > 0 && _timer is null && !_health.IsClosed)
            {
                CollectorPace.AvoidCompaction();
                _memory ??= MemoryAccount.Process.Join();
                Arm();
            }
        }
    }

    /// <summary>Until then, nobody minds a long garbage collection, and many short ones cost more.</summary>
    public bool IsMounted { get; set; }

    /// <summary>Bytes that objects' metadata may take.</summary>
    public long MetadataBudget { get; private set; }

    /// <summary>
    /// Journaled bytes after which a checkpoint is made: less where memory is short, for they stay in memory until
    /// then, and so few that a paced checkpoint is over before three quarters of the journal are in use. Also
    /// less where the writes go to very many objects, since a start has to read each one's metadata again.
    /// </summary>
    public long CheckpointBytes =>
        Math.Min(
            Math.Min(JournalLimit / 8 * 3, _dirty.Objects > ManyObjects ? CheckpointBytesOfManyObjects : long.MaxValue),
            _target == 0 ? _options.CheckpointBytes : Math.Clamp(_target / 10, 4 << 20, _options.CheckpointBytes)
        );

    /// <summary>The most that may be in the journal and not yet behind a checkpoint: commits wait there rather than
    /// take memory without end.</summary>
    public long JournalLimit =>
        _target == 0 ? _ringLength : Math.Min(_ringLength, Math.Max(3L * BufferPool.LargestBuffer, _target / 4));

    /// <summary>Counts metadata that has come into the cache on the heap.</summary>
    public void OnCached(int bytes)
    {
        if (_target > 0 && IsMounted)
        {
            _collector.OnCached(bytes);
        }
    }

    /// <summary>The store is closed: its share is the others'.</summary>
    public void Stop()
    {
        _timer?.Cancel();
        _timer = null;
        Leave();
    }

    private void Arm() => _timer = _loop.Schedule(s_look, static state => ((MemoryBudget)state!).Look(), this);

    private void Look()
    {
        _timer = null;
        if (_health.IsClosed || _target == 0)
        {
            SizeTables(_options.TableCacheBytes); // nobody follows the compactions any more
            Leave();
            return;
        }

        long resident = ResidentBytes();
        _pressure.Update(_records.Misses, _cache.Misses);
        MemorySplit split = _memory!.Divide(
            _target,
            resident,
            new MemorySplit(
                _objects().Bytes,
                _database.Cache.UsedBytes + _database.Tables.CachedBytes,
                _cache.Bytes,
                _records.Bytes
            ),
            new MemoryNeeds(_room.Figures.UsedBytes / FileBytesPerIndexByte, _pressure.Value)
        );
        MetadataBudget = split.Metadata;
        _records.SetBudget(split.Records);
        DivideDatabaseShare(split.Database);
        _cache.Budget = Math.Min(split.Data, _cache.Bytes + GrowthPerLook);
        if (!_isShrinking)
        {
            Shrink();
        }

        _objects().ForgetAbsent();
        GiveIdleBuffersToCache();
        long target = _memory.ProcessTarget;
        if (_memory.IsFirst)
        {
            _collector.WatchHeap(target);
        }

        if (resident > target + target / 50 && _memory.IsFirst && _loop.Now - _lastTrim > s_trimPause)
        {
            // Memory that was freed but not given back: the heap's own, and that of native allocations.
            _lastTrim = _loop.Now;
            CollectorPace.CollectAll();
            ThreadPool.UnsafeQueueUserWorkItem(static _ => BufferPool.TrimHeap(), null);
        }

        Arm();
    }

    // While the block cache can hold much of the database, it answers without another thread.
    private void DivideDatabaseShare(long bytes)
    {
        TableLookup tables = _database.Tables;
        bool isLarge = _room.Figures.UsedBytes > (tables.IsOn ? bytes : 2 * bytes);
        SizeTables(isLarge ? bytes / 4 * 3 : _options.TableCacheBytes);
        _database.Cache.ResizeSoon(Math.Max(bytes / 4, bytes - tables.CachedBytes));
    }

    private void SizeTables(long bytes)
    {
        TableLookup tables = _database.Tables;
        tables.Budget = bytes;
        if (bytes > 0 || tables.IsOn)
        {
            ThreadPool.UnsafeQueueUserWorkItem(static tables => tables.Refresh(), tables, preferLocal: false);
        }
    }

    // In slices, between which the loop serves others.
    private void Shrink()
    {
        _isShrinking = !_health.IsClosed && (_cache.Trim() || _records.Trim() || _objects().Shrink());
        if (_isShrinking)
        {
            _loop.Schedule(s_shrinkPause, static state => ((MemoryBudget)state!).Shrink(), this);
        }
    }

    // What a burst of writes has left would else keep blocks out of the cache for good.
    private void GiveIdleBuffersToCache()
    {
        _looksAtIdleBuffers = _cache.IsFull && _options.Pool.IdleBytes > MostIdleBuffers ? _looksAtIdleBuffers + 1 : 0;
        if (_looksAtIdleBuffers == LooksUntilUnneeded)
        {
            _looksAtIdleBuffers = 0;
            ThreadPool.UnsafeQueueUserWorkItem(static pool => pool.Trim(), _options.Pool, preferLocal: false);
        }
    }

    private void Leave()
    {
        _memory?.Leave();
        _memory = null;
    }

    /// <summary>Resident memory of this process; 0 where the system does not say.</summary>
    private static long ResidentBytes()
    {
        string text = File.ReadAllText("/proc/self/statm");
        int from = text.IndexOf(' ', StringComparison.Ordinal) + 1;
        int to = text.IndexOf(' ', from);
        return long.Parse(text.AsSpan(from, to - from), CultureInfo.InvariantCulture) * Environment.SystemPageSize;
    }
}
