using Storage.Cluster;
using Storage.Coding;

namespace Storage.Osd;

/// <summary>Checks the parity equations over the digests of one object's shards. Pure.</summary>
/// <param name="dataShards">k.</param>
/// <param name="digests">Each shard's <see cref="ShardDigest"/>, by its number.</param>
/// <remarks>Sets of shards are bit masks, in which bit n stands for shard n.</remarks>
internal sealed class ParityCheck(int dataShards, UInt128[] digests)
{
    /// <summary>The shards of a set that differ from what its k lowest shards make of them.</summary>
    /// <param name="shards">At least k shards.</param>
    public uint Misfits(uint shards)
    {
        Span<int> numbers = stackalloc int[StripeLayout.MostShards];
        int count = 0;
        for (uint left = shards; left != 0; left &= left - 1)
        {
            numbers[count++] = (int)uint.TrailingZeroCount(left);
        }

        ReadOnlySpan<int> sources = numbers[..dataShards];
        ReadOnlySpan<int> others = numbers[dataShards..count];
        if (others.IsEmpty)
        {
            return 0;
        }

        Span<byte> matrix = stackalloc byte[others.Length * dataShards];
        new ReedSolomon(dataShards).Solve(sources, others, matrix);
        uint misfits = 0;
        for (int other = 0; other < others.Length; other++)
        {
            UInt128 sum = 0;
            for (int source = 0; source < dataShards; source++)
            {
                sum ^= ShardDigest.Multiply(digests[sources[source]], matrix[(other * dataShards) + source]);
            }

            misfits |= sum == digests[others[other]] ? 0 : 1u << others[other];
        }

        return misfits;
    }

    /// <summary>Finds the fewest shards without which the others fit together. Each wrong shard takes two shards beyond
    /// k to be found: with fewer, another choice would fit as well.</summary>
    /// <param name="shards">At least k shards.</param>
    /// <param name="wrong">Those that are wrong; none if all fit.</param>
    /// <returns>False if the shards do not fit, and the code cannot tell which are wrong.</returns>
    public bool TryLocate(uint shards, out uint wrong)
    {
        int most = ((int)uint.PopCount(shards) - dataShards) / 2;
        for (int count = 0; count <= most; count++)
        {
            if (FindFitting(shards, shards, count) is { } fitting)
            {
                wrong = shards & ~fitting;
                return true;
            }
        }

        wrong = 0;
        return false;
    }

    // Leaves out so many of the candidates in every possible way.
    private uint? FindFitting(uint shards, uint candidates, int leftOut)
    {
        if (leftOut == 0)
        {
            return Misfits(shards) == 0 ? shards : null;
        }

        while (candidates != 0)
        {
            uint lowest = 1u << (int)uint.TrailingZeroCount(candidates);
            candidates &= ~lowest;
            if (FindFitting(shards & ~lowest, candidates, leftOut - 1) is { } fitting)
            {
                return fitting;
            }
        }

        return null;
    }
}
