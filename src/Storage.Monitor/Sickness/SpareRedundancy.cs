using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Sickness;

/// <summary>Whether the PGs can spare an OSD that still works. Speed is not worth the last redundancy, so this asks for
/// more than <see cref="OsdSafety.JudgeStop"/>: each PG must still survive the loss of another disk.</summary>
internal static class SpareRedundancy
{
    /// <summary>The members that a PG keeps when an OSD is set aside.</summary>
    public static int LeastMembers(PoolInfo pool) =>
        Math.Min(pool.Size, Math.Max(pool.MinSize, (pool.Layout?.DataShards ?? 1) + 1));

    /// <summary>Like <see cref="FindObstacle"/>, for an OSD that stops its PGs as long as it is up. They may not even
    /// finish peering, so only the number of their members counts.</summary>
    public static string? FindShortage(ClusterMap map, PgView[] views, OsdId osd) =>
        views
            .Where(view =>
                view.Mapping.Acting.Contains(osd)
                && view.Mapping.Acting.Length <= map.FindPool(view.Group.Pool)!.MinSize
            )
            .Select(view => $"pg {view.Group} would have too few members to serve")
            .FirstOrDefault();

    /// <summary>Like <see cref="FindObstacle"/>, for an OSD whose own copies are the ones that are damaged or missing.
    /// Recovery can still read from an OSD that is only left out of a pool, so only the number of members
    /// counts.</summary>
    public static string? FindLastSpare(ClusterMap map, PgView[] views, OsdId osd) =>
        views
            .Where(view =>
                view.Mapping.Acting.Contains(osd)
                && (
                    view.Mapping.Acting.Length <= LeastMembers(map.FindPool(view.Group.Pool)!)
                    || map.Stretch?.FindLacking([.. view.Mapping.Acting.Except([osd])]) is not null
                )
            )
            .Select(view => $"pg {view.Group} would have no redundancy left")
            .FirstOrDefault();

    /// <summary>Why an OSD has to stay up; null if it may be set aside.</summary>
    public static string? FindObstacle(ClusterMap map, PgView[] views, OsdId osd)
    {
        if (OsdSafety.JudgeStop(map, views, [osd]) is { Safe: false } verdict)
        {
            return verdict.Reasons[0];
        }

        foreach (PgView view in views.Where(view => view.Mapping.Acting.Contains(osd)))
        {
            int spare = view.Mapping.Acting.Length - 1 - LeastMembers(map.FindPool(view.Group.Pool)!);
            string? obstacle =
                !view.Report!.Acting.SequenceEqual(view.Mapping.Acting) ? "has not reported since its OSDs changed"
                : view.Report.ScrubErrors > 0 ? "is damaged"
                : spare < 0 || (spare == 0 && view.Report.MissingCopies > 0) ? "would have no redundancy left"
                : null;
            if (obstacle is not null)
            {
                return $"pg {view.Group} {obstacle}";
            }
        }

        return null;
    }
}
