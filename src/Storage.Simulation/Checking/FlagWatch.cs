using Storage.Cluster;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>What an operator's flags forbid does not begin: neither on an OSD that has the flag in its map, nor from
/// one map to the next.</summary>
internal sealed class FlagWatch(SimulatedCluster cluster)
{
    private readonly Dictionary<
        (OsdId Osd, PgId Group),
        (int Life, Epoch Map, Epoch Interval, Beginnings Begun)
    > _known = [];

    /// <summary>Looks at all PGs that are under a flag.</summary>
    /// <exception cref="SimulationFailedException">One has begun what it must not.</exception>
    public void Check()
    {
        foreach (OsdNode osd in cluster.Osds)
        {
            if (osd.Map is not { OperatorFlags: not ClusterFlags.None } map)
            {
                continue;
            }

            foreach (PgId id in cluster.Groups.In(map))
            {
                if (osd.FindGroup(id) is not { IsActive: true } group)
                {
                    _known.Remove((osd.Id, id));
                    continue;
                }

                Beginnings now = group.Begun;
                if (
                    _known.TryGetValue((osd.Id, id), out var known)
                    && (known.Life, known.Map, known.Interval) == (osd.Starts, map.Epoch, group.Interval)
                    && Forbidden(map.Flags, known.Begun, now) is { } what
                )
                {
                    throw new SimulationFailedException(
                        $"pg {id} on {osd.Name} has begun {what}, and its map {map.Epoch} says {map.Flags}"
                    );
                }

                _known[(osd.Id, id)] = (osd.Starts, map.Epoch, group.Interval, now);
            }
        }
    }

    private static string? Forbidden(ClusterFlags flags, Beginnings before, Beginnings now) =>
        (flags & ClusterFlags.NoRecover) != 0 && now.Recoveries > before.Recoveries ? "to recover an object"
        : (flags & ClusterFlags.NoBackfill) != 0 && now.Backfills > before.Backfills ? "to copy an object for backfill"
        : (flags & ClusterFlags.Pause) != 0 && now.ClientWrites > before.ClientWrites ? "a client's write"
        : (flags & ClusterFlags.NoScrub) != 0 && now.Scrubs > before.Scrubs ? "a scrub"
        : (flags & ClusterFlags.NoDeepScrub) != 0 && now.DeepScrubs > before.DeepScrubs ? "a deep scrub"
        : null;

    /// <summary>Looks at what changed from one map to the next.</summary>
    /// <exception cref="SimulationFailedException">A flag in both forbids it.</exception>
    public static void Check(ClusterMap before, ClusterMap after)
    {
        ClusterFlags flags = before.Flags & after.Flags;
        if (flags == 0)
        {
            return;
        }

        foreach (OsdInfo osd in after.Osds)
        {
            if (before.FindOsd(osd.Id) is not { } known)
            {
                continue;
            }

            string? what =
                (flags & ClusterFlags.NoUp) != 0 && osd.IsUp && !known.IsUp ? "comes up"
                : (flags & ClusterFlags.NoOut) != 0 && osd.AutoOut && known.IsIn ? "is marked out for being down"
                : (flags & ClusterFlags.NoIn) != 0 && osd.IsIn && known.AutoOut && osd.IsUp && !known.IsUp
                    ? "is taken in because it boots"
                : null;
            if (what is not null)
            {
                throw new SimulationFailedException($"{osd.Id} {what} in {after.Epoch}, whose flags are {after.Flags}");
            }
        }
    }
}
