using Storage.Cluster;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Checking;

/// <summary>Whether a PG that its primary calls clean is.</summary>
internal static class CleanCheck
{
    /// <summary>Looks at the members' copies themselves.</summary>
    /// <returns>What is wrong, or null.</returns>
    public static string? WhyNotClean(SimulatedCluster cluster, OsdNode first, PgId id)
    {
        if (first.FindGroup(id) is not { } primary)
        {
            return null;
        }

        return primary.IsKnownClean ? WhyNotComplete(cluster, primary) : "the PG is not clean";
    }

    /// <summary>Why a stray's copy has to stay. A PG whose backfill waits for room need not be clean to do without
    /// it, but must have all of its copies.</summary>
    /// <returns>Null if the copy may go.</returns>
    public static string? WhyStrayIsNeeded(SimulatedCluster cluster, OsdNode first, PgId id) =>
        first.FindGroup(id) is { } primary
        && cluster.Coverage.Exempts(
            Exemption.StrayOfFullGroup,
            primary.StateWords.Contains("backfill_toofull", StringComparison.Ordinal)
        )
            ? WhyNotComplete(cluster, primary)
            : WhyNotClean(cluster, first, id);

    /// <summary>Looks at the members' copies themselves, whatever their primary says.</summary>
    /// <returns>What is wrong, or null.</returns>
    public static string? WhyNotComplete(SimulatedCluster cluster, GroupView primary)
    {
        // A pool's size begins a new interval, so that the newest map of the primary has the one that counts.
        if (
            cluster.Osds[primary.Primary.Value].Map?.FindPool(primary.Id.Pool) is { } pool
            && primary.Acting.Length < pool.Size
        )
        {
            return $"it has {primary.Acting.Length} copies of {pool.Size}";
        }

        foreach (OsdId member in primary.Acting)
        {
            OsdNode osd = cluster.Osds[member.Value];
            if (
                osd.FindGroup(primary.Id) is not { } group
                || group.Interval != primary.Interval
                || osd.HasGoneBackIn(primary.Interval)
            )
            {
                continue; // gone since
            }

            if (!group.Info.IsComplete)
            {
                return $"{osd.Name} is being filled";
            }

            foreach (ObjectId missing in group.Missing.Keys)
            {
                if (!group.IsDamaged(missing))
                {
                    return $"{osd.Name} misses {missing}";
                }
            }
        }

        return null;
    }
}
