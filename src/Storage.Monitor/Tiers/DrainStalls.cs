using Storage.Cluster;
using Storage.Coding;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Tiers;

/// <summary>Says what keeps a tier that drains from getting empty, other than a lack of room, and what to do about
/// it.</summary>
internal static class DrainStalls
{
    /// <summary>What a PG's primary says of an object that the present drain cannot move; the default if there is
    /// none.</summary>
    public static StuckObject Find(ClusterMap map, ClusterStatistics statistics, PgId group) =>
        map.FindPool(group.Pool) is { } store
        && DrainSpace.IsDraining(store)
        && statistics.SweepOf(map, group) is { } sweep
        && sweep.Began >= store.Tiering!.Changed
            ? sweep.Stuck
            : default;

    /// <summary>One line for each obstacle.</summary>
    /// <param name="map">The map.</param>
    /// <param name="statistics">What OSDs reported.</param>
    /// <param name="store">A tier that drains.</param>
    /// <param name="lacksRoom">Another check says that already, so refusals are left out.</param>
    public static IEnumerable<string> Describe(
        ClusterMap map,
        ClusterStatistics statistics,
        PoolInfo store,
        bool lacksRoom
    )
    {
        string owner = map.OwnerOf(store).Name;
        string drain = $"pool '{owner}' {TierTexts.DescribeDrain(map, store)}";
        foreach (string flag in FlagNames.Of(map.Flags & PoolTiering.StoppingFlags))
        {
            yield return $"{drain}, but a flag stops all moves: run 'storage osd unset {flag}'";
        }

        for (uint seed = 0; seed < (uint)store.PgCount; seed++)
        {
            var group = new PgId(store.Id, seed);
            (DrainObstacle obstacle, string? name) = Find(map, statistics, group);
            if (obstacle != DrainObstacle.None && !(obstacle == DrainObstacle.Refused && lacksRoom))
            {
                string shown = string.Concat(name!.Take(ObjectId.LongestName).Select(c => char.IsControl(c) ? '?' : c));
                yield return $"{drain}, but object '{shown}' of pg {group} {Explain(obstacle, owner, group)}";
            }
        }
    }

    // Tenants choose the names of objects, so no command that an operator would paste has one.
    private static string Explain(DrainObstacle obstacle, string pool, PgId group) =>
        obstacle switch
        {
            DrainObstacle.Unfinished => "takes too long to move: bring all pgs of the pool back to active+clean, or "
                + "write less to the object for some minutes",
            DrainObstacle.Refused => "is taken by no other tier: bring their OSDs back that are down, or add OSDs to "
                + "them",
            DrainObstacle.TooLarge => $"is larger than the {Amount.Bytes(StripeLayout.LargestObjectBytes)} that an "
                + $"erasure code takes: save it with 'storage object get NAME FILE --pool {pool}', and remove it with "
                + $"'storage object rm NAME --pool {pool}'",
            DrainObstacle.WrongHash =>
                "is stored under a hash that is not that of its name: remove it with the program " + "that wrote it",
            DrainObstacle.Disputed => "exists in two tiers since an object was given up as lost: run 'storage pg "
                + $"mark-unfound-lost {group} delete --yes-i-really-mean-it' to drop the copies that clients do not "
                + "find",
            _ => $"cannot be copied: run 'storage pg repair {group}', and remove the object's snapshots if it once was "
                + "too large for an erasure code",
        };
}
