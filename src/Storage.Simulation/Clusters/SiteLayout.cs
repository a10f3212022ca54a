using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Simulation.Clusters;

/// <summary>Where the nodes of a stretched cluster are: by turns at two sites, and the last monitor at
/// neither.</summary>
internal static class SiteLayout
{
    public static string SiteOf(int number) => number % 2 == 0 ? "east" : "west";

    public static SimulatedNode[] DaemonsAt(SimulatedCluster cluster, int site) =>
        [
            .. cluster.Monitors.SkipLast(1).Where((_, i) => i % 2 == site),
            .. cluster.Osds.Where((_, i) => i % 2 == site),
        ];

    public static void Stretch(SimulatedCluster cluster)
    {
        var request = new StretchEnableRequest
        {
            Sites = { SiteOf(0), SiteOf(1) },
            Tiebreaker = cluster.Monitors[^1].Name,
            OnSiteLoss = cluster.Osds.Length >= 6 && cluster.NextRandom().Next(2) == 0 ? "protect" : "pause",
            MonitorSites =
            {
                cluster.Monitors.SkipLast(1).Index().ToDictionary(one => one.Item.Name, one => SiteOf(one.Index)),
            },
        };
        cluster.Command("StretchEnable", request, ChangeReply.Parser);
    }

    /// <summary>Whether a write on these members may be acknowledged; worked out apart from the map's own
    /// judgement.</summary>
    public static bool AreEnough(ClusterMap map, OsdId[] acting) =>
        map.Stretch is not { } stretch
        || (
            stretch.State == StretchState.Both
                ? acting.DistinctBy(osd => SiteOf(osd.Value)).Count() == 2
                : acting.Any(osd => stretch.Ahead is null || SiteOf(osd.Value) == stretch.Ahead)
        );
}
