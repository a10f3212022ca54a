using System.Numerics;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>What each shard does to its data for one write. Rows come in ascending order, and neighbours become one
/// step. It belongs to an <see cref="InFlightWrite"/>, and is used again with it.</summary>
internal sealed class ShardSteps
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    private readonly Shard[] _shards = new Shard[StripeLayout.MostShards];
    private CollectionId _collection;
    private ObjectId _id = null!;
    private int _count;

    /// <summary>The write has changed the object's <see cref="BlockMap"/>.</summary>
    public bool ChangesMap { get; private set; }

    private struct Shard
    {
        public Transaction? Steps;

        // Room for all of its new blocks, and how much of that is handed out.
        public BufferSegment Room;
        public int Used;

        // The rows that are not a step yet.
        public RowRange Run;
        public bool IsHole;
    }

    /// <summary>Adds what a member does for a write to a transaction.</summary>
    /// <param name="write">As the client means it; its steps on data are left out.</param>
    /// <param name="shard">The member's.</param>
    /// <param name="to">The member's transaction.</param>
    public static void Compose(InFlightWrite write, int shard, Transaction to)
    {
        foreach (ref readonly TransactionStep step in write.Transaction.Steps)
        {
            if (!BlockEdits.ChangesData(in step))
            {
                to.Append(in step, default);
            }
        }

        if (write.Shards is { _count: > 0 } shards)
        {
            to.Append(shards._shards[shard].Steps!);
        }
    }

    public ReadOnlySpan<TransactionStep> StepsOf(int shard) => shard < _count ? _shards[shard].Steps!.Steps : default;

    /// <summary>The bytes of a shard's new blocks.</summary>
    public int BytesOf(int shard) => shard < _count ? _shards[shard].Steps!.DataLength : 0;

    /// <param name="collection">The PG's.</param>
    /// <param name="id">The object.</param>
    /// <param name="blocks">For each shard, how many blocks it gets.</param>
    public void Begin(CollectionId collection, ObjectId id, ReadOnlySpan<int> blocks)
    {
        (_collection, _id, _count) = (collection, id, blocks.Length);
        for (int shard = 0; shard < _count; shard++)
        {
            _shards[shard].Steps ??= new Transaction();
            _shards[shard].Room = blocks[shard] == 0 ? default : ShardBlocks.Rent(blocks[shard] * BlockBytes);
        }
    }

    /// <summary>Gives the memory for a shard's new block, which the caller fills.</summary>
    public BufferSegment Add(int shard, int row)
    {
        Extend(ref _shards[shard], row, isHole: false);
        _shards[shard].Used += BlockBytes;
        return Last(shard);
    }

    /// <summary>What <see cref="Add"/> gave last for a shard.</summary>
    public BufferSegment Last(int shard) => _shards[shard].Room.Slice(_shards[shard].Used - BlockBytes, BlockBytes);

    /// <summary>Frees a shard's block. That is one step with the block freed before it, unless <see cref="EndHoles"/>
    /// came between them: so an object of scattered blocks is emptied in few steps.</summary>
    public void Punch(int shard, int row) => Extend(ref _shards[shard], row, isHole: true);

    /// <summary>Some shards, a bit for each, have a block in the row that comes next.</summary>
    public void EndHoles(uint shards)
    {
        for (; shards != 0; shards &= shards - 1)
        {
            ref Shard shard = ref _shards[BitOperations.TrailingZeroCount(shards)];
            if (shard.IsHole)
            {
                Flush(ref shard);
            }
        }
    }

    /// <summary>All rows have come.</summary>
    public void EndRows()
    {
        foreach (ref Shard shard in _shards.AsSpan(0, _count))
        {
            Flush(ref shard);
            shard.Room.Buffer?.Release();
            (shard.Room, shard.Used) = (default, 0);
        }
    }

    /// <summary>The object has become shorter.</summary>
    public void Cut(StripeLayout layout, long size)
    {
        for (int shard = 0; shard < _count; shard++)
        {
            _shards[shard]
                .Steps!.Truncate(_collection, _id, layout.RowsOf(shard, 0, StripeLayout.BlocksOf(size)).Bytes);
        }
    }

    /// <summary>Gives each shard the new map with its own number.</summary>
    /// <param name="packed">Empty for an object without bytes.</param>
    public void SetMap(Span<byte> packed)
    {
        ChangesMap = true;
        for (int shard = 0; shard < _count; shard++)
        {
            if (packed.IsEmpty)
            {
                _shards[shard].Steps!.RemoveAttribute(_collection, _id, BlockMap.Attribute);
                continue;
            }

            packed[BlockMap.ShardAt] = (byte)shard;
            _shards[shard].Steps!.SetAttribute(_collection, _id, BlockMap.Attribute, packed);
        }
    }

    /// <inheritdoc cref="Transaction.PlaceWritesAtOnce"/>
    public void PlaceWritesAtOnce()
    {
        for (int shard = 0; shard < _count; shard++)
        {
            _shards[shard].Steps!.PlaceWritesAtOnce();
        }
    }

    public void Clear()
    {
        for (int shard = 0; shard < _count; shard++)
        {
            _shards[shard].Steps!.Clear();
        }

        (_count, ChangesMap) = (0, false);
    }

    private void Extend(ref Shard shard, int row, bool isHole)
    {
        if (shard.Run.IsEmpty || (shard.Run.End != row && !isHole) || shard.IsHole != isHole)
        {
            Flush(ref shard);
            (shard.Run, shard.IsHole) = (new RowRange(row, row), isHole);
        }

        shard.Run = shard.Run with { End = row + 1 };
    }

    private void Flush(ref Shard shard)
    {
        RowRange run = shard.Run;
        shard.Run = default;
        if (!run.IsEmpty && shard.IsHole)
        {
            shard.Steps!.Zero(_collection, _id, run.Offset, run.Bytes);
        }
        else if (!run.IsEmpty)
        {
            shard.Steps!.Write(_collection, _id, run.Offset, shard.Room.Slice(shard.Used - run.Bytes, run.Bytes));
        }
    }
}
