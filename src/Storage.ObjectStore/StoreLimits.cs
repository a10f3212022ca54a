namespace Storage.ObjectStore;

/// <summary>Limits that every store keeps.</summary>
public static class StoreLimits
{
    /// <summary>Unit of checksums, of space and of holes, in bytes.</summary>
    public const int BlockSize = 4096;

    /// <summary>The longest an object can be, in bytes.</summary>
    public const long LargestObject = 64L << 30;

    /// <summary>The most bytes a transaction may carry in small writes (those below the direct-write size, and
    /// unaligned ends).</summary>
    public const int LargestInlineData = 8 << 20;

    /// <summary>The longest record of a collection's log, in bytes.</summary>
    public const int LargestLogRecord = 4 << 20;

    /// <summary>Share of a disk from which its store refuses data, unless it is set otherwise.</summary>
    public const double FullRatio = 0.98;

    /// <summary>Whether a cloned range that ends within a block can share that block all the same. The source ends
    /// there and the target has nothing in that block yet, so the rest of the block is zeroes in both.</summary>
    internal static bool SharesLastBlock(long sourceEnd, long sourceSize, long targetEnd, long targetSize) =>
        sourceEnd == sourceSize && targetSize <= targetEnd / BlockSize * BlockSize;

    /// <summary>What follows an object's end is zeroes: where it is zeroed up to its end, its last block need not stay
    /// for them.</summary>
    internal static long LengthToZero(long offset, long length, long size) =>
        length > 0 && offset + length >= size
            ? ((offset + length + BlockSize - 1) / BlockSize * BlockSize) - offset
            : length;

    /// <summary>The blocks that a range of bytes touches, half-open, as far as they are among an object's first
    /// <paramref name="blocks"/>.</summary>
    internal static (long First, long End) BlocksOf(long offset, long length, long blocks) =>
        length <= 0 || offset / BlockSize >= blocks
            ? default
            : (
                offset / BlockSize,
                (offset + Math.Min(length, (blocks * BlockSize) - offset) + BlockSize - 1) / BlockSize
            );
}
