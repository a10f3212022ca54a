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
    private const int BlockCacheTier = 1; // a read ends as "incomplete" where it would go to a file
    private const int BlockReadCount = 2; // of the counters that RocksDB keeps for each thread
    private const int LongestWalk = 2 << 20; // bytes: a longer one might push its own beginning out of the cache

    private readonly nint _readOptions;
    private readonly nint _cachedReadOptions;
    private readonly nint _writeOptions;
    private readonly nint _flushOptions;
    private readonly Lock _writing = new();
    private nint _db;

    public MetadataDatabase(string path, bool create, long cacheBytes, bool compaction = true)
    {
        InfoLog.RemoveOversized(path);
        Cache = new BlockCache(cacheBytes);
        CompactionThreads.Start();
        nint options = RocksOptions.Create(create, compaction, Cache.Handle);
        nint error = 0;
        _db = rocksdb_open(options, path, ref error);
        rocksdb_options_destroy(options);
        if (_db == 0)
        {
            Cache.Dispose();
        }

        Check(error, $"cannot open the metadata database {path}");
        _readOptions = rocksdb_readoptions_create();
        _cachedReadOptions = rocksdb_readoptions_create();
        rocksdb_readoptions_set_read_tier(_cachedReadOptions, BlockCacheTier);
        _writeOptions = rocksdb_writeoptions_create();
        rocksdb_writeoptions_disable_WAL(_writeOptions, 1);
        _flushOptions = rocksdb_flushoptions_create();
        Tables = new TableLookup(_db, Path.GetFullPath(path));
    }

    /// <summary>RocksDB's own handle, for benchmarks; 0 once it is closed.</summary>
    public nint Handle => _db;

    /// <summary>Answers for <see cref="Read"/> while it has a budget.</summary>
    public TableLookup Tables { get; }

    /// <summary>Reads one value; null if there is none.</summary>
    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        nint slice;
        nint error = 0;
        fixed (byte* k = key)
        {
            slice = rocksdb_get_pinned(_db, _readOptions, k, (nuint)key.Length, ref error);
        }

        Check(error, "metadata read");
        if (slice == 0)
        {
            return null;
        }

        nint value = rocksdb_pinnableslice_value(slice, out nuint length);
        byte[]? result = value == 0 ? null : new ReadOnlySpan<byte>((byte*)value, checked((int)length)).ToArray();
        rocksdb_pinnableslice_destroy(slice);
        return result;
    }

    /// <summary>Blocks that the calling thread has read from the files of any database, not from its cache.</summary>
    public static long BlocksReadByThisThread
    {
        get
        {
            nint counters = rocksdb_perfcontext_create();
            ulong blocks = rocksdb_perfcontext_metric(counters, BlockReadCount);
            rocksdb_perfcontext_destroy(counters);
            return (long)blocks + TableBlockReader.BlocksReadByThisThread;
        }
    }

    /// <summary>Reads one value without allocating. Any thread.</summary>
    /// <param name="key">The key.</param>
    /// <param name="value">The value is appended here, if there is one; null only fills the block cache.</param>
    /// <param name="cachedOnly">Never read a file.</param>
    /// <returns>False if the answer is not in the cache, and files may not be read.</returns>
    public bool Read(ReadOnlySpan<byte> key, WireWriter? value, bool cachedOnly)
    {
        if (value is not null && Tables.Find(key, value, cachedOnly) is not TableAnswer.Unknown and var answer)
        {
            return answer != TableAnswer.NotCached;
        }

        nint options = cachedOnly ? _cachedReadOptions : _readOptions;
        nint slice;
        nint error = 0;
        fixed (byte* k = key)
        {
            slice = rocksdb_get_pinned(_db, options, k, (nuint)key.Length, ref error);
        }

        if (slice != 0)
        {
            nint bytes = rocksdb_pinnableslice_value(slice, out nuint length);
            value?.WriteRaw(new ReadOnlySpan<byte>((byte*)bytes, checked((int)length)));
            rocksdb_pinnableslice_destroy(slice);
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

        nint at = rocksdb_create_iterator(_db, cachedOnly ? _cachedReadOptions : _readOptions);
        fixed (byte* k = key)
        {
            if (walk == KeyWalk.Previous)
            {
                rocksdb_iter_seek_for_prev(at, k, (nuint)key.Length);
            }
            else
            {
                rocksdb_iter_seek(at, k, (nuint)key.Length);
            }
        }

        long bytes = 0;
        for (int left = walk.Entries; left > 0 && bytes < LongestWalk && rocksdb_iter_valid(at) != 0; left--)
        {
            nint found = rocksdb_iter_key(at, out nuint keyLength);
            if (!new ReadOnlySpan<byte>((byte*)found, (int)keyLength).StartsWith(key[..walk.PrefixLength]))
            {
                break;
            }

            rocksdb_iter_value(at, out nuint valueLength);
            bytes += (long)(keyLength + valueLength);
            rocksdb_iter_next(at);
        }

        nint error = 0;
        rocksdb_iter_get_error(at, ref error);
        rocksdb_iter_destroy(at);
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
            rocksdb_free(error);
            return false;
        }

        Check(error, "metadata read");
        return true;
    }

    public BlockCache Cache { get; }

    public MetadataIterator Iterate() => new(rocksdb_create_iterator(_db, _readOptions));

    /// <summary>Writes a batch and returns when it is on stable storage. Not for the loop.</summary>
    /// <exception cref="DatabaseFullException">There is no room; the same batch may be written again later.</exception>
    public void WriteAndFlush(MetadataBatch batch)
    {
        lock (_writing)
        {
            nint error = 0;
            rocksdb_write(_db, _writeOptions, batch.Handle, ref error);
            Check(error, "metadata write");
            rocksdb_flush(_db, _flushOptions, ref error);
            Check(error, "metadata flush");
            Tables.Refresh(hasChanged: true);
        }
    }

    /// <summary>The names of the table files that make up the database now. Any thread.</summary>
    public List<string> ListTables()
    {
        nint list = rocksdb_livefiles(_db);
        List<string> names =
        [
            .. Enumerable
                .Range(0, rocksdb_livefiles_count(list))
                .Select(i => Marshal.PtrToStringUTF8(rocksdb_livefiles_name(list, i))!.TrimStart('/')),
        ];
        rocksdb_livefiles_destroy(list);
        return names;
    }

    /// <summary>Writes a new manifest from memory, and a new <c>CURRENT</c>. Any thread; blocking.</summary>
    public void RewriteManifest()
    {
        lock (_writing)
        {
            // RocksDB looks at the limits with the next flush, for which a record is written again as it is.
            using var batch = new MetadataBatch();
            batch.Put(MetadataKeys.State, Get(MetadataKeys.State) ?? throw new IOException("the state is missing"));
            LimitManifest(["1", "0"]);
            try
            {
                WriteAndFlush(batch);
            }
            finally
            {
                LimitManifest(RocksOptions.UsualManifestLimits);
            }
        }

        void LimitManifest(string[] values)
        {
            nint error = 0;
            rocksdb_set_db_options(_db, values.Length, RocksOptions.ManifestLimits, values, ref error);
            Check(error, "the options of the metadata database");
        }
    }

    public void Dispose()
    {
        if (_db != 0)
        {
            Tables.Dispose();
            rocksdb_close(_db);
            _db = 0;
            rocksdb_readoptions_destroy(_readOptions);
            rocksdb_readoptions_destroy(_cachedReadOptions);
            rocksdb_writeoptions_destroy(_writeOptions);
            rocksdb_flushoptions_destroy(_flushOptions);
            Cache.Dispose();
        }
    }
}

/// <summary>Walks keys in bytewise order, as of its creation.</summary>
internal sealed unsafe class MetadataIterator(nint handle) : IDisposable
{
    private nint _handle = handle;

    public bool IsValid => rocksdb_iter_valid(_handle) != 0;

    /// <summary>The key; valid until the next move.</summary>
    public ReadOnlySpan<byte> Key
    {
        get
        {
            nint key = rocksdb_iter_key(_handle, out nuint length);
            return new ReadOnlySpan<byte>((byte*)key, (int)length);
        }
    }

    /// <summary>The value; valid until the next move.</summary>
    public ReadOnlySpan<byte> Value
    {
        get
        {
            nint value = rocksdb_iter_value(_handle, out nuint length);
            return new ReadOnlySpan<byte>((byte*)value, (int)length);
        }
    }

    public void Seek(ReadOnlySpan<byte> key)
    {
        fixed (byte* k = key)
        {
            rocksdb_iter_seek(_handle, k, (nuint)key.Length);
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
            rocksdb_iter_seek_for_prev(_handle, k, (nuint)key.Length);
        }

        CheckError();
    }

    public void Next()
    {
        rocksdb_iter_next(_handle);
        CheckError();
    }

    public void Dispose()
    {
        if (_handle != 0)
        {
            rocksdb_iter_destroy(_handle);
            _handle = 0;
        }
    }

    private void CheckError()
    {
        if (!IsValid)
        {
            nint error = 0;
            rocksdb_iter_get_error(_handle, ref error);
            Check(error, "metadata iteration");
        }
    }
}

/// <summary>Changes that reach the database together.</summary>
internal sealed unsafe class MetadataBatch : IDisposable
{
    public nint Handle { get; private set; } = rocksdb_writebatch_create();

    /// <summary>Its size in bytes.</summary>
    public long Bytes
    {
        get
        {
            rocksdb_writebatch_data(Handle, out nuint length);
            return (long)length;
        }
    }

    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        fixed (byte* k = key)
        fixed (byte* v = value)
        {
            rocksdb_writebatch_put(Handle, k, (nuint)key.Length, v, (nuint)value.Length);
        }
    }

    public void Delete(ReadOnlySpan<byte> key)
    {
        fixed (byte* k = key)
        {
            rocksdb_writebatch_delete(Handle, k, (nuint)key.Length);
        }
    }

    public void DeleteRange(ReadOnlySpan<byte> from, ReadOnlySpan<byte> to)
    {
        fixed (byte* f = from)
        fixed (byte* t = to)
        {
            rocksdb_writebatch_delete_range(Handle, f, (nuint)from.Length, t, (nuint)to.Length);
        }
    }

    public void Dispose()
    {
        if (Handle != 0)
        {
            rocksdb_writebatch_destroy(Handle);
            Handle = 0;
        }
    }
}
