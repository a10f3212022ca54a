using Storage.Cluster;

namespace Storage.Simulation.Clusters;

/// <summary>The tiers and the PGs of the pool that clients work on, as each map has them. A pool without tiers is its
/// own only tier. Checkers ask between all events, so the answers are kept.</summary>
internal sealed class PoolGroups(SimulatedCluster cluster)
{
    private readonly Dictionary<Epoch, (PoolInfo[] Tiers, PgId[] Groups)> _byEpoch = [];
    private readonly Dictionary<long, StripeLayout?> _layouts = [];

    /// <summary>The tiers, fastest first; none if there is no map, or if the map lacks the pool.</summary>
    public PoolInfo[] TiersIn(ClusterMap? map) => Find(map).Tiers;

    /// <summary>The PGs of all tiers.</summary>
    public PgId[] In(ClusterMap? map) => Find(map).Groups;

    /// <summary>The PGs of any pool or tier.</summary>
    public static IEnumerable<PgId> Of(PoolInfo pool) =>
        Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed));

    /// <summary>The erasure code of a tier, even of one that was removed; null for copies.</summary>
    public StripeLayout? LayoutOf(long tier)
    {
        Find(cluster.NewestMap);
        return _layouts.GetValueOrDefault(tier);
    }

    private (PoolInfo[] Tiers, PgId[] Groups) Find(ClusterMap? map)
    {
        if (map is null || cluster.Pool == 0)
        {
            return ([], []);
        }

        if (!_byEpoch.TryGetValue(map.Epoch, out (PoolInfo[] Tiers, PgId[] Groups) found))
        {
            PoolInfo[] tiers = map.FindPool(cluster.Pool) is { } owner ? [.. map.TiersOf(owner)] : [];
            PgId[] groups = [.. tiers.SelectMany(Of)];
            _byEpoch[map.Epoch] = found = (tiers, groups);
            Array.ForEach(tiers, tier => _layouts[tier.Id] = tier.Layout);
        }

        return found;
    }
}
