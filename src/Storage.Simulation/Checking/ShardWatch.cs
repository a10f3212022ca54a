using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>Looks at the PGs of an erasure-coded pool between events: members are different shards, each object on a
/// member is that member's shard, and the shards of one version satisfy the parity equations.</summary>
internal sealed class ShardWatch(SimulatedCluster cluster, StripeLayout layout)
{
    private readonly Dictionary<ObjectId, ulong> _checked = [];
    private readonly List<ObjectId> _objects = [];

    /// <summary>Checks the members of an active primary that has no write under way.</summary>
    /// <exception cref="SimulationFailedException">Something is as it must never be.</exception>
    public void Check(GroupView primary)
    {
        var members = new OsdNode?[layout.Shards];
        foreach (OsdId member in primary.Acting)
        {
            OsdNode osd = cluster.Osds[member.Value];
            if (
                osd.FindGroup(primary.Id) is { } group
                && group.Interval == primary.Interval
                && !osd.HasGoneBackIn(primary.Interval)
            )
            {
                if (group.Info.Shard is not { } shard || members[shard] is not null)
                {
                    throw new SimulationFailedException(
                        $"pg {primary.Id}: {osd.Name} serves interval {primary.Interval} without a shard of its own"
                    );
                }

                members[shard] = osd;
            }
        }

        var collection = new CollectionId(primary.Id);
        _objects.Clear();
        OsdNode first = cluster.Osds[primary.Primary.Value];
        first.Store!.ListObjects(collection, null, int.MaxValue, _objects);
        foreach (ObjectId id in _objects)
        {
            // After a split the collection still holds objects of the PG's children for a while.
            bool isOwn = ClusterMap.GroupOf(first.Map!.FindPool(primary.Id.Pool)!, id.Hash) == primary.Id;
            if (isOwn && StoredGroups.IsContent(id) && !primary.Missing.ContainsKey(id))
            {
                CheckObject(collection, id, primary.VersionOf(id), members);
            }
        }
    }

    private void CheckObject(CollectionId collection, ObjectId id, PgVersion version, OsdNode?[] members)
    {
        var holders = new OsdNode?[members.Length];
        ulong state = 0;
        for (int shard = 0; shard < members.Length; shard++)
        {
            if (
                members[shard] is { } osd
                && osd.VersionOf(collection, id) == version
                && !osd.FindGroup(collection.Group)!.Missing.ContainsKey(id)
            )
            {
                holders[shard] = osd;
                osd.Store!.Inner.TryHash(osd.Locate(collection, id), id, out ulong hash);
                state = (state * 31) + hash + (ulong)shard;
            }
        }

        if (_checked.GetValueOrDefault(id) != state)
        {
            _checked[id] = state;
            if (FindFault(collection, id, holders) is { } fault)
            {
                throw new SimulationFailedException($"pg {collection}, {id} at {version}: {fault}");
            }
        }
    }

    private string? FindFault(CollectionId collection, ObjectId id, OsdNode?[] holders)
    {
        long? size = null;
        for (int shard = 0; shard < holders.Length; shard++)
        {
            if (holders[shard] is not { } osd)
            {
                continue;
            }

            StoredShard stored = osd.ShardOf(collection, id) ?? new StoredShard(shard, 0);
            if (stored != new StoredShard(shard, size ??= stored.ObjectSize))
            {
                return $"{osd.Name} has {stored}, and should have shard {shard} of {size} bytes";
            }
        }

        string? fault = new ShardRows(layout, collection, id, holders).FindFault(size ?? 0, out int rows);
        cluster.Coverage.Count("check.rows", rows);
        return fault;
    }
}
