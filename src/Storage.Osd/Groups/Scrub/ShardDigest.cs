using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Coding;
using Storage.Invariants;

namespace Storage.Osd;

/// <summary>
/// Sixteen bytes that stand for a shard's data in a deep scrub. Each byte is a sum of multiples of the shard's bytes in
/// GF(2^8), with factors that depend only on a byte's position. So the digests of an object's shards satisfy the same
/// parity equations as the shards, and the primary checks those without seeing the data. Holes add nothing.
/// <para>
/// The blocks are first summed into four blocks, with four factors for each row. No two rows have the same factors, so
/// neither swapped blocks nor equal errors in two rows cancel. Five more steps of that kind each shrink the sums to a
/// quarter. Each step misses an arbitrary difference with a probability of 2^-32.
/// </para>
/// </summary>
internal static class ShardDigest
{
    /// <summary>Bytes of a digest.</summary>
    public const int Length = 16;

    private const int BlockBytes = StripeLayout.BlockBytes;
    private const int Sums = sizeof(uint);
    private const int BlocksAtOnce = 64; // the most inputs of GaloisField.Combine
    private const int PiecesPerStep = 16;

    /// <summary>The digest of a part of a shard. The digest of a whole shard is the XOR of those of its
    /// parts.</summary>
    /// <param name="offset">Where the part begins in the shard; a multiple of 4 KiB.</param>
    /// <param name="data">The part. A last block that is short counts as filled up with zeroes.</param>
    public static UInt128 Of(long offset, ReadOnlySpan<byte> data)
    {
        Invariant.Holds(offset % BlockBytes == 0);
        uint row = (uint)(offset / BlockBytes);
        UInt128 digest = 0;
        while (data.Length >= BlockBytes)
        {
            int blocks = Math.Min(BlocksAtOnce, data.Length / BlockBytes);
            digest ^= OfBlocks(row, data[..(blocks * BlockBytes)]);
            data = data[(blocks * BlockBytes)..];
            row += (uint)blocks;
        }

        if (!data.IsEmpty)
        {
            Span<byte> last = stackalloc byte[BlockBytes];
            last[data.Length..].Clear();
            data.CopyTo(last);
            digest ^= OfBlocks(row, last);
        }

        return digest;
    }

    /// <summary>Multiplies each byte of a digest: the result is the digest of the data multiplied likewise.</summary>
    public static UInt128 Multiply(UInt128 digest, byte factor)
    {
        Span<byte> bytes = stackalloc byte[Length];
        BinaryPrimitives.WriteUInt128LittleEndian(bytes, digest);
        foreach (ref byte value in bytes)
        {
            value = GaloisField.Multiply(value, factor);
        }

        return BinaryPrimitives.ReadUInt128LittleEndian(bytes);
    }

    private static UInt128 OfBlocks(uint firstRow, ReadOnlySpan<byte> blocks)
    {
        Span<byte> sums = stackalloc byte[Sums * BlockBytes];
        Span<byte> spare = stackalloc byte[BlockBytes];
        Sum(blocks, firstRow, sums);

        // Positions are counted down from the top here, where no row's number is.
        for (uint position = uint.MaxValue - PiecesPerStep; sums.Length > Length; position -= PiecesPerStep)
        {
            Span<byte> shorter = spare[..(sums.Length / PiecesPerStep * Sums)];
            Sum(sums, position, shorter);
            spare = sums;
            sums = shorter;
        }

        return BinaryPrimitives.ReadUInt128LittleEndian(sums);
    }

    // Cuts the data into pieces as long as one of the four sums, and adds a multiple of each piece to each sum.
    private static unsafe void Sum(ReadOnlySpan<byte> data, uint firstPosition, Span<byte> sums)
    {
        int length = sums.Length / Sums;
        int pieces = data.Length / length;
        Span<byte> matrix = stackalloc byte[Sums * pieces];
        Span<nint> inputs = stackalloc nint[pieces];
        Span<nint> outputs = stackalloc nint[Sums];
        fixed (
            byte* from = data,
                to = sums
        )
        {
            for (int piece = 0; piece < pieces; piece++)
            {
                inputs[piece] = (nint)(from + (piece * length));
                uint factors = FactorsAt(firstPosition + (uint)piece);
                for (int sum = 0; sum < Sums; sum++)
                {
                    matrix[(sum * pieces) + piece] = (byte)(factors >> (8 * sum));
                }
            }

            for (int sum = 0; sum < Sums; sum++)
            {
                outputs[sum] = (nint)(to + (sum * length));
            }

            GaloisField.Combine(matrix, inputs, outputs, length);
        }
    }

    // Four factors that look random. Each step can be undone, so positions differ in their factors, and only the
    // unused position 2^32 - 1 gets four zeroes. Members of one PG must agree on this function.
    private static uint FactorsAt(uint position)
    {
        uint mixed = (position + 1) * 0x9E3779B1;
        mixed = (mixed ^ (mixed >> 15)) * 0x85EBCA6B;
        mixed = (mixed ^ (mixed >> 13)) * 0xC2B2AE35;
        return mixed ^ (mixed >> 16);
    }
}
