using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Tiers;

/// <summary>Reads what the tiers have of each object from the disks of their primaries.</summary>
internal static class StoredStays
{
    /// <summary>The stays of each object by the tier's pool. PGs that do not serve are left out, and so are objects
    /// that a primary misses.</summary>
    public static SortedDictionary<ObjectId, SortedDictionary<long, StoredStay>> Read(SimulatedCluster cluster) =>
        Read(cluster, needsLease: true);

    /// <summary>The same once the cluster has healed. No primary is outdated then, so a PG also counts in the moment
    /// between the end of a short lease and its renewal.</summary>
    public static SortedDictionary<ObjectId, SortedDictionary<long, StoredStay>> ReadHealed(SimulatedCluster cluster) =>
        Read(cluster, needsLease: false);

    /// <summary>The stays of one object in a line.</summary>
    public static string Describe(SortedDictionary<long, StoredStay> stays) =>
        string.Join("; ", stays.Select(stay => $"pool {stay.Key}:{Describe(stay.Value)}"));

    private static SortedDictionary<ObjectId, SortedDictionary<long, StoredStay>> Read(
        SimulatedCluster cluster,
        bool needsLease
    )
    {
        var objects = new SortedDictionary<ObjectId, SortedDictionary<long, StoredStay>>();
        var heads = new List<ObjectId>();
        ClusterMap? map = cluster.NewestMap;
        foreach (PgId id in cluster.Groups.In(map))
        {
            if (
                map!.Locate(id).Primary is not { IsSome: true } primary
                || cluster.Osds[primary.Value].FindGroup(id) is not { IsActive: true } group
                || (needsLease && !group.IsServing)
            )
            {
                continue;
            }

            OsdNode osd = cluster.Osds[primary.Value];
            group.ListHeads(heads);
            foreach (ObjectId head in heads)
            {
                if (
                    ClusterMap.GroupOf(map.FindPool(id.Pool)!, head.Hash) == id
                    && !group.Missing.ContainsKey(head)
                    && StoredGroups.StayOf(osd.Store!, osd.Locate(new CollectionId(id), head), head) is { } stay
                )
                {
                    objects.TryAdd(head, []);
                    objects[head][id.Pool] = stay;
                }
            }
        }

        return objects;
    }

    private static string Describe(StoredStay stay) =>
        (stay.IsLive ? " live" : "")
        + (stay.Snapshots.Count > 0 ? $" clones {string.Join(',', stay.Snapshots)}" : "")
        + (stay.Record.IsArriving ? " arriving" : "")
        + (stay.Record.Generation != 0 ? $" as {stay.Record.Generation:x}" : "")
        + (stay.Record.Leaving != 0 ? $" leaving as {stay.Record.Leaving:x}" : "")
        + (
            stay.Record.Forward != default
                ? $" forward to {stay.Record.Forward.Pool} as {stay.Record.Forward.Generation:x}"
                : ""
        )
        + (stay.Record.IsSettled ? " settled" : "")
        + (stay.Record.IsGone ? " gone" : "");
}
