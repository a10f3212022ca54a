using System.Globalization;
using System.Runtime.InteropServices;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Osd;

namespace Storage.Cost.Bench;

/// <summary>
/// Makes a store the model of a large one with 1 GiB of memory. Caches, checkpoints, logs and the database's levels
/// shrink with the data, while records keep their size. So a request misses the caches as often, and a record is
/// compacted as often, as in the large store.
/// </summary>
internal static partial class LargeStore
{
    public const int Divisor = 64;

    /// <summary>The sizes are about those that <see cref="MemorySplit"/> and <see cref="MemoryBudget"/> choose under
    /// random requests to many objects.</summary>
    public static DiskStoreOptions Scale(DiskStoreOptions options) =>
        options with
        {
            DatabaseCompaction = true,
            CheckpointBytes = (32 << 20) / Divisor,
            MetadataCacheBytes = (150 << 20) / Divisor,
            RecordCacheBytes = (512 << 20) / Divisor,
            RecordSlabBytes = SlabSupply.UsualBytes / Divisor,
            TableCacheBytes = (60 << 20) / Divisor,
            DatabaseCacheBytes = (20 << 20) / Divisor,
            SpaceCacheBytes = options.SpaceCacheBytes / Divisor,
        };

    public static OsdOptions Scale(OsdOptions options) =>
        options with
        {
            LogEntriesInAll = options.LogEntriesInAll / Divisor,
        };

    /// <summary>Shrinks the levels of a store's database, and makes its compactions the same in every run: one at a
    /// time, and all of them before the store goes on.</summary>
    /// <param name="store">An open store.</param>
    /// <param name="folder">Its database's, where RocksDB has noted the options that the product gave it.</param>
    public static void ScaleLevels(DiskObjectStore store, string folder)
    {
        string[] given = File.ReadAllLines(Directory.GetFiles(folder, "OPTIONS-*").Max()!);
        string[] names = ["max_bytes_for_level_base", "target_file_size_base", "max_compaction_bytes"];
        (nint database, nint error) = (store.Database.Handle, 0);
        rocksdb_set_options(database, names.Length, names, Array.ConvertAll(names, Scaled), ref error);
        RocksLibrary.Check(error, "the sizes of the levels");
        RocksLibrary.rocksdb_set_db_options(database, 1, ["max_background_compactions"], ["1"], ref error);
        RocksLibrary.Check(error, "the number of compactions");

        // The store asks for its room right after each flush.
        nint waiting = rocksdb_wait_for_compact_options_create();
        store.MetadataRoomSource = () =>
        {
            rocksdb_wait_for_compact(database, waiting, ref error);
            RocksLibrary.Check(error, "a compaction");
            store.Database.Tables.Refresh();
            return 1L << 40;
        };

        string Scaled(string name)
        {
            string line = given.Single(line => line.TrimStart().StartsWith(name + "=", StringComparison.Ordinal));
            long bytes = long.Parse(line.Split('=')[1], CultureInfo.InvariantCulture);
            return (bytes / Divisor).ToString(CultureInfo.InvariantCulture);
        }
    }

    [LibraryImport(RocksLibrary.Name, StringMarshalling = StringMarshalling.Utf8)]
    private static partial void rocksdb_set_options(
        nint database,
        int count,
        string[] names,
        string[] values,
        ref nint error
    );

    [LibraryImport(RocksLibrary.Name)]
    private static partial nint rocksdb_wait_for_compact_options_create();

    [LibraryImport(RocksLibrary.Name)]
    private static partial void rocksdb_wait_for_compact(nint database, nint options, ref nint error);
}
