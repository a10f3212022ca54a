using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Tells whether all PGs have all their copies, and else what is left to do.</summary>
internal static class RecoveryProgress
{
    private static readonly HealthCode[] s_lastingChecks =
    [
        HealthCodes.PgAvailability,
        HealthCodes.PgBackfillFull,
        HealthCodes.PgRecoveryFull,
        HealthCodes.ObjectUnfound,
        HealthCodes.TooFewOsds,
    ];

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

        StatusReply status = await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
        RecoverySummary? left = status.Recovery;
        return $"{unclean} of {groups.Pgs.Count} pgs are not clean, "
            + $"{left?.DegradedObjects + left?.MisplacedObjects ?? 0} objects to copy"
            + string.Concat(Obstacles(osds, status).Select(obstacle => "; " + obstacle));
    }

    /// <summary>What keeps PGs from getting clean until somebody acts, each with what to do.</summary>
    internal static IEnumerable<string> Obstacles(OsdDumpReply osds, StatusReply status)
    {
        int[] down = [.. osds.Osds.Where(osd => osd is { Up: false, In: true }).Select(osd => osd.Id)];
        if (down.Length > 0)
        {
            yield return $"pgs wait for {string.Join(", ", down.Select(osd => $"osd.{osd}"))} to come up (for a "
                + $"disk or host that is lost, run 'storage osd out {string.Join(' ', down)}')";
        }

        foreach (string flag in osds.Flags.Where(flag => flag is "norecover" or "nobackfill" or "norebalance"))
        {
            yield return $"a flag holds copies back ('storage osd unset {flag}')";
        }

        string[] codes = [.. status.Checks.Where(check => check.Is(s_lastingChecks)).Select(check => check.Code)];
        if (codes.Length > 0)
        {
            yield return $"health has {string.Join(", ", codes)} ('storage health --detail')";
        }
    }
}
