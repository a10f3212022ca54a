using System.Numerics;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What came of the try to encode a write.</summary>
internal enum WriteEncoding
{
    Done,

    /// <summary>Old blocks are lacking. The operation lines up, and <see cref="ShardWrites.Gather"/> follows at
    /// once.</summary>
    LacksBlocks,

    /// <summary>It touches more rows than a shard takes in one transaction.</summary>
    TooLarge,
}

/// <summary>Turns a client's write into the steps of each shard, on the primary. Where that takes old blocks, they
/// are gathered first, and the operation is then judged anew from its start.</summary>
/// <param name="host">For the store and pools.</param>
/// <param name="state">The group's.</param>
/// <param name="reader">Gathers old blocks.</param>
/// <param name="cache">Keeps them.</param>
internal sealed class ShardWrites(IGroupEnvironment host, GroupState state, ShardReader reader, StripeCache cache)
{
    // A shard's blocks travel in one message, and an object's old blocks stay in memory until its writes are made.
    private const int MostRows = 3072;
    private const int MostGatheredBlocks = 8192;

    private readonly BlockEdits _edits = host.Pools.Shards.Edits;
    private readonly List<(int Row, uint Shards)> _lacking = [];
    private ObjectId? _source;

    /// <summary>The most memory that <see cref="Gather"/> takes for the last write.</summary>
    public int LackingBytes => _lacking.Count * Layout.Shards * StripeLayout.BlockBytes;

    private StripeLayout Layout => state.Layout!;

    // The shards that writes go to.
    private uint Members
    {
        get
        {
            uint shards = 1u << state.Info.Shard;
            foreach (PeerState peer in state.Peers.Values)
            {
                shards |= peer.IsActivated ? 1u << peer.Info.Shard : 0;
            }

            return shards;
        }
    }

    /// <summary>Fills <see cref="InFlightWrite.Shards"/>.</summary>
    /// <param name="id">The object, which is not being gathered.</param>
    /// <param name="write">With the client's steps alone.</param>
    /// <param name="tag">For the blocks that it writes.</param>
    public WriteEncoding Encode(ObjectId id, InFlightWrite write, ulong tag)
    {
        write.Shards ??= new ShardSteps();
        ReadOnlySpan<TransactionStep> steps = write.Transaction.Steps;
        _source = BlockEdits.BaseOf(steps, id, out int first);
        StripeEncoder encoder = Begin(id, steps[first..], out BlockMap old);
        Span<int> blocks = stackalloc int[Layout.Shards];
        WriteEncoding result = Survey(in encoder, blocks);
        if (result == WriteEncoding.LacksBlocks)
        {
            WidenIfSequential(id, in encoder, steps[first..]);
        }
        else if (result == WriteEncoding.Done)
        {
            write.Shards.Begin(state.Collection, id, blocks);
            EncodeRows(in encoder, write.Shards);
            EncodeMap(in old, tag, write.Shards);
            result = FitsJournal(write.Shards) ? result : WriteEncoding.TooLarge;
        }

        _edits.Clear();
        return result;
    }

    /// <summary>Gathers the blocks that the last write lacked; the object is released when they are here.</summary>
    public void Gather(ObjectId id)
    {
        CachedStripes stripes = cache.Find(id, _source) ?? cache.Add(id, _source!);
        stripes.Expected++;
        reader.Hold(id);
        for (int i = 0; i < _lacking.Count; )
        {
            ShardGather gather = reader.Begin(stripes, stripes.Source!, isUrgent: true);
            do
            {
                (int row, uint shards) = _lacking[i++];
                for (; shards != 0; shards &= shards - 1)
                {
                    int shard = BitOperations.TrailingZeroCount(shards);
                    gather.Wanted[shard] = gather.Wanted[shard].Hull(new RowRange(row, row + 1));
                    stripes.Expect(shard, row);
                }
            } while (i < _lacking.Count && _lacking[i].Row == _lacking[i - 1].Row + 1);

            reader.Hold(id);
            reader.Start(gather);
        }

        reader.Release(id);
    }

    /// <summary>Gathers for a write that is queued behind one whose blocks are on their way, so that all of them wait
    /// once. It only guesses at what the operation will do.</summary>
    public void ReadAhead(ClientOperation operation)
    {
        ObjectId id = _source = operation.Object;
        if (!reader.IsHeld(id) || cache.Find(id, id) is not { Count: < MostGatheredBlocks } stripes)
        {
            return;
        }

        var steps = new WireReader(operation.Steps);
        for (int i = 0; i < operation.StepCount; i++)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            if (
                step is { Code: OperationCode.Write, Offset: >= 0, Length: > 0 and <= StripeCache.LongestKeptWrite }
                && step.Length <= operation.Data.Length
                && step.Offset <= StripeLayout.LargestObjectBytes - step.Length
            )
            {
                ReadOnlySpan<TransactionStep> guess =
                [
                    new()
                    {
                        Code = TransactionCode.Write,
                        Offset = step.Offset,
                        Length = step.Length,
                        Data = operation.Data.Slice(0, (int)step.Length),
                    },
                ];
                Survey(Begin(id, guess, out _), stackalloc int[Layout.Shards]);
                _edits.Clear();
                Gather(id);
                return;
            }
        }

        stripes.Expected++;
    }

    private StripeEncoder Begin(ObjectId id, scoped ReadOnlySpan<TransactionStep> steps, out BlockMap old)
    {
        old = BlockMap.Of(host.Store, state.Collection, _source);
        _edits.Begin(in old);
        foreach (ref readonly TransactionStep step in steps)
        {
            _edits.Add(in old, in step);
        }

        return new StripeEncoder(Layout, _edits, old)
        {
            Cache = cache.Find(id, _source),
            Parities = Members >> Layout.DataShards << Layout.DataShards,
            AtHand = reader.ShardsAtHand(_source ?? id),
            Own = state.Info.Shard,
        };
    }

    // Lists the old blocks that are lacking, and counts each shard's new ones.
    private WriteEncoding Survey(in StripeEncoder encoder, scoped Span<int> blocks)
    {
        _lacking.Clear();
        (RowRange rows, int written, int needed) = (encoder.Rows, 0, 0);
        for (int row = rows.First; row < rows.End; row++)
        {
            RowPlan plan = encoder.Plan(row);
            needed += BitOperations.PopCount(plan.Needs);
            written += encoder.Written(in plan) != 0 ? 1 : 0;
            for (uint shards = encoder.Written(in plan); shards != 0; shards &= shards - 1)
            {
                blocks[BitOperations.TrailingZeroCount(shards)]++;
            }

            if (encoder.Lacking(plan.Needs, row) is not 0 and uint lacking)
            {
                _lacking.Add((row, lacking));
            }
        }

        return _edits.IsTooMuch || written > MostRows || needed > MostGatheredBlocks ? WriteEncoding.TooLarge
            : _lacking.Count > 0 ? WriteEncoding.LacksBlocks
            : WriteEncoding.Done;
    }

    // A sequential writer will need all data of the stripe that it has got into: that is read once, in place of three
    // blocks for each write.
    private void WidenIfSequential(ObjectId id, in StripeEncoder encoder, ReadOnlySpan<TransactionStep> steps)
    {
        int write = 0;
        while (write < steps.Length - 1 && steps[write].Code != TransactionCode.Write)
        {
            write++;
        }

        if (!cache.Continues(id, steps[write].Offset) || _edits.End - _edits.First >= Layout.StripeBlocks)
        {
            return;
        }

        int first = _lacking[^1].Row / Layout.UnitBlocks * Layout.UnitBlocks;
        _lacking.RemoveAll(lacking => lacking.Row >= first);
        for (int row = first; row < first + Layout.UnitBlocks; row++)
        {
            if (encoder.Lacking(encoder.Plan(row).Had, row) is not 0 and uint lacking)
            {
                _lacking.Add((row, lacking));
            }
        }
    }

    private void EncodeRows(in StripeEncoder encoder, ShardSteps shards)
    {
        encoder.Assemble();
        RowRange rows = encoder.Rows;
        for (int row = rows.First; row < rows.End; row++)
        {
            RowPlan plan = encoder.Plan(row);
            shards.EndHoles(plan.Has == 0 ? 0 : plan.Has | encoder.Parities);
            if (plan.Changed != 0)
            {
                encoder.Encode(row, in plan, shards);
                (plan.IsDelta ? ref host.Counters.DeltaRows : ref host.Counters.EncodedRows)++;
            }
        }

        shards.EndRows();
        _edits.VerifyUnaligned();
    }

    private void EncodeMap(in BlockMap old, ulong tag, ShardSteps shards)
    {
        if (_edits.Size < old.Size)
        {
            shards.Cut(Layout, _edits.Size);
        }

        bool changes = _edits.Size != old.Size;
        for (int block = _edits.First; block < _edits.End && !changes; block++)
        {
            BlockFate fate = _edits.FateOf(block);
            changes = fate == BlockFate.Hole || (fate != BlockFate.Kept && old.TagOf(block) != tag);
        }

        if (changes)
        {
            shards.SetMap(_edits.Size == 0 ? default : old.Apply(_edits, tag, host.Scratch()));
        }
    }

    private bool FitsJournal(ShardSteps shards)
    {
        for (int shard = 0; shard < Layout.Shards; shard++)
        {
            long bytes = 0,
                steps = 0;
            foreach (ref readonly TransactionStep step in shards.StepsOf(shard))
            {
                bytes += OperationLimits.JournaledBytesOf(in step);
                steps += OperationLimits.SizeOf(in step);
            }

            if (bytes > StoreLimits.LargestInlineData || steps > OperationLimits.MostShardStepBytes)
            {
                return false;
            }
        }

        return true;
    }
}
