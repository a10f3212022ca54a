using Storage.Coding;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.ObjectStore.Bench;

/// <summary>
/// A disk of any size in a file of about 1 GiB. The superblock and the journal are kept as they are written. Every
/// block of data has the same content, so all of the data region can be folded onto one window of the file: reads and
/// writes cost what they cost on the real disk, and every checksum matches.
/// </summary>
internal sealed class MadeUpDevice : IBlockDevice
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const long JournalBytes = 512 << 20; // as on every disk of 4 GiB or more
    private const long WindowBytes = 512 << 20;
    private const long FileBytes = JournalBytes + WindowBytes + (2L * BufferPool.LargestBuffer);

    private readonly ReactorLoop _loop;
    private readonly ReactorBlockDevice _file;
    private readonly long _dataOffset;
    private readonly bool _isFilling;
    private readonly Queue<(BlockCompletion Completion, int Result)> _skipped = new();

    /// <summary>Opens the device of a store that <see cref="Format"/> has made.</summary>
    /// <param name="loop">The loop that operations complete on.</param>
    /// <param name="folder">The store's directory.</param>
    /// <param name="isFilling">True to skip writes of data, and the syncs of the journal.</param>
    public MadeUpDevice(ReactorLoop loop, string folder, bool isFilling)
    {
        string path = Path.Combine(folder, DiskObjectStore.BlockFileName);
        Superblock super = ReadSuperblock(path);
        (Length, _dataOffset) = (super.Length, super.DataOffset);
        (_loop, _isFilling) = (loop, isFilling);
        _file = new ReactorBlockDevice(loop, path);
    }

    /// <summary>4 MiB of the only data that may be written to this device. Its checksums are known already.</summary>
    public static BufferSegment Data { get; } = MakeData();

    public long Length { get; }

    /// <summary>Makes an empty store that believes its disk to have <paramref name="lengthBytes"/>.</summary>
    public static void Format(string folder, long lengthBytes)
    {
        DiskObjectStore.Format(folder, FileBytes, Guid.NewGuid(), new DiskStoreOptions { JournalBytes = JournalBytes });
        string path = Path.Combine(folder, DiskObjectStore.BlockFileName);
        Superblock super = ReadSuperblock(path).Grow(Math.Max(lengthBytes, 2 * FileBytes));
        byte[] block = new byte[BlockSize];
        super.Write(block);

        using var file = new FileStream(path, FileMode.Open, FileAccess.Write);
        file.Write(block);
        file.Position = Superblock.CopyOffset;
        file.Write(block);
        for (file.Position = super.DataOffset; file.Position < FileBytes; )
        {
            file.Write(Data.Span[..(int)Math.Min(Data.Length, FileBytes - file.Position)]);
        }

        file.Flush(flushToDisk: true);
    }

    public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
        _file.Read(Fold(offset), destination, completion);

    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion)
    {
        if (_isFilling && offset >= _dataOffset)
        {
            Skip(completion, source.Length);
        }
        else
        {
            _file.Write(Fold(offset), source, durable && !_isFilling, completion);
        }
    }

    public void Flush(BlockCompletion completion) => _file.Flush(completion);

    public void Discard(long offset, long length, BlockCompletion completion) => Skip(completion, 0);

    public void Dispose() => _file.Dispose();

    private long Fold(long offset) =>
        offset < _dataOffset ? offset : _dataOffset + ((offset - _dataOffset) % WindowBytes);

    private void Skip(BlockCompletion completion, int result)
    {
        _skipped.Enqueue((completion, result));
        if (_skipped.Count == 1)
        {
            _loop.Post(static state => ((MadeUpDevice)state!).CompleteSkipped(), this);
        }
    }

    private void CompleteSkipped()
    {
        while (_skipped.TryDequeue(out (BlockCompletion Completion, int Result) skipped))
        {
            skipped.Completion.OnDone(skipped.Result);
        }
    }

    private static Superblock ReadSuperblock(string path)
    {
        byte[] blocks = new byte[2 * BlockSize];
        using FileStream file = File.OpenRead(path);
        file.ReadExactly(blocks);
        return Superblock.ReadEither(blocks, long.MaxValue);
    }

    private static BufferSegment MakeData()
    {
        const int Bytes = 4 << 20;
        byte[] block = new byte[BlockSize];
        new Random(3).NextBytes(block);
        uint checksum = Crc32C.Compute(block);
        PageBuffer buffer = BufferPool.Shared.Rent(Bytes);
        for (int i = 0; i < Bytes / BlockSize; i++)
        {
            block.CopyTo(buffer.Span[(i * BlockSize)..]);
            buffer.Checksums.Keep(i, checksum);
        }

        return buffer.Slice(0, Bytes);
    }
}
