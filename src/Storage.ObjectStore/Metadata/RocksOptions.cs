using static Storage.ObjectStore.Metadata.RocksLibrary;

namespace Storage.ObjectStore.Metadata;

/// <summary>How the metadata database is set up, in the words of RocksDB's own options files.</summary>
internal static class RocksOptions
{
    // A file with so many deletions among so many neighbouring keys is compacted: a listing has to pass them all.
    private const int Deletions = 16_384;
    private const int DeletionWindow = 32_768;

    /// <summary>The options that say when the manifest is written anew.</summary>
    public static string[] ManifestLimits { get; } = ["max_manifest_file_size", "max_manifest_space_amp_pct"];

    /// <summary>Their values.</summary>
    public static string[] UsualManifestLimits { get; } = ["262144", "500"];

    private static readonly string[] s_database =
    [
        // A checkpoint is one batch, which is flushed whole whatever this says. But after a write has found no room,
        // RocksDB goes on only when this much is free.
        "write_buffer_size=8M",
        "atomic_flush=true",
        "compression=kNoCompression",
        "max_open_files=4096",
        $"keep_log_file_num={InfoLog.FileCount}",
        $"max_log_file_size={InfoLog.FileBytes}",
        // The manifest grows with each checkpoint too. RocksDB writes it anew at this length, or at six times what the
        // live files need if that is more. The default of 1 GiB is more than a small partition holds.
        $"{ManifestLimits[0]}={UsualManifestLimits[0]}",
        $"{ManifestLimits[1]}={UsualManifestLimits[1]}",
        "stats_dump_period_sec=0",
        "level0_file_num_compaction_trigger=8", // a file comes with every checkpoint
        // Eight checkpoints bring about 32 MB, and all of level 1 is written again to take them in.
        "max_bytes_for_level_base=48M",
        "max_bytes_for_level_multiplier=7",
        // Level 0 grows while any other compaction runs, so these must be short.
        "target_file_size_base=16M",
        "target_file_size_multiplier=2",
        $"max_background_compactions={CompactionThreads.Count}",
        "max_background_flushes=1",
        "level_compaction_dynamic_level_bytes=false", // as in earlier releases
        // New files go through the page cache, where the next lookups and compactions find them. They reach the disk in
        // small steps, but for their last MiB: a disk that serves one request after the other keeps every commit
        // waiting behind a large write.
        "writable_file_max_buffer_size=128K",
        "bytes_per_sync=256K",
    ];

    // TableFile reads files of just this layout.
    private static readonly string[] s_files =
    [
        "format_version=5", // the newest that RocksDB 7.8 reads, which earlier releases have
        "uniform_cv_threshold=-1", // else indexes get a flag that RocksDB 7.8 takes for damage
        "filter_policy=bloomfilter:10:false",
        "cache_index_and_filter_blocks=true", // else they are outside of every budget
        "pin_l0_filter_and_index_blocks_in_cache=true",
        // A file's index and filter take about 1 MB. Where the cache cannot hold those of all files, a lookup reads
        // only the 4 KiB of each that it needs.
        "index_type=kTwoLevelIndexSearch",
        "partition_filters=true",
        "pin_top_level_index_and_filter=true",
    ];

    /// <summary>Makes the options, which the caller destroys.</summary>
    /// <param name="create">The database is made, and must not exist.</param>
    /// <param name="compaction">The database compacts by itself.</param>
    /// <param name="cache">Its block cache.</param>
    public static nint Create(bool create, bool compaction, nint cache)
    {
        nint options = rocksdb_options_create();
        nint table = rocksdb_block_based_options_create();
        rocksdb_block_based_options_set_block_cache(table, cache);
        rocksdb_options_set_block_based_table_factory(options, table);
        rocksdb_block_based_options_destroy(table);

        string[] settings =
        [
            .. s_database,
            $"create_if_missing={Word(create)}",
            $"error_if_exists={Word(create)}",
            $"disable_auto_compactions={Word(!compaction)}",
            $"block_based_table_factory={{{string.Join(';', s_files)}}}",
        ];
        nint error = 0;
        rocksdb_get_options_from_string(options, string.Join(';', settings), options, ref error);
        Check(error, "the options of the metadata database");
        rocksdb_options_add_compact_on_deletion_collector_factory(options, DeletionWindow, Deletions);
        return options;
    }

    private static string Word(bool value) => value ? "true" : "false";
}
