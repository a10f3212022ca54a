using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Monitor.Status;

/// <summary>An answer to "may I?" about OSDs.</summary>
/// <param name="Safe">Yes.</param>
/// <param name="Summary">One line.</param>
/// <param name="Reasons">What speaks against it, one line each.</param>
/// <param name="Groups">The PGs concerned, those that speak against it first.</param>
public sealed record OsdVerdict(bool Safe, string Summary, IReadOnlyList<string> Reasons, IReadOnlyList<PgId> Groups);

/// <summary>What it would do to PGs if OSDs stopped, or were gone for good. Judged from the map and the newest reports;
/// what is not known counts against it.</summary>
public static class OsdSafety
{
    private const int MostReasons = 20;

    /// <summary>Whether every PG goes on serving while these OSDs are stopped.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="views">Every PG.</param>
    /// <param name="osds">The OSDs, all at once.</param>
    /// <returns>The verdict.</returns>
    public static OsdVerdict JudgeStop(ClusterMap map, IEnumerable<PgView> views, IReadOnlyCollection<OsdId> osds)
    {
        var against = new List<(PgId Group, string Why)>();
        var degraded = new List<PgId>();
        foreach (PgView view in views)
        {
            if (!view.Mapping.Acting.Any(osds.Contains))
            {
                continue;
            }

            int left = view.Mapping.Acting.Count(osd => !osds.Contains(osd));
            PoolInfo pool = map.FindPool(view.Group.Pool)!;
            if (view.Report is not { } report || view.Is("stale") || view.Is("unknown"))
            {
                against.Add((view.Group, $"pg {view.Group} is {view.State}: its state is not known"));
            }
            else if (!view.Is("active"))
            {
                string lack = view.Is("readonly") ? "has no shard to spare" : "does not serve even now";
                against.Add((view.Group, $"pg {view.Group} is {view.State}: it {lack}"));
            }
            else if (pool.Layout is not null && FindShardShortage(pool, view, left) is { } shortage)
            {
                against.Add((view.Group, $"pg {view.Group} {shortage}"));
            }
            else if (left < pool.MinSize)
            {
                against.Add(
                    (view.Group, $"pg {view.Group} would have {left} of the {pool.MinSize} copies it needs to serve")
                );
            }
            else if (
                map.Stretch is { } stretch
                && stretch.FindLacking([.. view.Mapping.Acting.Except(osds)]) is { } site
                && (
                    site == stretch.Ahead
                    || map.Osds.Any(osd => osd.IsUp && !osds.Contains(osd.Id) && stretch.SiteOf(osd.Id) == site)
                )
            )
            {
                against.Add((view.Group, $"pg {view.Group} would have no copy at site {site}"));
            }
            else if (pool.Layout is null && report.MissingCopies > 0 && left - 1 < pool.MinSize)
            {
                // One of those that stay may be the one that lacks objects.
                against.Add(
                    (view.Group, $"pg {view.Group} lacks {report.MissingCopies} object copies: wait for its recovery")
                );
            }
            else
            {
                degraded.Add(view.Group);
            }
        }

        string names = Names(osds);
        return against.Count == 0
            ? new OsdVerdict(true, $"{names} may stop: {degraded.Count} pgs run on with less redundancy", [], degraded)
            : Refuse($"{names} must not stop now: I/O would wait in {against.Count} pgs", against, degraded);
    }

    /// <summary>Adds to a verdict on a stop which of the OSDs have damaged files. They may stop all the same, because
    /// that is how they are replaced.</summary>
    public static OsdVerdict WarnOfDamage(OsdVerdict verdict, ClusterStatistics statistics, IEnumerable<OsdId> osds) =>
        osds.Where(osd => statistics.Of(osd)?.Faults.Damage.Length > 0).ToArray() is [_, ..] damaged
            ? verdict with
            {
                Summary =
                    $"{verdict.Summary}; but {Names(damaged)} may not start again, because of damaged files "
                    + "(see 'storage health')",
            }
            : verdict;

    /// <summary>Whether no PG needs anything that is on these OSDs' disks.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="views">Every PG.</param>
    /// <param name="osds">The OSDs, all at once.</param>
    /// <returns>The verdict.</returns>
    public static OsdVerdict JudgeDestroy(ClusterMap map, IEnumerable<PgView> views, IReadOnlyCollection<OsdId> osds)
    {
        var against = new List<(PgId Group, string Why)>();
        foreach (PgView view in views)
        {
            if (map.WithTrash.FindPool(view.Group.Pool) is { Trash: not null } removed)
            {
                if (NeedsBeforePurge(map, removed, view, osds))
                {
                    string name = map.WithTrash.OwnerOf(removed).Name;
                    against.Add(
                        (
                            view.Group,
                            $"pg {view.Group} of the removed pool '{name}' needs it: mark it out and wait until its "
                                + $"data has moved, or run 'storage pool trash purge {removed.OwnerId}'"
                        )
                    );
                }
            }
            else if (view.Mapping.Acting.Any(osds.Contains) || view.Mapping.Up.Any(osds.Contains))
            {
                against.Add(
                    (view.Group, $"pg {view.Group} lives on it: mark it out and wait until its data has moved")
                );
            }
            else if (view.Report is null || view.Is("stale") || !view.Is("active"))
            {
                against.Add((view.Group, $"pg {view.Group} is {view.State}: it may wait for what is on it"));
            }
            else if (!view.Is("clean"))
            {
                against.Add((view.Group, $"pg {view.Group} is {view.State}: wait until it is clean"));
            }
        }

        string names = Names(osds);
        return against.Count == 0
            ? new OsdVerdict(true, $"{names} may be destroyed: no pg needs its data", [], [])
            : Refuse(
                $"{names} must not be destroyed: {against.Count} pgs live on it or may need its data",
                against,
                []
            );
    }

    /// <summary>Whether the others have all that is on the disk of an OSD that is down, if in fewer copies.</summary>
    /// <param name="views">Every PG.</param>
    /// <param name="osd">The OSD.</param>
    /// <returns>The verdict.</returns>
    public static OsdVerdict JudgeReplace(IEnumerable<PgView> views, OsdInfo osd)
    {
        List<(PgId, string)> against =
        [
            .. views
                .Where(view =>
                    view.Report is not { UnfoundObjects: 0, ScrubErrors: 0 }
                    || view.ReportEpoch < osd.DownAt
                    || view.Is("stale")
                    || !view.Is("active")
                )
                .Select(view => (view.Group, $"pg {view.Group} is {view.State}")),
        ];
        return against.Count == 0
            ? new OsdVerdict(true, $"every pg serves all its objects without {osd.Id}", [], [])
            : Refuse($"{against.Count} pgs may need what is on the disk of {osd.Id}", against, []);
    }

    // A removed pool holds an OSD back while its data moves, or if it could not be restored without that OSD. It does
    // not if it merely finds too few places, or is unavailable for other reasons.
    private static bool NeedsBeforePurge(ClusterMap map, PoolInfo pool, PgView view, IReadOnlyCollection<OsdId> osds)
    {
        OsdId[] holders = [.. (view.Report?.Acting ?? []).Union(view.Mapping.Acting).Where(map.IsUp)];
        bool canMove = view.Mapping.Up.Length >= pool.Size;
        return view.Mapping.Up.Any(osds.Contains)
            || (canMove && (view.Is("peering") || (view.Is("active") && !view.Is("clean"))))
            || (
                holders.Any(osds.Contains) && (canMove || holders.Except(osds).Count() < (pool.Layout?.DataShards ?? 1))
            );
    }

    private static string? FindShardShortage(PoolInfo pool, PgView view, int left)
    {
        // An OSD that the map has just added to the acting set may be empty. Only the primary knows.
        PgStatistics report = view.Report!;
        if (!report.Acting.SequenceEqual(view.Mapping.Acting))
        {
            return "has not reported since its OSDs changed";
        }

        // The report also counts the shards of absent members. The others may all be shards of one object.
        long missing = report.MissingCopies - (Math.Max(0, pool.Size - report.Acting.Count) * report.Objects);
        return left < pool.MinSize ? $"would have {left} of the {pool.MinSize} shards that writes need"
            : left - missing < pool.MinSize ? $"lacks {missing} shards of objects: wait for its recovery"
            : null;
    }

    private static OsdVerdict Refuse(string summary, List<(PgId Group, string Why)> against, List<PgId> others)
    {
        string[] more = against.Count > MostReasons ? [$"and {against.Count - MostReasons} more"] : [];
        return new OsdVerdict(
            false,
            summary,
            [.. against.Take(MostReasons).Select(entry => entry.Why), .. more],
            [.. against.Select(entry => entry.Group), .. others]
        );
    }

    private static string Names(IEnumerable<OsdId> osds) => string.Join(", ", osds);
}
