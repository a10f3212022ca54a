using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Finishes a gather for which too many shards are damaged somewhere: each half of its rows is gathered by
/// itself, down to single rows. So data is lost only where more than m shards are damaged in the same row.</summary>
internal sealed class HalvedGather : IGatherOwner
{
    private readonly ShardReader _reader;
    private readonly ShardGather _whole;
    private readonly RowRange[] _lacking = new RowRange[StripeLayout.MostShards];
    private readonly int _halfRows;
    private RowRange _left;

    public HalvedGather(ShardReader reader, ShardGather whole)
    {
        (_reader, _whole) = (reader, whole);
        for (int shard = 0; shard < whole.Layout.Shards; shard++)
        {
            if (whole.Lacks(shard))
            {
                _lacking[shard] = whole.Wanted[shard];
                _left = _left.Hull(_lacking[shard]);
                whole.Rows[shard] = ShardBlocks.Rent(_lacking[shard].Bytes);
            }
        }

        Invariant.Holds(!_left.IsEmpty, "a gather is halved that lacks nothing");
        _halfRows = (_left.Count + 1) / 2;
    }

    public void GatherNext()
    {
        RowRange half = _left with { End = Math.Min(_left.End, _left.First + _halfRows) };
        _left = _left with { First = half.End };
        ShardGather part = _reader.Rent();
        part.BeginLike(_whole, this);
        for (int shard = 0; shard < _whole.Layout.Shards; shard++)
        {
            part.Wanted[shard] = _lacking[shard].Overlap(half);
        }

        _reader.Start(part);
    }

    public void OnGathered(ShardGather gather, ReadStatus status)
    {
        Invariant.Holds(gather.Version == _whole.Version, "rows of two versions are put together");
        for (int shard = 0; shard < _whole.Layout.Shards && status == ReadStatus.Ok; shard++)
        {
            if (gather.Wanted[shard] is { IsEmpty: false } rows)
            {
                ShardBlocks.Copy(gather.Rows[shard], ShardBlocks.Slice(_whole.Rows[shard], _lacking[shard], rows));
            }
        }

        if (status == ReadStatus.Ok && !_left.IsEmpty)
        {
            GatherNext();
        }
        else
        {
            _reader.Finish(_whole, status);
        }
    }
}
