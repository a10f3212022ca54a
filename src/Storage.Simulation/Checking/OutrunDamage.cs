using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Checking;

/// <summary>
/// A bad block on one disk, and then a write to that object that reached all others and was never committed, because
/// only the disk with the bad block took part in the next interval: what the log goes back to is whole nowhere. That
/// block has to be given up. With an erasure code it is a row that had damaged shards when a write went to fewer
/// members than all: fewer than k of those that have the write can read the row.
/// </summary>
internal static class OutrunDamage
{
    /// <summary>Whether there is an object that nobody finds for this reason, and for no other.</summary>
    public static bool Exists(SimulatedCluster cluster) => Any(cluster, static (_, _, _) => true);

    /// <summary>Whether there is such an object that the cluster may not salvage by itself.</summary>
    public static bool NeedsOperator(SimulatedCluster cluster) =>
        Any(cluster, (collection, id, version) => !MustBeSalvaged(cluster, collection, id, version));

    // Enough OSDs have the version, each of them can read some of it, and it is no copy that a mover is writing.
    private static bool MustBeSalvaged(
        SimulatedCluster cluster,
        CollectionId collection,
        ObjectId id,
        PgVersion version
    )
    {
        OsdNode[] holders = [.. cluster.Osds.Where(osd => osd.VersionOf(collection, id) == version)];
        return cluster.NewestMap!.Level >= FormatLevel.LostRanges
            && holders.DistinctBy(osd => osd.ShardOf(collection, id)?.Shard).Count()
                >= (cluster.Groups.LayoutOf(collection.Group.Pool)?.DataShards ?? 1)
            && holders.All(osd => CanReadSome(osd, osd.Locate(collection, id)));

        bool CanReadSome(OsdNode osd, CollectionId where) =>
            Osd.StoredGroups.StayOf(osd.Store!, where, id.WithSnapshot(ObjectId.NoSnapshot))?.Record.IsArriving != true
            && Faults
                .BlockDestruction.BlocksOf(osd, where, id)
                .Select(offset => !osd.Store!.Inner.IsDamaged(where, id, offset))
                .DefaultIfEmpty(true)
                .Contains(true);
    }

    private static bool Any(SimulatedCluster cluster, Func<CollectionId, ObjectId, PgVersion, bool> counts)
    {
        if (cluster.Damaged.Count == 0 || cluster.NewestMap is not { } map)
        {
            return false;
        }

        foreach (PgId id in cluster.Groups.In(map))
        {
            if (
                map.Locate(id).Primary is { IsSome: true } primary
                && cluster.Osds[primary.Value].FindGroup(id) is { IsPrimary: true, Unfound.Count: > 0 } group
                && group.Unfound.Any(unfound =>
                    IsDamagedEverywhere(cluster, new CollectionId(id), unfound, group.Missing[unfound])
                    && counts(new CollectionId(id), unfound, group.Missing[unfound])
                )
            )
            {
                return true;
            }
        }

        return false;
    }

    private static bool IsDamagedEverywhere(
        SimulatedCluster cluster,
        CollectionId collection,
        ObjectId id,
        PgVersion version
    )
    {
        OsdNode[] holders = [.. cluster.Osds.Where(osd => osd.VersionOf(collection, id) == version)];
        if (cluster.Groups.LayoutOf(collection.Group.Pool) is { } layout)
        {
            return holders.Any(osd => cluster.Damaged.Contains((osd.Id, id.Name)) && osd.Disk.HasDamage(id.Name))
                && !new ShardRows(layout, collection, id, ByShard(layout, collection, id, holders)).CanDecode();
        }

        return holders.Length > 0
            && Array.TrueForAll(holders, osd =>
                cluster.Damaged.Contains((osd.Id, id.Name)) && osd.Disk.HasDamage(id.Name)
            );
    }

    private static OsdNode?[] ByShard(StripeLayout layout, CollectionId collection, ObjectId id, OsdNode[] holders) =>
        [
            .. Enumerable
                .Range(0, layout.Shards)
                .Select(shard =>
                    holders
                        .Where(osd => osd.ShardOf(collection, id)?.Shard == shard)
                        .MinBy(osd => osd.Disk.HasDamage(id.Name))
                ),
        ];
}
