using System.Collections.Immutable;

namespace Storage.Cluster;

/// <summary>Compares two maps by what placement depends on. Most epochs change none of it: they bring a snapshot, a
/// fence or a setting.</summary>
public static class PlacementChanges
{
    /// <summary>The PGs that may be new in a map, or may lie elsewhere than in an earlier map. Places no PG.</summary>
    /// <param name="before">The earlier map, of any age; null if there is none.</param>
    /// <param name="after">The later map.</param>
    /// <returns>PGs of the later map, in order of id.</returns>
    public static IEnumerable<PgId> Between(ClusterMap? before, ClusterMap after)
    {
        bool all = before is null || !ReferenceEquals(before.Crush, after.Crush) || OsdsDiffer(before, after);
        SortedSet<PgId> exceptions = all
            ? []
            :
            [
                .. Differing(before!.PgTemp, after.PgTemp),
                .. Differing(before.UpmapItems, after.UpmapItems),
                .. Differing(before.UpmapPrimaries, after.UpmapPrimaries),
            ];
        foreach (PoolInfo pool in after.Pools)
        {
            IEnumerable<PgId> groups =
                all || before!.FindPool(pool.Id) is not { } old || PoolsDiffer(old, pool)
                    ? Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed))
                    : exceptions.Where(group => group.Pool == pool.Id && after.Contains(group));
            foreach (PgId group in groups)
            {
                yield return group;
            }
        }
    }

    private static bool PoolsDiffer(PoolInfo old, PoolInfo now) =>
        old.Size != now.Size
        || old.PgCount != now.PgCount
        || old.EffectivePlacedPgCount != now.EffectivePlacedPgCount
        || old.RuleId != now.RuleId;

    private static bool OsdsDiffer(ClusterMap before, ClusterMap after)
    {
        for (int i = 0; i < Math.Max(before.MaxOsd, after.MaxOsd); i++)
        {
            OsdInfo? old = before.FindOsd(new OsdId(i)),
                now = after.FindOsd(new OsdId(i));
            if (
                old?.IsUp != now?.IsUp
                || old?.Weight != now?.Weight
                || !before.PoolsWithout(new OsdId(i)).SequenceEqual(after.PoolsWithout(new OsdId(i)))
            )
            {
                return true;
            }
        }

        return false;
    }

    // A map that follows another one shares the entries that it does not change, so arrays compare by reference.
    private static IEnumerable<PgId> Differing<T>(ImmutableDictionary<PgId, T> old, ImmutableDictionary<PgId, T> now) =>
        ReferenceEquals(old, now)
            ? []
            : old.Where(entry => !now.Contains(entry))
                .Concat(now.Where(entry => !old.Contains(entry)))
                .Select(entry => entry.Key);
}
