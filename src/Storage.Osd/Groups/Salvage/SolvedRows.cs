using System.Numerics;
using Storage.Cluster;
using Storage.Coding;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// All shards of some rows, computed row by row from whatever OSDs could read. In a row with fewer than k blocks, the
/// data blocks that nobody could read are lost: they become zeroes, and the parity is that of the remaining ones.
/// </summary>
internal sealed class SolvedRows : IDisposable
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    private readonly RowGeometry _geometry;
    private readonly BufferSegment[] _shards;
    private readonly uint[] _lost;

    /// <param name="geometry">The object's.</param>
    /// <param name="rows">The rows that were asked for.</param>
    /// <param name="answers">What OSDs have of them. Earlier ones are preferred.</param>
    /// <param name="isUsable">Whether an OSD's block in a row belongs to the version that is wanted.</param>
    public SolvedRows(RowGeometry geometry, RowRange rows, List<HeldRows> answers, Func<HeldRows, int, bool> isUsable)
    {
        (_geometry, Rows, _lost) = (geometry, rows, new uint[rows.Count]);
        _shards = [.. Enumerable.Range(0, geometry.Shards).Select(_ => ShardBlocks.Pad(default, rows.Bytes))];
        uint dataShards = (1u << geometry.DataShards) - 1;
        for (int row = rows.First; row < rows.End; row++)
        {
            uint known = dataShards & ~geometry.DataIn(row);
            foreach (HeldRows held in answers)
            {
                bool isNeeded = (known >> held.Shard & 1) == 0 && BitOperations.PopCount(known) < geometry.DataShards;
                if (isNeeded && held.IsSound(row - rows.First) && isUsable(held, row))
                {
                    ShardBlocks.Copy(held.BlockAt(row - rows.First), BlockOf(held.Shard, row));
                    known |= 1u << held.Shard;
                }
            }

            if (BitOperations.PopCount(known) < geometry.DataShards)
            {
                _lost[row - rows.First] = dataShards & ~known;
                known = dataShards;
            }

            ComputeOthers(row, known);
        }
    }

    public RowRange Rows { get; }

    /// <summary>The data shards whose block in a row is lost, a bit for each.</summary>
    public uint LostIn(int row) => _lost[row - Rows.First];

    public BufferSegment BlockOf(int shard, int row) => BlocksOf(shard, new RowRange(row, row + 1));

    public BufferSegment BlocksOf(int shard, RowRange rows) => ShardBlocks.Slice(_shards[shard], Rows, rows);

    public void Dispose() => StoreReads.Release(_shards);

    private void ComputeOthers(int row, uint known)
    {
        int[] sources = [.. Enumerable.Range(0, _geometry.Shards).Where(shard => (known >> shard & 1) != 0)];
        Invariant.Holds(sources.Length == _geometry.DataShards, "a row is solved from more or fewer blocks than k");
        nint[] inputs = Array.ConvertAll(sources, shard => ShardBlocks.AddressOf(BlockOf(shard, row)));
        Span<byte> factors = stackalloc byte[sources.Length];
        foreach (int shard in Enumerable.Range(0, _geometry.Shards).Except(sources))
        {
            // The place may hold an old parity, whose checksum only a copy replaces.
            BufferSegment result = ShardBlocks.Rent(BlockBytes);
            new ReedSolomon(sources.Length).Solve(sources, [shard], factors);
            GaloisField.Combine(factors, inputs, [ShardBlocks.AddressOf(result)], BlockBytes);
            ShardBlocks.Copy(result, BlockOf(shard, row));
            result.Buffer!.Release();
        }

        Array.ForEach(sources, shard => ShardBlocks.Verify(BlockOf(shard, row)));
    }
}
