using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Metadata;

/// <summary>What table files say of a key.</summary>
internal enum TableAnswer
{
    /// <summary>They have no entry of it.</summary>
    Absent,

    /// <summary>They have its value, or its deletion.</summary>
    Found,

    /// <summary>A block would have to be read, which the caller has forbidden.</summary>
    NotCached,

    /// <summary>Only RocksDB can tell.</summary>
    Unknown,
}

/// <summary>Looks keys up in one table file: in its filter, then in its index, then in a block of data. The file is
/// opened when it is first needed. Thread-safe.</summary>
/// <param name="path">The file.</param>
/// <param name="first">Its lowest key.</param>
/// <param name="last">Its highest key.</param>
/// <param name="cache">Keeps the partitions of its filter and its index.</param>
internal sealed class TableFile(string path, byte[] first, byte[] last, PartitionCache cache) : IDisposable
{
    private readonly Lock _opening = new();
    private readonly bool[] _hasDeletedRange = new bool[256]; // by the first byte of keys
    private SafeFileHandle? _file;
    private (KeyRanges Ranges, BlockHandle[] Blocks) _filters; // the filter's partitions
    private (KeyRanges Ranges, BlockHandle[] Blocks) _indexes;
    private PartitionCache.Slot[] _slots = []; // the filter's from the start, the index's from the end
    private volatile TableBlockReader? _blocks; // set when all of the above is
    private volatile bool _isGivenUp;

    public ReadOnlySpan<byte> First => first;

    public byte[] Last => last;

    /// <summary>True once it leaves all keys to RocksDB.</summary>
    public bool IsGivenUp => _isGivenUp;

    /// <summary>Looks a key up.</summary>
    /// <param name="key">From <see cref="First"/> to <see cref="Last"/>.</param>
    /// <param name="value">The value is appended here, if there is one.</param>
    /// <param name="cachedOnly">Never read the file.</param>
    public TableAnswer Find(in SoughtKey key, WireWriter value, bool cachedOnly)
    {
        try
        {
            if (_blocks is null && !cachedOnly)
            {
                Open();
            }

            return _isGivenUp ? TableAnswer.Unknown
                : _blocks is null ? TableAnswer.NotCached
                : _hasDeletedRange[key.Bytes[0]] ? TableAnswer.Unknown
                : MayContain(key, cachedOnly) is false ? TableAnswer.Absent
                : cachedOnly ? TableAnswer.NotCached
                : ReadValue(key, value);
        }
        catch (Exception error)
            when (error
                    is MalformedDataException
                        or IOException
                        or UnauthorizedAccessException
                        or ObjectDisposedException
            )
        {
            // An older release wrote the file, or a compaction has replaced it. If it is damaged, RocksDB says so.
            _isGivenUp = true;
            return TableAnswer.Unknown;
        }
    }

    /// <summary>Closes the file. Lookups that are under way end with its content, or as unknown.</summary>
    public void Dispose()
    {
        lock (_opening)
        {
            lock (cache.Lock)
            {
                _isGivenUp = true;
                cache.RemoveFile(_slots);
            }

            _file?.Dispose();
        }
    }

    /// <returns>Null if the filter is not cached, and may not be read.</returns>
    private bool? MayContain(in SoughtKey key, bool cachedOnly)
    {
        int partition = _filters.Ranges.Find(key);
        if (partition < 0)
        {
            return true; // the index decides
        }

        lock (cache.Lock)
        {
            if (_slots[partition].Use() is { IsEmpty: false } filter)
            {
                return TableFilter.MayContain(filter, key.Hash);
            }
        }

        return cachedOnly
            ? null
            : TableFilter.MayContain(Load(ref _slots[partition], _filters.Blocks[partition]), key.Hash);
    }

    private TableAnswer ReadValue(in SoughtKey key, WireWriter value) =>
        TryFindBlock(key, out BlockHandle data) && new TableBlock(_blocks!.Read(data)).TryFind(key.Bytes, value)
            ? TableAnswer.Found
            : TableAnswer.Absent;

    private bool TryFindBlock(in SoughtKey key, out BlockHandle data)
    {
        data = default;
        int partition = _indexes.Ranges.Find(key);
        if (partition < 0)
        {
            return false;
        }

        ref PartitionCache.Slot slot = ref _slots[^(partition + 1)];
        lock (cache.Lock)
        {
            if (slot.Use() is { IsEmpty: false } index)
            {
                ProcessorCache.Prefetch(index); // a binary search would wait for memory at each step
                return new TableBlock(index).TryFindInIndex(key.Bytes, out data);
            }
        }

        return new TableBlock(Load(ref slot, _indexes.Blocks[partition])).TryFindInIndex(key.Bytes, out data);
    }

    private ReadOnlySpan<byte> Load(ref PartitionCache.Slot slot, BlockHandle handle)
    {
        ReadOnlySpan<byte> partition = _blocks!.Read(handle);
        lock (cache.Lock)
        {
            if (!_isGivenUp)
            {
                cache.Put(ref slot, partition);
            }
        }

        return partition;
    }

    private void Open()
    {
        lock (_opening)
        {
            if (_blocks is not null || _isGivenUp)
            {
                return;
            }

            _file ??= File.OpenHandle(path, options: FileOptions.RandomAccess);
            var blocks = new TableBlockReader(_file);
            ReadParts(blocks);
            _indexes = new TableBlock(blocks.Read(blocks.Index)).ReadIndex();
            lock (cache.Lock)
            {
                _slots = cache.AddFile(_filters.Blocks.Length + _indexes.Blocks.Length);
            }

            _blocks = blocks;
        }
    }

    private void ReadParts(TableBlockReader blocks)
    {
        ILookup<string, byte[]> parts = ByName(blocks.Read(blocks.Parts));
        ILookup<string, byte[]> properties = ByName(Part("rocksdb.properties"));
        TableBlock.Expect(
            properties["rocksdb.block.based.table.index.type"].FirstOrDefault() is [2, 0, 0, 0] // in partitions
                && properties["rocksdb.index.key.is.user.key"].FirstOrDefault() is [1]
                && properties["rocksdb.index.value.is.delta.encoded"].FirstOrDefault() is [1]
                && properties["rocksdb.block.based.table.whole.key.filtering"].FirstOrDefault() is [(byte)'1']
        );
        _filters = new TableBlock(Part("partitionedfilter.rocksdb.BuiltinBloomFilter")).ReadIndex();
        if (properties["rocksdb.num.range-deletions"].FirstOrDefault() is not [0])
        {
            foreach ((byte[] from, byte[] to) in new TableBlock(Part("rocksdb.range_del")).ToList())
            {
                TableBlock.Expect(from.Length > TableBlock.KeyTrailer && to.Length > 0 && from[0] <= to[0]);
                _hasDeletedRange.AsSpan(from[0]..(to[0] + 1)).Fill(true);
            }
        }

        ReadOnlySpan<byte> Part(string name)
        {
            var handle = new WireReader(parts[name].FirstOrDefault());
            return blocks.Read(BlockHandle.Read(ref handle));
        }

        static ILookup<string, byte[]> ByName(ReadOnlySpan<byte> block) =>
            new TableBlock(block).ToList().ToLookup(entry => Encoding.ASCII.GetString(entry.Key), entry => entry.Value);
    }
}
