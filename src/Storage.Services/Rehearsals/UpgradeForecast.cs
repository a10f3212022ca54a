using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Status;

namespace Storage.Services;

/// <summary>Rehearses a rolling upgrade. That restarts one daemon after the other, and asks the monitors before each
/// OSD whether it may stop; this asks the same check about all of them.</summary>
internal static class UpgradeForecast
{
    // One restart, until the cluster is clean again. These are assumptions: the monitors do not measure restarts.
    private const double LeastSecondsPerDaemon = 1;
    private const double MostSecondsPerDaemon = 30;

    public static void Judge(TrialChange change, Rehearsal result)
    {
        ClusterMap map = change.Before;
        ILookup<OsdId, PgView> held = change
            .Trial.Views.SelectMany(view => view.Mapping.Acting, (view, osd) => (view, osd))
            .ToLookup(pair => pair.osd, pair => pair.view);
        OsdVerdict[] refused =
        [
            .. held.OrderBy(osd => osd.Key)
                .Select(osd => OsdSafety.JudgeStop(map, osd, [osd.Key]))
                .Where(verdict => !verdict.Safe),
        ];
        int osds = map.Osds.Count(osd => osd.IsUp);
        int daemons = osds + map.Monitors.Count;
        (result.SecondsLeast, result.SecondsMost) = (daemons * LeastSecondsPerDaemon, daemons * MostSecondsPerDaemon);
        result.Notes.Add(
            $"The upgrade restarts {daemons} monitors and OSDs, and the gateways, one at a time. While an "
                + "OSD restarts, its PGs have one copy or shard fewer."
        );
        if (refused is [var first, ..])
        {
            result.BrokenGuarantees.Add(
                $"The upgrade would not go on, because {refused.Length} OSDs cannot stop without stopping I/O. The "
                    + $"first is this: {first.Summary} ({first.Reasons[0]})."
            );
        }

        if (
            change.Figures.Pools.Any(pool => pool.Unclean.Count > 0)
            || map.Osds.Any(osd => osd is { IsIn: true, IsUp: false })
        )
        {
            result.BrokenGuarantees.Add("The upgrade would wait until all OSDs are up and all PGs are clean.");
        }

        if (2 * (change.AbsentMonitors.Count + 1) >= map.Monitors.Count)
        {
            result.BrokenGuarantees.Add("The monitors would have no quorum while one of them restarts.");
        }
    }
}
