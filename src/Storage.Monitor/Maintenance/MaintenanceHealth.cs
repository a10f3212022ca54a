using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Maintenance;

/// <summary>Keeps a host's maintenance or drain from being forgotten.</summary>
internal static class MaintenanceHealth
{
    /// <summary>Begins the id of the cause that a host's maintenance is.</summary>
    public const string CausePrefix = "maintenance/";

    public static void Judge(List<HealthFinding> findings, ClusterMap map, long unixMilliseconds)
    {
        (string Host, long Since)[] hosts = [.. HostMaintenance.HostsOf(map)];
        string[] lowered =
        [
            .. from entry in HostMaintenance.LoweredPoolsOf(map)
            let pool = map.FindPool(entry.Pool)
            where pool?.MinSize < entry.MinSize
            select Tiers.TierNames.LabelOf(map, pool),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.HostMaintenance,
            $"{HealthReport.Plural(hosts.Length, "host")} in maintenance"
                + (lowered.Length > 0 ? $", with a lower min_size in {CauseText.Join(lowered)}" : ""),
            [.. hosts.Select(one => $"host {one.Host}: since {CauseText.Time(one.Since, unixMilliseconds)}")],
            NextStep("HOST")
        );
        HostDrains.Judge(findings, map, unixMilliseconds);
    }

    public static string NextStep(string host) =>
        $"when the work is done, run 'storage node maintenance exit {host}' on that host, or boot it and run this "
        + "on any node";
}
