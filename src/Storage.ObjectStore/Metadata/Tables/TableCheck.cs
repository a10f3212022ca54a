using System.Text;
using Storage.Reactor.Files;
using Storage.Wire;

namespace Storage.ObjectStore.Metadata;

/// <summary>Reads every block of one table file against its checksum, a part at a time. RocksDB's own check would be
/// answered by the page cache, and can neither pause nor go on behind a damaged file. Blocking.</summary>
/// <param name="path">The file.</param>
/// <param name="usesCache">Reads what the page cache has, and not what the disk has.</param>
internal sealed class TableCheck(string path, bool usesCache = false) : IDisposable
{
    private UncachedFile? _file;
    private Queue<BlockHandle>? _left;
    private byte _checksums;

    /// <summary>True once all blocks were found sound.</summary>
    public bool IsOver => _left is { Count: 0 };

    /// <summary>Checks a whole file.</summary>
    /// <inheritdoc cref="Continue" path="/exception"/>
    public static void Run(string path, bool usesCache)
    {
        using var check = new TableCheck(path, usesCache);
        while (!check.IsOver)
        {
            check.Continue();
        }
    }

    /// <summary>Checks the file's indexes at the first call, and about a MiB of its blocks at each other.</summary>
    /// <exception cref="MalformedDataException">The file is damaged.</exception>
    /// <exception cref="IOException">It cannot be read.</exception>
    public void Continue()
    {
        if (_left is null)
        {
            _left = new Queue<BlockHandle>(ListBlocks().OrderBy(block => block.Offset));
            return;
        }

        for (int bytes = 0; bytes < UncachedFile.WindowBytes && _left.TryDequeue(out BlockHandle block); )
        {
            bytes += Read(block).Length;
        }
    }

    public void Dispose() => _file?.Dispose();

    private List<BlockHandle> ListBlocks()
    {
        _file = new UncachedFile(path, usesCache);
        (_checksums, BlockHandle list, BlockHandle index) = TableBlockReader.ReadFooter(
            _file.Read(_file.Length - TableBlockReader.FooterBytes, TableBlockReader.FooterBytes)
        );
        List<BlockHandle> blocks = [];
        bool hasPartitions = false;
        foreach ((byte[] key, byte[] value) in new TableBlock(Read(list)).ToList())
        {
            var reader = new WireReader(value);
            BlockHandle part = BlockHandle.Read(ref reader);
            string name = Encoding.ASCII.GetString(key);
            blocks.AddRange(name.StartsWith("partitionedfilter.", StringComparison.Ordinal) ? Children(part) : [part]);
            hasPartitions |= name == "rocksdb.properties" && new TableBlock(Read(part)).ToList().Exists(IsTwoLevels);
        }

        blocks.AddRange(hasPartitions ? Children(index).SelectMany(Children) : Children(index));
        return blocks;

        static bool IsTwoLevels((byte[] Key, byte[] Value) property) =>
            property.Key.AsSpan().SequenceEqual("rocksdb.block.based.table.index.type"u8) && property.Value is [2, ..];
    }

    private List<BlockHandle> Children(BlockHandle index) => new TableBlock(Read(index)).ListHandles();

    private ReadOnlySpan<byte> Read(BlockHandle handle)
    {
        ReadOnlySpan<byte> block = _file!.Read(handle.Offset, handle.Length + TableBlockReader.Trailer);
        return TableBlockReader.HasChecksum(block, _checksums)
            ? block[..handle.Length]
            : throw new MalformedDataException($"the block at byte {handle.Offset} has a wrong checksum");
    }
}
