namespace Storage.Coding;

/// <summary>A systematic Reed–Solomon code from a Cauchy matrix: any k of its shards give all others. Shards are
/// numbered from 0, the data shards first. It only finds factors; <see cref="GaloisField.Combine"/> applies
/// them.</summary>
/// <param name="dataShards">k, from 2 to 16.</param>
public readonly struct ReedSolomon(int dataShards)
{
    /// <summary>By what a data shard is multiplied in the sum that makes a shard.</summary>
    public byte Factor(int shard, int dataShard) =>
        shard >= dataShards ? GaloisField.Inverse((byte)(shard ^ dataShard))
        : shard == dataShard ? (byte)1
        : (byte)0;

    /// <summary>Finds how shards are computed from k others. Allocates nothing.</summary>
    /// <param name="sources">k different shards.</param>
    /// <param name="wanted">Any shards.</param>
    /// <param name="matrix">Gets, for each wanted shard in turn, the factors of all sources.</param>
    public void Solve(ReadOnlySpan<int> sources, ReadOnlySpan<int> wanted, Span<byte> matrix)
    {
        // One equation for each data shard, with a column for each source and for each wanted shard.
        int k = dataShards,
            width = k + wanted.Length;
        Span<byte> rows = stackalloc byte[k * width];
        for (int i = 0; i < rows.Length; i++)
        {
            int column = i % width;
            rows[i] = Factor(column < k ? sources[column] : wanted[column - k], i / width);
        }

        for (int column = 0; column < k; column++)
        {
            Span<byte> pivot = rows.Slice(column * width, width);
            for (int row = column + 1; pivot[column] == 0; row++)
            {
                AddTo(pivot, rows.Slice(row * width, width), 1);
            }

            AddTo(pivot, pivot, (byte)(GaloisField.Inverse(pivot[column]) ^ 1));
            for (int row = 0; row < k; row++)
            {
                AddTo(rows.Slice(row * width, width), pivot, row == column ? (byte)0 : rows[(row * width) + column]);
            }
        }

        for (int i = 0; i < wanted.Length * k; i++)
        {
            matrix[i] = rows[(i % k * width) + k + (i / k)];
        }
    }

    private static void AddTo(Span<byte> row, ReadOnlySpan<byte> other, byte factor)
    {
        for (int i = 0; i < row.Length && factor != 0; i++)
        {
            row[i] ^= GaloisField.Multiply(other[i], factor);
        }
    }
}
