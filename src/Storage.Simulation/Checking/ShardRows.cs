using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Checking;

/// <summary>
/// The shards of one object as they lie on the disks, past the daemons. It finds blocks and computes parity by itself,
/// so that a mistake in the OSDs' layout or arithmetic is not repeated here.
/// </summary>
/// <param name="layout">The pool's code; only its numbers are used.</param>
/// <param name="collection">The PG's collection.</param>
/// <param name="id">The object.</param>
/// <param name="holders">By shard: the OSD that has the object's present version, or null.</param>
internal readonly struct ShardRows(StripeLayout layout, CollectionId collection, ObjectId id, OsdNode?[] holders)
{
    private const int Block = StripeLayout.BlockBytes;

    // GF(2^8) has the polynomial 0x11D.
    private const byte Reduction = 0x1D;

    private static readonly byte[] s_hole = new byte[Block];
    private static readonly byte[] s_inverses = FindInverses();

    /// <summary>Checks every row of which all data shards are at hand and undamaged.</summary>
    /// <param name="size">The object's length as clients know it.</param>
    /// <param name="checkedRows">How many rows that were.</param>
    /// <returns>What is wrong, or null.</returns>
    public string? FindFault(long size, out int checkedRows)
    {
        checkedRows = 0;
        int k = layout.DataShards;
        var data = new ReadOnlyMemory<byte>[k];
        for (int row = 0, rows = CountRows(); row < rows; row++)
        {
            bool isWhole = true;
            for (int shard = 0; shard < k; shard++)
            {
                data[shard] = BlockOf(shard, row);
                isWhole &= !data[shard].IsEmpty;
                int used = (int)Math.Clamp(size - OffsetOf(shard, row), 0, data[shard].Length);
                if (data[shard].Span[used..].ContainsAnyExcept((byte)0))
                {
                    return $"shard {shard} on {holders[shard]!.Name} has bytes behind the object's end in row {row}";
                }
            }

            for (int shard = k; shard < holders.Length && isWhole; shard++)
            {
                if (BlockOf(shard, row) is { IsEmpty: false } parity && !IsParity(shard, data, parity.Span))
                {
                    return $"row {row} breaks the parity equation of shard {shard} on {holders[shard]!.Name}";
                }
            }

            checkedRows += isWhole ? 1 : 0;
        }

        return null;
    }

    /// <summary>Whether k shards of every row are at hand and undamaged.</summary>
    public bool CanDecode()
    {
        for (int row = 0, rows = Math.Max(1, CountRows()); row < rows; row++)
        {
            int readable = 0;
            for (int shard = 0; shard < holders.Length; shard++)
            {
                readable += BlockOf(shard, row).IsEmpty ? 0 : 1;
            }

            if (readable < layout.DataShards)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Puts the object's bytes together from the data shards.</summary>
    /// <param name="size">The object's length as clients know it.</param>
    /// <returns>Null if a block of any shard is damaged or not at hand.</returns>
    public byte[]? Assemble(long size)
    {
        byte[] content = new byte[size];
        for (int row = 0, rows = CountRows(); row < rows; row++)
        {
            for (int shard = 0; shard < holders.Length; shard++)
            {
                ReadOnlySpan<byte> block = BlockOf(shard, row).Span;
                if (block.IsEmpty)
                {
                    return null;
                }

                if (shard < layout.DataShards && OffsetOf(shard, row) is var offset && offset < size)
                {
                    block[..(int)Math.Min(Block, size - offset)].CopyTo(content.AsSpan((int)offset));
                }
            }
        }

        return content;
    }

    // The Cauchy matrix: parity p is the sum over the data shards d of d's block divided by (p xor d).
    private static bool IsParity(int shard, ReadOnlyMemory<byte>[] data, ReadOnlySpan<byte> parity)
    {
        Span<Vector<byte>> sum = stackalloc Vector<byte>[Block / Vector<byte>.Count];
        sum.Clear();
        for (int bit = 7; bit >= 0; bit--)
        {
            foreach (ref Vector<byte> part in sum)
            {
                Vector<byte> overflows = Vector.GreaterThan(part, new Vector<byte>(127));
                part = (part + part) ^ (overflows & new Vector<byte>(Reduction));
            }

            for (int source = 0; source < data.Length; source++)
            {
                ReadOnlySpan<Vector<byte>> parts = MemoryMarshal.Cast<byte, Vector<byte>>(data[source].Span);
                for (int i = 0, count = (s_inverses[shard ^ source] >> bit & 1) * sum.Length; i < count; i++)
                {
                    sum[i] ^= parts[i];
                }
            }
        }

        return MemoryMarshal.AsBytes(sum).SequenceEqual(parity);
    }

    // The powers of 2 are all elements but 0, and the 255th is 1.
    private static byte[] FindInverses()
    {
        byte[] powers = new byte[256];
        powers[0] = 1;
        for (int i = 1; i < powers.Length; i++)
        {
            powers[i] = (byte)((powers[i - 1] << 1) ^ ((powers[i - 1] >> 7) * Reduction));
        }

        byte[] inverses = new byte[256];
        for (int i = 0; i < powers.Length; i++)
        {
            inverses[powers[i]] = powers[255 - i];
        }

        return inverses;
    }

    private long OffsetOf(int shard, int row)
    {
        (long stripe, long within) = Math.DivRem((long)row * Block, layout.UnitBytes);
        return (((stripe * layout.DataShards) + shard) * layout.UnitBytes) + within;
    }

    private int CountRows()
    {
        long longest = 0;
        foreach (OsdNode? osd in holders)
        {
            if (osd is not null && osd.Store!.TryStat(osd.Locate(collection, id), id, out long length))
            {
                longest = Math.Max(longest, length);
            }
        }

        return (int)((longest + Block - 1) / Block);
    }

    // Empty if the shard is not at hand, or the block is damaged.
    private ReadOnlyMemory<byte> BlockOf(int shard, int row)
    {
        if (holders[shard] is not { } osd)
        {
            return default;
        }

        CollectionId where = osd.Locate(collection, id);
        return osd.Store!.Inner.IsDamaged(where, id, (long)row * Block) ? default
            : osd.Store.Inner.PeekBlock(where, id, row) is { IsEmpty: false } block ? block
            : s_hole;
    }
}
