using Storage.Cluster;

namespace Storage.Services;

/// <summary>An identity that could do less after a change of the map, whether the change is one of the identity or one
/// of a pool to which its capabilities refer.</summary>
/// <param name="Identity">Its name.</param>
/// <param name="What">What it loses, as the end of a sentence.</param>
/// <param name="Pools">The pools in which its open volumes would be hit.</param>
internal sealed record LostRights(string Identity, string What, PoolInfo[] Pools)
{
    /// <summary>Compares two maps. Pools that the change removes do not count.</summary>
    public static IEnumerable<LostRights> Between(ClusterMap before, ClusterMap after)
    {
        foreach (Entity old in before.Security.Entities.Values)
        {
            Entity? next = after.Security.Entities.GetValueOrDefault(old.Name);
            if (next is null || old.Keys.Except(next.Keys).Any())
            {
                string what = next is null
                    ? "would be cut off"
                    : "would be cut off wherever it still has its older key";
                yield return new LostRights(old.Name, what, [.. before.VisiblePools.Where(old.Rights.Reaches)]);
                continue;
            }

            PoolInfo[] pools =
            [
                .. before.VisiblePools.Where(pool =>
                    after.FindPool(pool.Id) is { } changed
                    && old.Rights.NamespacesIn(pool)
                        .Append<string?>(null)
                        .Any(inside =>
                            (old.Rights.OnVolumes(pool, inside) & ~next.Rights.OnVolumes(changed, inside)) != 0
                        )
                ),
            ];
            if (pools.Length > 0)
            {
                string names = string.Join(", ", pools.Select(pool => pool.Name));
                yield return new LostRights(old.Name, $"would lose rights in pool {names}", pools);
            }
            else if ((old.Rights.Cluster & ~next.Rights.Cluster) != 0)
            {
                yield return new LostRights(old.Name, "would lose rights to the cluster", []);
            }
        }
    }
}
