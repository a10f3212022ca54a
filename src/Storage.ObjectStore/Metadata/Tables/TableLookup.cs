using System.Runtime.InteropServices;
using Storage.Wire;
using static Storage.ObjectStore.Metadata.RocksLibrary;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// Looks single keys up in the database's table files, for a fraction of the processor time that RocksDB takes. Where
/// the database is far larger than memory, every operation needs such a lookup. It never writes, and leaves whatever
/// it does not know to RocksDB. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// RocksDB's batched <c>MultiGet</c> is no replacement, because random keys share almost no work. With it, an OSD whose
/// database has three times the size of its memory needs twice the processor time for a random read of 4 KiB, and
/// serves about 55 % as many of them on two busy cores. At twice the size and on idle cores, it serves 75 to 80 %.
/// </para>
/// <para>
/// Every batch is flushed before it counts, so the files have all keys. A compaction changes no value, so a list of
/// files stays right until the next batch, after which <see cref="Refresh"/> has to be called.
/// </para>
/// </remarks>
/// <param name="database">RocksDB's handle, which must stay open until this is disposed.</param>
/// <param name="path">The database's directory.</param>
internal sealed unsafe class TableLookup(nint database, string path) : IDisposable
{
    private readonly Lock _listing = new();
    private readonly PartitionCache _cache = new();
    private Dictionary<string, TableFile> _files = [];
    private volatile Run[]? _runs; // newest first
    private ulong _listedVersion;
    private bool _isDisposed;

    /// <summary>Bytes of filters and indexes that it holds.</summary>
    public long CachedBytes => _cache.Bytes;

    /// <summary>Bytes that it may hold. With 0 it answers nothing, from the next <see cref="Refresh"/> on.</summary>
    public long Budget
    {
        get => _cache.Budget;
        set => _cache.Budget = value;
    }

    /// <summary>True while it has a list of files.</summary>
    public bool IsOn => _runs is not null;

    /// <summary>Looks a key up.</summary>
    /// <param name="key">The key; not empty.</param>
    /// <param name="value">The value is appended here, if there is one.</param>
    /// <param name="cachedOnly">Never read a file.</param>
    public TableAnswer Find(ReadOnlySpan<byte> key, WireWriter value, bool cachedOnly)
    {
        if (_runs is not [.., var oldest] runs)
        {
            return TableAnswer.Unknown;
        }

        // Most lookups end in the oldest run, where an older release's files stay for long. Trying the newer ones
        // first would only take memory from RocksDB.
        var sought = new SoughtKey(key);
        TableFile? last = oldest.FileOf(sought);
        if (last is { IsGivenUp: true })
        {
            return TableAnswer.Unknown;
        }

        foreach (Run run in runs)
        {
            TableFile? file = run == oldest ? last : run.FileOf(sought);
            if (file?.Find(sought, value, cachedOnly) is { } answer and not TableAnswer.Absent)
            {
                return answer;
            }
        }

        return TableAnswer.Absent;
    }

    /// <summary>Follows the database's files and the budget. A file that a compaction has replaced keeps its room on
    /// the disk until then. It may block, so it is not for the loop.</summary>
    /// <param name="hasChanged">A batch was flushed; the number of RocksDB's version may not show it yet.</param>
    public void Refresh(bool hasChanged = false)
    {
        lock (_listing)
        {
            if (_isDisposed || Budget == 0)
            {
                Replace(null, []);
                return;
            }

            bool isKnown =
                rocksdb_property_int(database, "rocksdb.current-super-version-number", out ulong version) == 0;
            if (hasChanged || !IsOn || !isKnown || version != _listedVersion)
            {
                ListFiles();
                _listedVersion = version;
            }
        }

        for (bool isOver = true; isOver; )
        {
            lock (_cache.Lock)
            {
                isOver = _cache.Trim();
            }
        }
    }

    public void Dispose()
    {
        lock (_listing)
        {
            _isDisposed = true;
            Replace(null, []);
        }
    }

    // RocksDB lists the files in the order in which it searches them. Each file of level 0 is a run of its own.
    private void ListFiles()
    {
        Dictionary<string, TableFile> files = [];
        List<List<TableFile>> runs = [];
        nint list = rocksdb_livefiles(database);
        for (int i = 0; i < rocksdb_livefiles_count(list); i++)
        {
            int level = rocksdb_livefiles_level(list, i);
            if (i == 0 || level == 0 || level != rocksdb_livefiles_level(list, i - 1))
            {
                runs.Add([]);
            }

            string name = Marshal.PtrToStringUTF8(rocksdb_livefiles_name(list, i))!;
            runs[^1].Add(files[name] = _files.GetValueOrDefault(name) ?? Describe(list, i, name));
        }

        rocksdb_livefiles_destroy(list);
        Replace([.. runs.Select(static run => new Run([.. run]))], files);
    }

    private TableFile Describe(nint list, int index, string name)
    {
        var first = new ReadOnlySpan<byte>(rocksdb_livefiles_smallestkey(list, index, out nuint length), (int)length);
        var last = new ReadOnlySpan<byte>(rocksdb_livefiles_largestkey(list, index, out length), (int)length);
        return new TableFile(Path.Join(path, name), first.ToArray(), last.ToArray(), _cache);
    }

    private void Replace(Run[]? runs, Dictionary<string, TableFile> files)
    {
        _runs = runs;
        foreach ((string name, TableFile file) in _files)
        {
            if (!files.ContainsKey(name))
            {
                file.Dispose();
            }
        }

        _files = files;
    }

    /// <summary>Files that are in order, and do not overlap.</summary>
    private sealed class Run(TableFile[] files)
    {
        private readonly KeyRanges _ranges = new(Array.ConvertAll(files, static file => file.Last));

        public TableFile? FileOf(in SoughtKey key) =>
            _ranges.Find(key) is >= 0 and int at && files[at].First.SequenceCompareTo(key.Bytes) <= 0
                ? files[at]
                : null;
    }
}
