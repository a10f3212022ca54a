using System.Numerics;
using System.Runtime.InteropServices;

namespace Storage.Files;

/// <summary>The block that follows each batch of a redundant share, in the same write. It is the complement of the XOR
/// of the batch's blocks, so any one of them can be rebuilt. Without the complement it would pass for a batch.
/// </summary>
internal static class LogParity
{
    /// <summary>The bytes of the longest batch with its parity.</summary>
    public const int MostBytes = LogBatch.MostBytes + BlockBytes;

    private const int BlockBytes = FileLimits.BlockBytes;

    /// <summary>Fills the last of some blocks with the parity of the others.</summary>
    public static void Write(Span<byte> blocks) => Compute(blocks[..^BlockBytes], blocks[^BlockBytes..]);

    /// <summary>Rebuilds a batch of which one block is wrong.</summary>
    /// <param name="blocks"><see cref="MostBytes"/> from the batch's beginning on.</param>
    /// <returns>Header and changes, with a right checksum; null if no single block explains what is there.</returns>
    public static byte[]? TryRebuild(ReadOnlySpan<byte> blocks)
    {
        var mend = new byte[BlockBytes];
        if (LogBatch.StatedLength(blocks) is > 0 and var stated && LogBatch.HasParity(blocks))
        {
            byte[] batch = blocks[..LogBatch.Pad(stated)].ToArray();
            Compute(blocks[..(batch.Length + BlockBytes)], mend);
            for (int at = BlockBytes; at < batch.Length; at += BlockBytes)
            {
                Add(mend, batch.AsSpan(at, BlockBytes));
                if (LogBatch.IsWhole(batch.AsSpan(0, stated)))
                {
                    return batch[..stated];
                }

                Add(mend, batch.AsSpan(at, BlockBytes));
            }
        }

        // Without the header the length is not known, so each one is tried.
        mend.AsSpan().Fill(byte.MaxValue);
        for (int padded = BlockBytes; padded <= LogBatch.MostBytes; padded += BlockBytes)
        {
            Add(blocks.Slice(padded, BlockBytes), mend);
            if (LogBatch.StatedLength(mend) is var length && LogBatch.Pad(length) == padded)
            {
                byte[] batch = [.. mend, .. blocks[BlockBytes..padded]];
                if (LogBatch.IsWhole(batch.AsSpan(0, length)))
                {
                    return batch[..length];
                }
            }
        }

        return null;
    }

    private static void Compute(ReadOnlySpan<byte> blocks, Span<byte> parity)
    {
        parity.Fill(byte.MaxValue);
        for (int at = 0; at < blocks.Length; at += BlockBytes)
        {
            Add(blocks.Slice(at, BlockBytes), parity);
        }
    }

    private static void Add(ReadOnlySpan<byte> block, Span<byte> sum)
    {
        ReadOnlySpan<Vector<byte>> from = MemoryMarshal.Cast<byte, Vector<byte>>(block);
        Span<Vector<byte>> to = MemoryMarshal.Cast<byte, Vector<byte>>(sum);
        for (int i = 0; i < to.Length; i++)
        {
            to[i] ^= from[i];
        }
    }
}
