using static Storage.ObjectStore.Metadata.RocksLibrary;

namespace Storage.ObjectStore.Metadata;

/// <summary>RocksDB's cache of blocks. Thread-safe.</summary>
/// <remarks>
/// To size or to measure it takes all of its locks. A compaction has a low priority, and may hold one of them for
/// as long as it waits for a processor. So the loop leaves both to another thread.
/// </remarks>
/// <param name="bytes">Its first size.</param>
internal sealed class BlockCache(long bytes) : IThreadPoolWorkItem, IDisposable
{
    private readonly Lock _lock = new();
    private long _capacity = bytes;
    private long _usedBytes;

    /// <summary>RocksDB's handle; 0 once it is disposed.</summary>
    public nint Handle { get; private set; } = rocksdb_cache_create_lru((nuint)bytes);

    /// <summary>Bytes that it held when it was last sized.</summary>
    public long UsedBytes => Volatile.Read(ref _usedBytes);

    /// <summary>Has another thread change its size, and measure it.</summary>
    public void ResizeSoon(long capacity)
    {
        Volatile.Write(ref _capacity, capacity);
        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
    }

    /// <summary>Changes its size, and measures it. It may block.</summary>
    public void Resize(long capacity)
    {
        Volatile.Write(ref _capacity, capacity);
        Apply();
    }

    public void Dispose()
    {
        lock (_lock)
        {
            if (Handle != 0)
            {
                rocksdb_cache_destroy(Handle);
                Handle = 0;
            }
        }
    }

    void IThreadPoolWorkItem.Execute() => Apply();

    private void Apply()
    {
        lock (_lock)
        {
            if (Handle != 0)
            {
                rocksdb_cache_set_capacity(Handle, (nuint)Volatile.Read(ref _capacity));
                Volatile.Write(ref _usedBytes, (long)rocksdb_cache_get_usage(Handle));
            }
        }
    }
}
