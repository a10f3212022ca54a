namespace Storage.Files;

/// <summary>The bitmap of a partly used zone.</summary>
/// <param name="Zone">The zone's number.</param>
/// <param name="Kind">Whether it is shared or private.</param>
/// <param name="Bits">A bit for each block, lowest first; set if the block is taken.</param>
internal sealed record ZoneMap(long Zone, KeyKind Kind, byte[] Bits)
{
    public bool IsEmpty => !Bits.AsSpan().ContainsAnyExcept((byte)0);

    public bool IsFull => !Bits.AsSpan().ContainsAnyExcept(byte.MaxValue);

    public int Blocks => Bits.Length * 8;

    public static ZoneMap Full(long zone, int blocks)
    {
        var map = new ZoneMap(zone, KeyKind.SharedZone, new byte[blocks / 8]);
        map.Bits.AsSpan().Fill(byte.MaxValue);
        return map;
    }

    public bool IsTaken(int block) => (Bits[block >> 3] & (1 << (block & 7))) != 0;

    /// <summary>Counts the free blocks that follow each other from one on, up to a limit.</summary>
    public int CountFree(int block, int most)
    {
        int count = 0;
        while (count < most && block + count < Blocks && !IsTaken(block + count))
        {
            count++;
        }

        return count;
    }

    /// <summary>The first of so many free blocks that follow each other; -1 if there are none.</summary>
    public int FindGap(int blocks)
    {
        for (int block = 8 * Math.Max(0, Bits.AsSpan().IndexOfAnyExcept(byte.MaxValue)); block < Blocks; )
        {
            int free = CountFree(block, blocks);
            if (free == blocks)
            {
                return block;
            }

            block += free + 1;
        }

        return -1;
    }

    /// <returns>False if one of the blocks was in that state already.</returns>
    public bool TrySet(int block, int count, bool isTaken)
    {
        bool hasChangedAll = true;
        for (int end = block + count; block < end; block++)
        {
            hasChangedAll &= IsTaken(block) != isTaken;
            int bit = 1 << (block & 7);
            Bits[block >> 3] = (byte)(isTaken ? Bits[block >> 3] | bit : Bits[block >> 3] & ~bit);
        }

        return hasChangedAll;
    }

    /// <summary>Stores the bitmap. A full or empty zone has none.</summary>
    public void Save(TreeTransaction transaction)
    {
        byte[] key = TreeKeys.OfShare(Kind, Zone);
        if (IsEmpty || IsFull)
        {
            transaction.Delete(key);
        }
        else
        {
            transaction.Put(key, Bits);
        }
    }
}
