using System.Buffers.Binary;

namespace Storage.Files;

/// <summary>
/// Blocks of a file that follow each other in one zone. The key names the file's block behind the extent, so that one
/// forward seek finds the extent of a block. Value: first block on the volume i64, blocks i32, valid bytes i32.
/// </summary>
/// <param name="Block">The first block in the file.</param>
/// <param name="Run">The blocks on the volume.</param>
/// <param name="ValidBytes">The bytes that hold data; the rest reads as zeroes, whatever the volume has there. They end
/// in the last block, or are 0 if the blocks were only set aside. So a file is cut, and made longer again, without a
/// write to its data.</param>
internal readonly record struct FileExtent(long Block, BlockRun Run, int ValidBytes)
{
    private const int Bytes = 16;

    public long EndBlock => Block + Run.Count;

    public long Offset => Block * FileLimits.BlockBytes;

    /// <summary>The offset in the file at which the valid bytes end.</summary>
    public long ValidEnd => Offset + ValidBytes;

    public bool IsUnwritten => ValidBytes == 0;

    /// <summary>The number of blocks that so many bytes need.</summary>
    public static long BlocksFor(long bytes) => (bytes + FileLimits.BlockBytes - 1) / FileLimits.BlockBytes;

    /// <exception cref="ShareDamagedException">No file system writes such an extent.</exception>
    public static FileExtent Decode(TreeEntry entry, ShareLayout layout, long size)
    {
        if (entry.Value.Length == Bytes)
        {
            long end = TreeKeys.NumberOf(entry.Key);
            var run = new BlockRun(
                BinaryPrimitives.ReadInt64LittleEndian(entry.Value),
                BinaryPrimitives.ReadInt32LittleEndian(entry.Value[8..])
            );
            int valid = BinaryPrimitives.ReadInt32LittleEndian(entry.Value[12..]);
            if (
                layout.Holds(run, size)
                && end >= run.Count
                && end <= BlocksFor(FileLimits.LargestFile)
                && (valid == 0 || BlocksFor(valid) == run.Count)
            )
            {
                return new FileExtent(end - run.Count, run, valid);
            }
        }

        throw TreeKeys.Malformed(entry.Key);
    }

    /// <summary>Where an offset of the file lies on the volume.</summary>
    public long PlaceOf(long offset) => Run.Offset + (offset - Offset);

    /// <summary>The part that lies within some blocks of the file; its run is empty if there is none.</summary>
    public FileExtent Within(long block, long endBlock)
    {
        (block, endBlock) = (Math.Max(block, Block), Math.Min(endBlock, EndBlock));
        var run = new BlockRun(Run.Start + (block - Block), (int)Math.Max(0, endBlock - block));
        return new(block, run, (int)Math.Clamp(ValidEnd - (block * FileLimits.BlockBytes), 0, run.Bytes));
    }

    public byte[] Encode()
    {
        var value = new byte[Bytes];
        BinaryPrimitives.WriteInt64LittleEndian(value, Run.Start);
        BinaryPrimitives.WriteInt32LittleEndian(value.AsSpan(8), Run.Count);
        BinaryPrimitives.WriteInt32LittleEndian(value.AsSpan(12), ValidBytes);
        return value;
    }
}
