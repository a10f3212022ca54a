using Storage.Cluster;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>The repairs that an operator asks for once the faults are over.</summary>
internal sealed class FinalScrub(SimulatedCluster cluster)
{
    /// <summary>Repairs where a scrub found no copy of an object whole, and left it to the operator.</summary>
    public void RepairUncertain()
    {
        foreach (PgId group in cluster.Groups.In(cluster.NewestMap))
        {
            if (
                cluster.NewestMap!.Locate(group).Primary is { IsSome: true } primary
                && cluster.Osds[primary.Value] is { IsRunning: true } osd
                && osd.ScrubStatusOf(group) is { IsPending: false, Errors: > 0 }
                && osd.ListInconsistent(group)!.Contains("\"certain\": false", StringComparison.Ordinal)
            )
            {
                osd.Repair(group);
            }
        }
    }

    /// <summary>A deep scrub has to find and repair what bit flips are left; nothing else may be wrong.</summary>
    public void ScrubAll(LostData lost)
    {
        bool flipped = cluster.Damaged.Count > 0;
        var groups = new List<(PgId Group, long Before)>();
        foreach (PgId group in cluster.Groups.In(cluster.NewestMap))
        {
            OsdNode primary = PrimaryOf(group);
            groups.Add((group, primary.ScrubStatusOf(group)!.Value.LastDeepScrub));
            primary.Repair(group);
        }

        lost.Await(
            () => groups.TrueForAll(IsScrubbed),
            TimeSpan.FromSeconds(120),
            "not every PG was deep-scrubbed",
            NotScrubbed
        );
        lost.Await(cluster.IsClean, TimeSpan.FromSeconds(60), "not clean after the last scrub");
        foreach ((PgId group, _) in groups)
        {
            if (PrimaryOf(group).ScrubStatusOf(group)!.Value.Errors > 0)
            {
                throw new SimulationFailedException(
                    $"pg {group} is not right after repair: {PrimaryOf(group).ListInconsistent(group)}"
                );
            }
        }

        cluster.Coverage.Count(flipped ? "check.scrubbed_after_flips" : "check.scrubbed");

        OsdNode PrimaryOf(PgId group) => cluster.Osds[cluster.NewestMap!.Locate(group).Primary.Value];

        bool IsScrubbed((PgId Group, long Before) entry) =>
            PrimaryOf(entry.Group).ScrubStatusOf(entry.Group) is { IsPending: false } status
            && status.LastDeepScrub != entry.Before;

        string NotScrubbed() =>
            string.Join(
                "; ",
                groups
                    .Where(entry => !IsScrubbed(entry))
                    .Select(entry =>
                        $"pg {entry.Group} of {PrimaryOf(entry.Group).Name}, {entry.Before} before, now "
                        + $"{PrimaryOf(entry.Group).ScrubStatusOf(entry.Group)}"
                    )
            );
    }
}
