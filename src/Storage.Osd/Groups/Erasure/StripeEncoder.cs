using System.Numerics;
using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>How one row is brought from its old blocks to its new ones. The sets have a bit for each shard.</summary>
/// <param name="Changed">Data shards whose block changes.</param>
/// <param name="Had">Data shards that had a block.</param>
/// <param name="Has">Data shards that have one afterwards.</param>
/// <param name="Needs">Shards whose old block is needed.</param>
/// <param name="IsDelta">The parities change by what the changed blocks add; else they are computed anew.</param>
internal readonly record struct RowPlan(uint Changed, uint Had, uint Has, uint Needs, bool IsDelta);

/// <summary>Computes what each shard stores of a write, row by row. It lives for one write, on the stack.</summary>
internal readonly ref struct StripeEncoder
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    private readonly StripeLayout _layout;
    private readonly BlockEdits _edits;
    private readonly BlockMap _old;

    /// <param name="layout">The pool's.</param>
    /// <param name="edits">The write.</param>
    /// <param name="old">The map that it builds on.</param>
    public StripeEncoder(StripeLayout layout, BlockEdits edits, BlockMap old)
    {
        (_layout, _edits) = (layout, edits);
        _old = old;
    }

    /// <summary>Old blocks, if any are known.</summary>
    public CachedStripes? Cache { get; init; }

    /// <summary>The parities that some member takes, a bit for each shard.</summary>
    public uint Parities { get; init; }

    /// <summary>The shards that can be read without decoding.</summary>
    public uint AtHand { get; init; }

    /// <summary>The primary's shard, which is read without a message.</summary>
    public int Own { get; init; }

    /// <summary>The rows that may change.</summary>
    public RowRange Rows => _layout.RowsOf(_layout.DataShards, _edits.First, _edits.End);

    /// <summary>Chooses the way that reads less.</summary>
    public RowPlan Plan(int row)
    {
        uint changed = 0,
            had = 0,
            has = 0,
            patched = 0;
        for (int shard = 0, block = _layout.BlockAt(0, row); shard < _layout.DataShards; shard++)
        {
            BlockFate fate = _edits.FateOf(block);
            uint bit = 1u << shard,
                old = _old.HasData(block) ? bit : 0;
            had |= old;
            changed |= fate == BlockFate.Kept ? 0 : bit;
            patched |= fate == BlockFate.Patched ? bit : 0;
            has |=
                fate == BlockFate.Kept ? old
                : fate == BlockFate.Hole ? 0
                : bit;
            block += _layout.UnitBlocks;
        }

        uint anew = changed == 0 || Parities == 0 ? patched : (had & ~changed) | patched,
            delta = (had & changed) | Parities;
        bool isDelta = anew != patched && CostOf(delta, row) <= CostOf(anew, row);
        return new RowPlan(changed, had, has, isDelta ? delta : anew, isDelta);
    }

    /// <summary>The shards of a set whose block in a row is not in the cache.</summary>
    public uint Lacking(uint shards, int row)
    {
        for (uint left = Cache is null ? 0 : shards; left != 0; left &= left - 1)
        {
            int shard = BitOperations.TrailingZeroCount(left);
            shards &= Cache!.Has(shard, row) ? ~(1u << shard) : uint.MaxValue;
        }

        return shards;
    }

    /// <summary>The shards that store a new block by a plan.</summary>
    public uint Written(in RowPlan plan) =>
        plan.Changed == 0 || plan.Has == 0 ? 0 : (plan.Changed & plan.Has) | Parities;

    /// <summary>Puts together the blocks that are not written whole. The cache has all that the plans need.</summary>
    public void Assemble()
    {
        for (int block = _edits.First; block < _edits.End; block++)
        {
            if (_edits.FateOf(block) is (BlockFate.Assembled or BlockFate.Patched) and var fate)
            {
                bool isPatched = fate == BlockFate.Patched;
                _edits.Prepare(block, isPatched ? Cache!.Get(_layout.ShardOf(block), _layout.RowOf(block)) : default);
            }
        }

        _edits.Assemble();
    }

    /// <summary>Computes one row's new blocks, and gives them to the shards.</summary>
    public void Encode(int row, in RowPlan plan, ShardSteps shards)
    {
        for (uint holes = plan.Changed & ~plan.Has; holes != 0; holes &= holes - 1)
        {
            shards.Punch(BitOperations.TrailingZeroCount(holes), row);
        }

        for (uint holes = plan.Has == 0 ? Parities : 0; holes != 0; holes &= holes - 1)
        {
            shards.Punch(BitOperations.TrailingZeroCount(holes), row);
        }

        if (plan.Has != 0 && Parities != 0)
        {
            EncodeParities(row, in plan, shards);
        }

        // Only now, because these hold the inputs against their checksums.
        for (uint written = plan.Changed & plan.Has; written != 0; written &= written - 1)
        {
            int shard = BitOperations.TrailingZeroCount(written);
            ShardBlocks.Copy(_edits.DataOf(_layout.BlockAt(shard, row)), shards.Add(shard, row));
        }

        for (uint used = plan.Needs; used != 0; used &= used - 1)
        {
            ShardBlocks.Verify(Cache!.Get(BitOperations.TrailingZeroCount(used), row));
        }
    }

    // Adding and subtracting are the same in this field, so a changed shard's old and new block have one factor.
    private void EncodeParities(int row, in RowPlan plan, ShardSteps shards)
    {
        uint old = plan.IsDelta ? plan.Needs : plan.Had & ~plan.Changed,
            fresh = plan.Changed & plan.Has;
        int count = BitOperations.PopCount(old) + BitOperations.PopCount(fresh),
            parities = BitOperations.PopCount(Parities);
        Span<nint> inputs = stackalloc nint[count];
        Span<nint> outputs = stackalloc nint[parities];
        Span<byte> matrix = stackalloc byte[count * parities];
        var code = new ReedSolomon(_layout.DataShards);
        for (int input = 0; input < count; input++)
        {
            bool isOld = old != 0;
            ref uint left = ref isOld ? ref old : ref fresh;
            int shard = BitOperations.TrailingZeroCount(left);
            left &= left - 1;
            BufferSegment block = isOld ? Cache!.Get(shard, row) : _edits.DataOf(_layout.BlockAt(shard, row));
            inputs[input] = ShardBlocks.AddressOf(block);
            for ((uint rest, int at) = (Parities, input); rest != 0; rest &= rest - 1, at += count)
            {
                int parity = BitOperations.TrailingZeroCount(rest);
                matrix[at] = shard < _layout.DataShards ? code.Factor(parity, shard) : (byte)(shard == parity ? 1 : 0);
            }
        }

        for ((uint rest, int at) = (Parities, 0); rest != 0; rest &= rest - 1)
        {
            outputs[at++] = ShardBlocks.AddressOf(shards.Add(BitOperations.TrailingZeroCount(rest), row));
        }

        GaloisField.Combine(matrix, inputs, outputs, BlockBytes);
        for (uint rest = Parities; rest != 0; rest &= rest - 1)
        {
            shards.Last(BitOperations.TrailingZeroCount(rest)).ComputeChecksum();
        }
    }

    private int CostOf(uint shards, int row)
    {
        uint lacking = Lacking(shards, row);
        return (BitOperations.PopCount(lacking & AtHand) * 2)
            - (int)((lacking & AtHand) >> Own & 1)
            + (BitOperations.PopCount(lacking & ~AtHand) * 2 * _layout.DataShards);
    }
}
