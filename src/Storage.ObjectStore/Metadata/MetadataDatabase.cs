using System.Runtime.InteropServices;
using Storage.Wire;
using static Storage.ObjectStore.Metadata.RocksLibrary;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// The metadata database: RocksDB with one column family and its log switched off. It changes only by whole
/// checkpoints, each one batch, flushed before it counts; one batch lands in one memtable, so a flush is all or
/// nothing.
/// </summary>
internal sealed unsafe class MetadataDatabase : IDisposable
{
    private const int FileFormat = 5; // the newest that RocksDB 7.8 reads, which earlier releases have
    private const int FilesToCompact = 8; // one comes with every checkpoint; a compaction writes nearly all there is
    private const int BlockCacheTier = 1; // a read ends as "incomplete" where it would go to a file
    private const int PartitionedIndex = 2;
    private const int BlockReadCount = 2; // of the counters that RocksDB keeps for each thread
    private const int LongestWalk = 2 << 20; // bytes: a longer one might push its own beginning out of the cache

    private readonly string _path;
    private readonly nint _cache;
    private readonly nint _readOptions;
    private readonly nint _cachedReadOptions;
    private readonly nint _writeOptions;
    private readonly nint _flushOptions;
    private nint _db;

    public MetadataDatabase(string path, bool create, long cacheBytes, bool compaction = true)
    {
        _path = Path.GetFullPath(path);
        _cache = Api.rocksdb_cache_create_lru((nuint)cacheBytes);
        nint options = CreateOptions(create, compaction, _cache);
        _db = Api.rocksdb_open(options, path, out nint error);
        Api.rocksdb_options_destroy(options);
        if (_db == 0)
        {
            Api.rocksdb_cache_destroy(_cache);
        }

        Check(error, $"cannot open the metadata database {path}");
        _readOptions = Api.rocksdb_readoptions_create();
        _cachedReadOptions = Api.rocksdb_readoptions_create();
        Api.rocksdb_readoptions_set_read_tier(_cachedReadOptions, BlockCacheTier);
        _writeOptions = Api.rocksdb_writeoptions_create();
        Api.rocksdb_writeoptions_disable_WAL(_writeOptions, 1);
        _flushOptions = Api.rocksdb_flushoptions_create();
    }

    /// <summary>Reads one value; null if there is none.</summary>
    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        nint slice,
            error;
        fixed (byte* k = key)
        {
            slice = Api.rocksdb_get_pinned(_db, _readOptions, k, (nuint)key.Length, out error);
        }

        Check(error, "metadata read");
        if (slice == 0)
        {
            return null;
        }

        nint value = Api.rocksdb_pinnableslice_value(slice, out nuint length);
        byte[]? result = value == 0 ? null : new ReadOnlySpan<byte>((byte*)value, checked((int)length)).ToArray();
        Api.rocksdb_pinnableslice_destroy(slice);
        return result;
    }

    /// <summary>Blocks that the calling thread has read from the files of any database, not from its cache.</summary>
    public static long BlocksReadByThisThread
    {
        get
        {
            nint counters = Api.rocksdb_perfcontext_create();
            ulong blocks = Api.rocksdb_perfcontext_metric(counters, BlockReadCount);
            Api.rocksdb_perfcontext_destroy(counters);
            return (long)blocks;
        }
    }

    /// <summary>Reads one value without allocating. Any thread.</summary>
    /// <param name="key">The key.</param>
    /// <param name="value">The value is appended here, if there is one; null to drop it.</param>
    /// <param name="cachedOnly">Never read a file.</param>
    /// <returns>False if the answer is not in the cache, and files may not be read.</returns>
    public bool Read(ReadOnlySpan<byte> key, WireWriter? value, bool cachedOnly)
    {
        nint options = cachedOnly ? _cachedReadOptions : _readOptions;
        nint slice,
            error;
        fixed (byte* k = key)
        {
            slice = Api.rocksdb_get_pinned(_db, options, k, (nuint)key.Length, out error);
        }

        if (slice != 0)
        {
            nint bytes = Api.rocksdb_pinnableslice_value(slice, out nuint length);
            value?.WriteRaw(new ReadOnlySpan<byte>((byte*)bytes, checked((int)length)));
            Api.rocksdb_pinnableslice_destroy(slice);
        }

        return IsComplete(error, cachedOnly);
    }

    /// <summary>Passes the keys that a later read will pass, which brings them into the cache. Any thread.</summary>
    /// <param name="key">Where to begin.</param>
    /// <param name="walk">Which keys.</param>
    /// <param name="cachedOnly">Never read a file: only find out whether all is in the cache.</param>
    /// <returns>False if something is not in the cache, and files may not be read.</returns>
    public bool Walk(ReadOnlySpan<byte> key, KeyWalk walk, bool cachedOnly)
    {
        if (walk == KeyWalk.Lookup)
        {
            return Read(key, null, cachedOnly);
        }

        nint at = Api.rocksdb_create_iterator(_db, cachedOnly ? _cachedReadOptions : _readOptions);
        fixed (byte* k = key)
        {
            if (walk == KeyWalk.Previous)
            {
                Api.rocksdb_iter_seek_for_prev(at, k, (nuint)key.Length);
            }
            else
            {
                Api.rocksdb_iter_seek(at, k, (nuint)key.Length);
            }
        }

        long bytes = 0;
        for (int left = walk.Entries; left > 0 && bytes < LongestWalk && Api.rocksdb_iter_valid(at) != 0; left--)
        {
            nint found = Api.rocksdb_iter_key(at, out nuint keyLength);
            if (!new ReadOnlySpan<byte>((byte*)found, (int)keyLength).StartsWith(key[..walk.PrefixLength]))
            {
                break;
            }

            Api.rocksdb_iter_value(at, out nuint valueLength);
            bytes += (long)(keyLength + valueLength);
            Api.rocksdb_iter_next(at);
        }

        Api.rocksdb_iter_get_error(at, out nint error);
        Api.rocksdb_iter_destroy(at);
        return IsComplete(error, cachedOnly);
    }

    private static bool IsComplete(nint error, bool cachedOnly)
    {
        if (
            error != 0
            && cachedOnly
            && MemoryMarshal.CreateReadOnlySpanFromNullTerminated((byte*)error).StartsWith("Result incomplete"u8)
        )
        {
            Api.rocksdb_free(error);
            return false;
        }

        Check(error, "metadata read");
        return true;
    }

    /// <summary>Bytes the block cache holds.</summary>
    public long CacheUsage => (long)Api.rocksdb_cache_get_usage(_cache);

    /// <summary>Changes the size of the block cache.</summary>
    public void SetCacheCapacity(long bytes) => Api.rocksdb_cache_set_capacity(_cache, (nuint)bytes);

    public MetadataIterator Iterate() => new(Api.rocksdb_create_iterator(_db, _readOptions));

    /// <summary>Writes a batch and returns when it is on stable storage. For the checkpoint thread.</summary>
    public void WriteAndFlush(MetadataBatch batch)
    {
        Api.rocksdb_write(_db, _writeOptions, batch.Handle, out nint error);
        Check(error, "metadata write");
        Api.rocksdb_flush(_db, _flushOptions, out error);
        Check(error, "metadata flush");
    }

    public void Dispose()
    {
        if (_db != 0)
        {
            Api.rocksdb_close(_db);
            _db = 0;
            Api.rocksdb_readoptions_destroy(_readOptions);
            Api.rocksdb_readoptions_destroy(_cachedReadOptions);
            Api.rocksdb_writeoptions_destroy(_writeOptions);
            Api.rocksdb_flushoptions_destroy(_flushOptions);
            Api.rocksdb_cache_destroy(_cache);
        }
    }

    private static nint CreateOptions(bool create, bool compaction, nint cache)
    {
        nint options = Api.rocksdb_options_create();
        Api.rocksdb_options_set_create_if_missing(options, create ? (byte)1 : (byte)0);
        Api.rocksdb_options_set_error_if_exists(options, create ? (byte)1 : (byte)0);
        Api.rocksdb_options_set_write_buffer_size(options, 256u << 20); // checkpoints flush; this only bounds a monster
        Api.rocksdb_options_set_atomic_flush(options, 1);
        Api.rocksdb_options_set_compression(options, RocksDbSharp.Compression.No);
        Api.rocksdb_options_set_max_open_files(options, 512);
        Api.rocksdb_options_set_target_file_size_multiplier(options, 2); // so that all files of 200 GiB stay open
        Api.rocksdb_options_set_keep_log_file_num(options, 4);
        Api.rocksdb_options_set_stats_dump_period_sec(options, 0);
        Api.rocksdb_options_set_disable_auto_compactions(options, compaction ? 0 : 1);
        Api.rocksdb_options_set_level0_file_num_compaction_trigger(options, FilesToCompact);
        Api.rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 0); // as in earlier releases

        // Commits share the disk and the cores: flushes and compactions write past the page cache, in small steps, and
        // step back. A disk that serves one request after the other, as those of virtual machines do, kept every commit
        // waiting for up to 16 ms behind a write of a MiB to a new file.
        Api.rocksdb_options_set_use_direct_io_for_flush_and_compaction(options, 1);
        Api.rocksdb_options_set_writable_file_max_buffer_size(options, 128 << 10);
        Api.rocksdb_options_set_bytes_per_sync(options, 1 << 20);
        nint env = Api.rocksdb_create_default_env(); // a handle on that of the process
        Api.rocksdb_env_lower_thread_pool_cpu_priority(env);
        Api.rocksdb_env_destroy(env);

        nint table = Api.rocksdb_block_based_options_create();
        Api.rocksdb_block_based_options_set_block_cache(table, cache);
        Api.rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1); // else outside of every budget
        Api.rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 1);
        Api.rocksdb_block_based_options_set_filter_policy(table, Api.rocksdb_filterpolicy_create_bloom_full(10));
        Api.rocksdb_block_based_options_set_format_version(table, FileFormat);

        // A file's index and filter take about 1 MB. Where the cache cannot hold those of all files, a lookup reads
        // only the 4 KiB of each that it needs.
        Api.rocksdb_block_based_options_set_index_type(table, PartitionedIndex);
        Api.rocksdb_block_based_options_set_partition_filters(table, 1);
        Api.rocksdb_block_based_options_set_pin_top_level_index_and_filter(table, 1);
        Api.rocksdb_options_set_block_based_table_factory(options, table);
        Api.rocksdb_block_based_options_destroy(table);
        return options;
    }
}

/// <summary>Walks keys in bytewise order, as of its creation.</summary>
internal sealed unsafe class MetadataIterator(nint handle) : IDisposable
{
    private nint _handle = handle;

    public bool IsValid => Api.rocksdb_iter_valid(_handle) != 0;

    /// <summary>The key; valid until the next move.</summary>
    public ReadOnlySpan<byte> Key
    {
        get
        {
            nint key = Api.rocksdb_iter_key(_handle, out nuint length);
            return new ReadOnlySpan<byte>((byte*)key, (int)length);
        }
    }

    /// <summary>The value; valid until the next move.</summary>
    public ReadOnlySpan<byte> Value
    {
        get
        {
            nint value = Api.rocksdb_iter_value(_handle, out nuint length);
            return new ReadOnlySpan<byte>((byte*)value, (int)length);
        }
    }

    public void Seek(ReadOnlySpan<byte> key)
    {
        fixed (byte* k = key)
        {
            Api.rocksdb_iter_seek(_handle, k, (nuint)key.Length);
        }

        CheckError();
    }

    /// <summary>Goes to a key; false if there is no such key.</summary>
    public bool TrySeek(ReadOnlySpan<byte> key) => TrySeekPrefix(key) && Key.Length == key.Length;

    /// <summary>Goes to the first key that begins with some bytes; false if there is none.</summary>
    public bool TrySeekPrefix(ReadOnlySpan<byte> prefix)
    {
        Seek(prefix);
        return IsValid && Key.StartsWith(prefix);
    }

    public void SeekForPrevious(ReadOnlySpan<byte> key)
    {
        fixed (byte* k = key)
        {
            Api.rocksdb_iter_seek_for_prev(_handle, k, (nuint)key.Length);
        }

        CheckError();
    }

    public void Next()
    {
        Api.rocksdb_iter_next(_handle);
        CheckError();
    }

    public void Dispose()
    {
        if (_handle != 0)
        {
            Api.rocksdb_iter_destroy(_handle);
            _handle = 0;
        }
    }

    private void CheckError()
    {
        if (!IsValid)
        {
            Api.rocksdb_iter_get_error(_handle, out nint error);
            Check(error, "metadata iteration");
        }
    }
}

/// <summary>Changes that reach the database together.</summary>
internal sealed unsafe class MetadataBatch : IDisposable
{
    public nint Handle { get; private set; } = Api.rocksdb_writebatch_create();

    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        fixed (byte* k = key)
        fixed (byte* v = value)
        {
            Api.rocksdb_writebatch_put(Handle, k, (nuint)key.Length, v, (nuint)value.Length);
        }
    }

    public void Delete(ReadOnlySpan<byte> key)
    {
        fixed (byte* k = key)
        {
            Api.rocksdb_writebatch_delete(Handle, k, (nuint)key.Length);
        }
    }

    public void DeleteRange(ReadOnlySpan<byte> from, ReadOnlySpan<byte> to)
    {
        fixed (byte* f = from)
        fixed (byte* t = to)
        {
            Api.rocksdb_writebatch_delete_range(Handle, f, (nuint)from.Length, t, (nuint)to.Length);
        }
    }

    public void Dispose()
    {
        if (Handle != 0)
        {
            Api.rocksdb_writebatch_destroy(Handle);
            Handle = 0;
        }
    }
}
