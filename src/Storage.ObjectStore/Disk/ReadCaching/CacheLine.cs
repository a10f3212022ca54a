namespace Storage.ObjectStore.Disk;

/// <summary>The read cache divides the data device into lines of 64 blocks. A hard disk reads a whole line in little
/// more time than one block, and an index of lines is small enough for memory.</summary>
internal static class CacheLine
{
    public const int Blocks = 64;
    public const int Bytes = Blocks * StoreLimits.BlockSize;

    /// <summary>Spreads the numbers of lines evenly over 64 bits.</summary>
    public static ulong Hash(ulong value)
    {
        value = (value + 1) * 0x9E3779B97F4A7C15;
        value = (value ^ (value >> 32)) * 0xD6E8FEB86659FD93;
        return value ^ (value >> 32);
    }
}

/// <summary>The part of a range of the data device that lies within one line.</summary>
/// <param name="Line">The number of the line.</param>
/// <param name="Within">The part's first byte, counted from the start of the line.</param>
/// <param name="Bytes">The part's length; a multiple of the block size, above 0.</param>
internal readonly record struct LinePart(uint Line, int Within, int Bytes)
{
    /// <summary>A bit for each block of the line that belongs to the part.</summary>
    public ulong Mask =>
        ulong.MaxValue >> (CacheLine.Blocks - (Bytes / StoreLimits.BlockSize)) << (Within / StoreLimits.BlockSize);

    /// <summary>The part's first byte on the data device.</summary>
    public long Offset => ((long)Line * CacheLine.Bytes) + Within;

    /// <summary>The first part of the range from <paramref name="start"/> to <paramref name="end"/>.</summary>
    public static LinePart First(long start, long end)
    {
        int within = (int)(start % CacheLine.Bytes);
        return new((uint)(start / CacheLine.Bytes), within, (int)Math.Min(CacheLine.Bytes - within, end - start));
    }

    /// <summary>The part's first byte on the cache's device, if its line is in that slot.</summary>
    public long OffsetInSlot(int slot) => ((long)slot * CacheLine.Bytes) + Within;
}
