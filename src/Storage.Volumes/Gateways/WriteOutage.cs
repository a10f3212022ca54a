using Storage.Client;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>Tells from the map when writes wait because a PG has fewer members than <c>min_size</c>. An erasure-coded
/// PG may serve reads all the same.</summary>
public static class WriteOutage
{
    /// <summary>Whether writes to a record of volumes, such as a header, wait. Records lie in the fastest tier, unless
    /// a drain is moving them.</summary>
    public static bool Affects(IObjectClient client, long pool, string objectName) =>
        TiersWithoutWrites(client, pool, objectName)
            .Any(tier =>
                tier.Tiering is not { } tiering
                || !tiering.IsOpen(tier.Id)
                || tiering.Tiers.First(one => !one.IsDraining).Pool == tier.Id
            );

    /// <summary>As <see cref="Affects"/>, for a record that may be new, or may not have reached its tier yet.</summary>
    public static bool MayAffect(IObjectClient client, long pool, string objectName) =>
        TiersWithoutWrites(client, pool, objectName).Any();

    private static IEnumerable<PoolInfo> TiersWithoutWrites(IObjectClient client, long pool, string objectName)
    {
        uint hash = Placement.HashName(objectName);
        return client.Map is { } map && map.FindPool(pool) is { } owner
            ? map.TiersOf(owner)
                .Where(tier =>
                    map.Locate(ClusterMap.GroupOf(tier, hash)).Acting.Length is > 0 and int members
                    && members < tier.MinSize
                )
            : [];
    }
}
