using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Reads bytes of an erasure-coded object, or of one of its shards, by a gather or from this disk alone.
/// Pooled by the OSD.</summary>
internal sealed class ContentRead : IGatherOwner, IReadOwner
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    private Spares<ContentRead> _spares = null!;
    private IReadOwner _owner = null!;
    private int _index;
    private int _length;

    // Of the object where several shards have the bytes; else of the one shard.
    private long _offset;
    private int _shard;

    public bool LeavesHeat => _owner.LeavesHeat;

    /// <summary>The read ends with <see cref="IReadOwner.OnRead"/>, perhaps within the call that starts it.</summary>
    public static ContentRead For(Spares<ContentRead> spares, IReadOwner owner, int index)
    {
        ContentRead read = spares.Take() ?? new ContentRead();
        (read._spares, read._owner, read._index) = (spares, owner, index);
        return read;
    }

    /// <summary>Reads for a client, as the primary: at least one byte, and none behind the object's end.</summary>
    public void ReadContent(ShardReader reader, ObjectId id, long offset, int length)
    {
        ShardGather gather = reader.Begin(this, id, isUrgent: true);
        gather.LeavesHeat = LeavesHeat;
        StripeLayout layout = gather.Layout;
        (int first, int end) = ((int)(offset / BlockBytes), StripeLayout.BlocksOf(offset + length));
        if (first / layout.UnitBlocks == (end - 1) / layout.UnitBlocks)
        {
            ReadShard(reader, gather, layout.ShardOf(first), OffsetInShard(layout, offset), length);
            return;
        }

        (_shard, _offset, _length) = (PgInfo.NoShard, offset, length);
        for (int shard = 0; shard < layout.DataShards; shard++)
        {
            gather.Wanted[shard] = layout.RowsOf(shard, first, end);
        }

        reader.Start(gather);
    }

    /// <summary>Reads for a client, as a member: bytes of the object within one unit of this copy's shard. Damage ends
    /// the read; the primary meets the same damage when the client asks it.</summary>
    public void ReadOwnUnit(StoreReads reads, StripeLayout layout, ObjectId id, long offset, int length)
    {
        _length = length;
        reads.Start(this, 0, id, OffsetInShard(layout, offset), length);
    }

    /// <summary>Reads at least one byte of a shard, with a gather that was begun for this read.</summary>
    public void ReadShard(ShardReader reader, ShardGather gather, int shard, long offset, int length)
    {
        (_shard, _offset, _length) = (shard, offset, length);
        gather.Wanted[shard] = new RowRange((int)(offset / BlockBytes), StripeLayout.BlocksOf(offset + length));
        reader.Start(gather);
    }

    public void OnGathered(ShardGather gather, ReadStatus status)
    {
        BufferSegment data = default;
        if (status == ReadStatus.Ok && _shard == PgInfo.NoShard)
        {
            data = Interleave(gather);
        }
        else if (status == ReadStatus.Ok)
        {
            data = gather.Rows[_shard].Slice((int)(_offset % BlockBytes), _length);
            data.Buffer!.Retain();
        }

        End(status, data);
    }

    void IReadOwner.OnRead(int index, ReadStatus status, BufferSegment data)
    {
        // A shard ends with its last block of data, and the object may go on with a hole.
        BufferSegment whole = status == ReadStatus.Ok ? ShardBlocks.Pad(data, _length) : default;
        data.Buffer?.Release();
        End(status, whole);
    }

    private static long OffsetInShard(StripeLayout layout, long offset) =>
        ((long)layout.RowOf((int)(offset / BlockBytes)) * BlockBytes) + (offset % BlockBytes);

    private void End(ReadStatus status, BufferSegment data)
    {
        (IReadOwner owner, int index) = (_owner, _index);
        _owner = null!;
        _spares.Return(this);
        owner.OnRead(index, status, data);
    }

    private BufferSegment Interleave(ShardGather gather)
    {
        StripeLayout layout = gather.Layout;
        (int first, int end) = ((int)(_offset / BlockBytes), StripeLayout.BlocksOf(_offset + _length));
        BufferSegment blocks = ShardBlocks.Rent((end - first) * BlockBytes);
        for (int block = first, count; block < end; block += count)
        {
            count = Math.Min(end - block, layout.UnitBlocks - (block % layout.UnitBlocks));
            (int shard, int row) = (layout.ShardOf(block), layout.RowOf(block));
            ShardBlocks.Copy(
                ShardBlocks.Slice(gather.Rows[shard], gather.Wanted[shard], new RowRange(row, row + count)),
                blocks.Slice((block - first) * BlockBytes, count * BlockBytes)
            );
        }

        return blocks.Slice((int)(_offset % BlockBytes), _length);
    }
}
