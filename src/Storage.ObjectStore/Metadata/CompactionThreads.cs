using static Storage.ObjectStore.Metadata.RocksLibrary;

namespace Storage.ObjectStore.Metadata;

/// <summary>The threads on which RocksDB compacts all databases of the process.</summary>
/// <remarks>
/// They yield to loops, as the store's other threads do. RocksDB's own switch gives them the lowest priority, at which
/// they starve on a busy machine; RocksDB then holds checkpoints back, and so all writes.
/// </remarks>
internal static class CompactionThreads
{
    /// <summary>How many there are.</summary>
    public const int Count = 2;

    private static readonly Lazy<Thread> s_starter = new(static () =>
    {
        var starter = new Thread(StartAtLowPriority);
        starter.Start();
        return starter;
    });

    /// <summary>Starts them unless they run. Call it before a database is opened, which would start them at the
    /// caller's priority.</summary>
    public static void Start() => s_starter.Value.Join();

    // A thread inherits the priority of that which starts it.
    private static void StartAtLowPriority()
    {
        NativeThread.YieldToLoops();
        nint environment = rocksdb_create_default_env(); // a handle on that of the process
        rocksdb_env_set_background_threads(environment, Count);
        rocksdb_env_destroy(environment);
    }
}
