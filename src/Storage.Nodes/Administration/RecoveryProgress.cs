using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Tells whether all PGs have all their copies, and else what is left to do.</summary>
internal static class RecoveryProgress
{
    /// <summary>Tells what is left to do; null if nothing is. A report from before an OSD came or went says
    /// nothing.</summary>
    public static async Task<string?> FindUncleanAsync(AdminClient admin, CancellationToken cancellation)
    {
        OsdDumpReply osds = await admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation);
        uint since = osds.Osds.Select(osd => Math.Max(osd.UpFrom, osd.DownAt)).DefaultIfEmpty().Max();
        PgListReply groups = await admin.PgListAsync(new PgListRequest(), cancellationToken: cancellation);
        int unclean = groups.Pgs.Count(group =>
            group.ReportedEpoch < since || !group.State.StartsWith("active+clean", StringComparison.Ordinal)
        );
        if (unclean == 0)
        {
            return null;
        }

        RecoverySummary? left = (
            await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation)
        ).Recovery;
        return $"{unclean} of {groups.Pgs.Count} pgs are not clean, "
            + $"{left?.DegradedObjects + left?.MisplacedObjects ?? 0} objects to copy";
    }
}
