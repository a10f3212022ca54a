using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Faults;

/// <summary>Damages one block beyond what the redundancy survives: in all copies, or in m + 1 shards of its
/// row.</summary>
internal static class BlockDestruction
{
    /// <summary>Destroys a block of one of an OSD's objects. Each damaged member keeps a sound block of the object, so
    /// the cluster should need no operator.</summary>
    /// <returns>False if there is no such object now.</returns>
    public static bool TryInject(SimulatedCluster cluster, OsdNode osd, int pick)
    {
        if (cluster.NewestMap is not { Level: >= FormatLevel.LostRanges } map || !cluster.IsClean())
        {
            return false;
        }

        var candidates = new List<(CollectionId Collection, ObjectId Id, long Offset, OsdNode[] Victims)>();
        foreach (PoolInfo tier in cluster.Groups.TiersIn(map))
        {
            foreach (
                (CollectionId collection, ObjectId id) in osd.ListObjects(tier.Id, id =>
                    StoredGroups.IsContent(id) && !cluster.HasDamage(id.Name, null)
                )
            )
            {
                OsdId[] acting = map.Locate(collection.Group).Acting;
                OsdNode[] victims =
                [
                    .. Enumerable
                        .Range(pick % acting.Length, tier.Layout?.ParityShards + 1 ?? acting.Length)
                        .Select(i => cluster.Osds[acting[i % acting.Length].Value]),
                ];
                long[] common =
                [
                    .. victims.Select(victim => BlocksOf(victim, collection, id)).Aggregate(Enumerable.Intersect),
                ];
                if (common.Length > 1)
                {
                    candidates.Add((collection, id, common[pick % common.Length], victims));
                }
            }
        }

        if (candidates.Count == 0)
        {
            return false;
        }

        (CollectionId where, ObjectId what, long offset, OsdNode[] holders) = candidates[pick % candidates.Count];
        return holders.All(holder =>
            holder.DamageBlock(
                where,
                what,
                offset,
                holder.Id.Value % 2 == 0 ? BlockDamage.Flipped : BlockDamage.Unreadable
            )
        );
    }

    /// <summary>The offsets of the blocks that an OSD stores of an object.</summary>
    public static IEnumerable<long> BlocksOf(OsdNode osd, CollectionId collection, ObjectId id)
    {
        var extents = new List<DataExtent>();
        osd.Store!.ListExtents(collection, id, 0, long.MaxValue, extents);
        return extents.SelectMany(extent =>
            Enumerable.Sequence(extent.Offset, extent.Offset + extent.Length - 1, StoreLimits.BlockSize)
        );
    }
}
