using System.Runtime.InteropServices;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// The functions of RocksDB's C API that the store uses, under their own names. The library is that of the package
/// RocksDB. The package's bindings are not used: they take half a second to load, and their classes copy each key and
/// value. An <c>error</c> must be 0 before a call, and is a text afterwards if the call has failed.
/// </summary>
internal static unsafe partial class RocksLibrary
{
    /// <summary>The library's name.</summary>
    public const string Name = "librocksdb";

    /// <summary>Throws if a call has failed, and frees its error.</summary>
    /// <param name="error">What the call gave; 0 if it succeeded.</param>
    /// <param name="what">What was tried; the message begins with it.</param>
    /// <exception cref="DatabaseFullException">The call has found no room.</exception>
    /// <exception cref="IOException">The call has failed otherwise.</exception>
    public static void Check(nint error, string what)
    {
        if (error != 0)
        {
            string message = Marshal.PtrToStringUTF8(error) ?? "unknown";
            rocksdb_free(error);
            throw message.Contains("No space left on device", StringComparison.Ordinal)
                ? new DatabaseFullException($"{what}: its file system is full ({message})")
                : new IOException($"{what}: {message}");
        }
    }

    [LibraryImport(Name)]
    public static partial nint rocksdb_cache_create_lru(nuint capacity);

    [LibraryImport(Name)]
    public static partial void rocksdb_cache_destroy(nint cache);

    [LibraryImport(Name)]
    public static partial nuint rocksdb_cache_get_usage(nint cache);

    [LibraryImport(Name)]
    public static partial void rocksdb_cache_set_capacity(nint cache, nuint capacity);

    [LibraryImport(Name, StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint rocksdb_open(nint options, string path, ref nint error);

    [LibraryImport(Name, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_set_db_options(
        nint database,
        int count,
        string[] names,
        string[] values,
        ref nint error
    );

    [LibraryImport(Name)]
    public static partial void rocksdb_close(nint database);

    [LibraryImport(Name)]
    public static partial void rocksdb_free(nint memory);

    [LibraryImport(Name)]
    public static partial nint rocksdb_options_create();

    [LibraryImport(Name)]
    public static partial void rocksdb_options_destroy(nint options);

    [LibraryImport(Name, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_get_options_from_string(nint basis, string text, nint options, ref nint error);

    [LibraryImport(Name)]
    public static partial void rocksdb_options_set_block_based_table_factory(nint options, nint table);

    [LibraryImport(Name)]
    public static partial void rocksdb_options_add_compact_on_deletion_collector_factory(
        nint options,
        nuint window,
        nuint deletions
    );

    [LibraryImport(Name)]
    public static partial nint rocksdb_block_based_options_create();

    [LibraryImport(Name)]
    public static partial void rocksdb_block_based_options_destroy(nint table);

    [LibraryImport(Name)]
    public static partial void rocksdb_block_based_options_set_block_cache(nint table, nint cache);

    [LibraryImport(Name)]
    public static partial nint rocksdb_create_default_env();

    [LibraryImport(Name)]
    public static partial void rocksdb_env_set_background_threads(nint environment, int count);

    [LibraryImport(Name)]
    public static partial void rocksdb_env_destroy(nint environment);

    [LibraryImport(Name)]
    public static partial nint rocksdb_readoptions_create();

    [LibraryImport(Name)]
    public static partial void rocksdb_readoptions_set_read_tier(nint options, int tier);

    [LibraryImport(Name)]
    public static partial void rocksdb_readoptions_destroy(nint options);

    [LibraryImport(Name)]
    public static partial nint rocksdb_writeoptions_create();

    [LibraryImport(Name)]
    public static partial void rocksdb_writeoptions_disable_WAL(nint options, int disables);

    [LibraryImport(Name)]
    public static partial void rocksdb_writeoptions_destroy(nint options);

    [LibraryImport(Name)]
    public static partial nint rocksdb_flushoptions_create();

    [LibraryImport(Name)]
    public static partial void rocksdb_flushoptions_destroy(nint options);

    [LibraryImport(Name)]
    public static partial nint rocksdb_get_pinned(nint database, nint options, byte* key, nuint length, ref nint error);

    [LibraryImport(Name)]
    public static partial nint rocksdb_pinnableslice_value(nint slice, out nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_pinnableslice_destroy(nint slice);

    [LibraryImport(Name)]
    public static partial nint rocksdb_perfcontext_create();

    [LibraryImport(Name)]
    public static partial ulong rocksdb_perfcontext_metric(nint counters, int metric);

    [LibraryImport(Name)]
    public static partial void rocksdb_perfcontext_destroy(nint counters);

    [LibraryImport(Name)]
    public static partial nint rocksdb_create_iterator(nint database, nint options);

    [LibraryImport(Name)]
    public static partial void rocksdb_iter_seek(nint iterator, byte* key, nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_iter_seek_for_prev(nint iterator, byte* key, nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_iter_next(nint iterator);

    [LibraryImport(Name)]
    public static partial byte rocksdb_iter_valid(nint iterator);

    [LibraryImport(Name)]
    public static partial nint rocksdb_iter_key(nint iterator, out nuint length);

    [LibraryImport(Name)]
    public static partial nint rocksdb_iter_value(nint iterator, out nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_iter_get_error(nint iterator, ref nint error);

    [LibraryImport(Name)]
    public static partial void rocksdb_iter_destroy(nint iterator);

    [LibraryImport(Name)]
    public static partial nint rocksdb_writebatch_create();

    [LibraryImport(Name)]
    public static partial void rocksdb_writebatch_put(
        nint batch,
        byte* key,
        nuint keyLength,
        byte* value,
        nuint valueLength
    );

    [LibraryImport(Name)]
    public static partial void rocksdb_writebatch_delete(nint batch, byte* key, nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_writebatch_delete_range(
        nint batch,
        byte* from,
        nuint fromLength,
        byte* to,
        nuint toLength
    );

    [LibraryImport(Name)]
    public static partial nint rocksdb_writebatch_data(nint batch, out nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_writebatch_destroy(nint batch);

    [LibraryImport(Name)]
    public static partial void rocksdb_write(nint database, nint options, nint batch, ref nint error);

    [LibraryImport(Name)]
    public static partial void rocksdb_flush(nint database, nint options, ref nint error);

    [LibraryImport(Name, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int rocksdb_property_int(nint database, string name, out ulong value);

    [LibraryImport(Name)]
    public static partial nint rocksdb_livefiles(nint database);

    [LibraryImport(Name)]
    public static partial int rocksdb_livefiles_count(nint files);

    [LibraryImport(Name)]
    public static partial nint rocksdb_livefiles_name(nint files, int index);

    [LibraryImport(Name)]
    public static partial int rocksdb_livefiles_level(nint files, int index);

    [LibraryImport(Name)]
    public static partial byte* rocksdb_livefiles_smallestkey(nint files, int index, out nuint length);

    [LibraryImport(Name)]
    public static partial byte* rocksdb_livefiles_largestkey(nint files, int index, out nuint length);

    [LibraryImport(Name)]
    public static partial void rocksdb_livefiles_destroy(nint files);

    // The C API lacks the two hashes of the table format. TableLookupTests fails if a new package does not export them.
    [LibraryImport(Name, EntryPoint = "_ZN7rocksdb6Hash64EPKcm")]
    public static partial ulong Hash64(byte* data, nuint length);

    [LibraryImport(Name, EntryPoint = "_ZN7rocksdb22ComputeBuiltinChecksumENS_12ChecksumTypeEPKcm")]
    public static partial uint ComputeBuiltinChecksum(byte kind, byte* data, nuint length);
}
