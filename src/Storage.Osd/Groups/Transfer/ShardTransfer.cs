using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>The source of a shard: its rows are gathered from whoever can read them, and only the metadata comes from
/// this OSD. Two versions share a row's block if their <see cref="BlockMap"/>s have the same tags for all data that
/// it is computed from. The caller has made sure that the object's own map is not garbled.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="reader">Gathers the rows.</param>
/// <param name="id">The object.</param>
/// <param name="order">Which shard, and from whom.</param>
internal sealed class ShardTransfer(
    IGroupEnvironment host,
    GroupState state,
    ShardReader reader,
    ObjectId id,
    ShardOrder order
) : ITransferSource
{
    private const int Block = StripeLayout.BlockBytes;

    public ObjectId Object => id;

    public long Size => Rows.Bytes;

    public bool ReadsOwnDisk => false;

    private StripeLayout Layout => state.Layout!;

    private BlockMap Map => BlockMap.Of(host.Store, state.Collection, id);

    private RowRange Rows => Layout.RowsOf(order.Shard, 0, Map.Blocks);

    public void Fetch(ObjectId version, FetchWait wait) =>
        host.Store.Fetcher.FetchObject(
            state.Collection,
            version,
            0,
            version == id ? long.MaxValue : 0,
            DataUse.Read,
            wait
        );

    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes() =>
        [.. host.Store.GetAttributes(state.Collection, id).Select(ForReceiver)];

    public List<DataExtent> ListData()
    {
        var extents = new List<DataExtent>();
        Map.AddExtents(Layout, order.Shard, Rows, extents);
        return extents;
    }

    public List<DataExtent> ListShared(ObjectId other, List<DataExtent> within)
    {
        var shared = new List<DataExtent>();
        BlockMap own = Map;
        BlockMap others = BlockMap.OrNone(host.Store, state.Collection, other);
        foreach ((long offset, long length) in within)
        {
            for (long at = offset; at < offset + length; at += Block)
            {
                if (HaveSameTags(in own, in others, (int)(at / Block)))
                {
                    BlockMap.AddExtent(shared, at, Block);
                }
            }
        }

        return shared;
    }

    public TouchedRange Translate(TouchedRange written) => written.InShard(Layout, order.Shard);

    public void Read(IReadOwner owner, int index, DataExtent extent, bool isUrgent)
    {
        ContentRead read = ContentRead.For(host.Pools.Shards.Reads, owner, index);
        ShardGather gather = reader.Begin(read, id, isUrgent, order.Sources);
        read.ReadShard(reader, gather, order.Shard, extent.Offset, (int)extent.Length);
    }

    private bool HaveSameTags(in BlockMap one, in BlockMap other, int row)
    {
        (int first, int end) =
            order.Shard < Layout.DataShards ? (order.Shard, order.Shard + 1) : (0, Layout.DataShards);
        for (int shard = first; shard < end; shard++)
        {
            int block = Layout.BlockAt(shard, row);
            if (one.TagOf(block) != other.TagOf(block))
            {
                return false;
            }
        }

        return true;
    }

    private KeyValuePair<string, ReadOnlyMemory<byte>> ForReceiver(KeyValuePair<string, ReadOnlyMemory<byte>> attribute)
    {
        if (attribute.Key != BlockMap.Attribute || attribute.Value.IsEmpty)
        {
            return attribute;
        }

        byte[] map = attribute.Value.ToArray();
        map[BlockMap.ShardAt] = (byte)order.Shard;
        return new(attribute.Key, map);
    }
}
