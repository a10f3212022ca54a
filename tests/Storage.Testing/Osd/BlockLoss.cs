using Storage.Cluster;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Xunit;

namespace Storage.Tests.Kit.Osd;

/// <summary>Damages objects beyond repair, whether their pool keeps copies or shards.</summary>
internal static class BlockLoss
{
    /// <summary>Flips a bit in every copy of a block, or in its data shard and all parity of its row.</summary>
    /// <param name="name">An object of the pool <see cref="OsdCluster.Pool"/>.</param>
    /// <param name="offset">A byte of the block, which must have been written.</param>
    public static void DestroyBlock(this OsdCluster cluster, string name, int offset)
    {
        ClusterMap map = cluster.Monitor.Map;
        PgId pg = cluster.GroupOf(name);
        ObjectId id = Placement.ObjectOf(name);
        IEnumerable<MemoryObjectStore> stores = map.Locate(pg).Acting.Select(osd => cluster.Store(osd.Value));
        if (map.FindPool(pg.Pool)!.Layout is { } layout)
        {
            (int block, int within) = Math.DivRem(offset, StripeLayout.BlockBytes);
            offset = (layout.RowOf(block) * StripeLayout.BlockBytes) + within;
            stores =
                from store in stores
                let shard = BlockMap.Of(store, new(pg), id).Shard
                where shard == layout.ShardOf(block) || shard >= layout.DataShards
                select store;
        }

        Assert.All(stores, store => Assert.True(store.FlipBit(new(pg), id, offset)));
    }
}
