using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Where the blocks of one version of an object lie. Whole copies count as a code with a single shard, which
/// every member holds, so that one salvage serves both kinds of pool.</summary>
internal sealed class RowGeometry
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    private readonly StripeLayout? _layout;
    private readonly System.Collections.BitArray _hasData;

    public RowGeometry(StripeLayout? layout, ObjectDescription description)
    {
        (_layout, Size) = (layout, description.Size);
        _hasData = new(StripeLayout.BlocksOf(Size));
        foreach (DataExtent extent in description.Extents)
        {
            int end = StripeLayout.BlocksOf(extent.Offset + extent.Length);
            for (int block = (int)(extent.Offset / BlockBytes); block < end; block++)
            {
                _hasData[block] = true;
            }
        }
    }

    /// <summary>The object's length as clients know it.</summary>
    public long Size { get; }

    public int DataShards => _layout?.DataShards ?? 1;

    public int Shards => _layout?.Shards ?? 1;

    /// <summary>The rows that hold some bytes of the object.</summary>
    public RowRange RowsOf(long offset, long length)
    {
        (int first, int end) = ((int)(offset / BlockBytes), StripeLayout.BlocksOf(offset + length));
        return _layout?.RowsOf(DataShards, first, end) ?? new RowRange(first, end);
    }

    public int BlockAt(int shard, int row) => _layout?.BlockAt(shard, row) ?? row;

    /// <summary>The bytes of the object that a data shard holds in a row.</summary>
    public TouchedRange BytesAt(int shard, int row) =>
        new((long)BlockAt(shard, row) * BlockBytes, Math.Min(Size, (BlockAt(shard, row) + 1L) * BlockBytes));

    /// <summary>The length of what a member stores.</summary>
    public long LengthOf(int shard) => _layout?.RowsOf(shard, 0, _hasData.Length).Bytes ?? Size;

    /// <summary>The bytes of a shard that depend on some bytes of the object.</summary>
    public TouchedRange InShard(TouchedRange bytes, int shard) =>
        _layout is null ? bytes : bytes.InShard(_layout, shard);

    /// <summary>The data shards that have a block in a row, a bit for each.</summary>
    public uint DataIn(int row)
    {
        uint shards = 0;
        for (int shard = 0; shard < DataShards; shard++)
        {
            shards |= BlockAt(shard, row) < _hasData.Length && _hasData[BlockAt(shard, row)] ? 1u << shard : 0;
        }

        return shards;
    }

    /// <summary>Whether a shard stores a block in a row in which these data shards do.</summary>
    public bool Stores(int shard, uint data) => shard < DataShards ? (data >> shard & 1) != 0 : data != 0;
}
