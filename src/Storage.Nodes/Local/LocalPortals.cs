using System.Diagnostics;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;

namespace Storage.Local;

/// <summary>The iSCSI and NVMe/TCP portals of a local cluster's block gateways.</summary>
internal static class LocalPortals
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    /// <summary>Checks the addresses of <c>--announce</c>, which may be null.</summary>
    /// <exception cref="OperatorException">There is not one valid address for each gateway.</exception>
    public static void CheckAnnounced(IReadOnlyList<string>? addresses, int gateways)
    {
        if (addresses is not null && addresses.Select(PortalAddresses.ParseAnnounced).ToArray().Length != gateways)
        {
            throw new OperatorException(
                $"--announce needs one address for each block gateway, separated by commas; the cluster has {gateways}."
            );
        }
    }

    /// <summary>Writes the addresses of <c>--announce</c>, if there are any, into the gateways' folders.</summary>
    public static void Announce(ClusterFile cluster, IReadOnlyList<string>? addresses, StartLog log)
    {
        IEnumerable<DaemonEntry> gateways = cluster.Daemons.Where(daemon => daemon.Role == "nbd");
        foreach ((DaemonEntry gateway, string address) in gateways.Zip(addresses ?? []))
        {
            var process = new DaemonProcess(cluster, gateway);
            var before = PortalFile.Read(process.Folder);
            (before with { Announce = address }).Write(process.Folder);
            if (before.Announce != address && process.Pid is not null)
            {
                log.Step($"{gateway.Name} announces {address} from its next start on");
            }
        }
    }

    /// <summary>Waits until the map has each gateway's portals, so that the next command can name them. It gives up
    /// after a few seconds, because a gateway may be cut off or be of an older release.</summary>
    /// <returns>The portals, or why they are not served.</returns>
    public static async Task<string> AwaitAsync(ClusterFile cluster, AdminClient admin, CancellationToken cancellation)
    {
        int expected = cluster.Daemons.Count(daemon => daemon.Role == "nbd");
        for (long start = Stopwatch.GetTimestamp(); ; await Task.Delay(s_poll, cancellation))
        {
            StatusReply status = await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
            GatewayInfo[] up = [.. status.Gateways?.Daemons.Where(one => one is { Kind: "nbd", State: "up" }) ?? []];
            string[] states =
            [
                .. from gateway in up
                where gateway.PortalId != 0
                select $"{gateway.Iscsi} {gateway.Nvme} {gateway.PortalProblem}".Trim(),
            ];
            if ((up.Length >= expected && !states.Contains("")) || Stopwatch.GetElapsedTime(start) > s_patience)
            {
                return string.Join(", ", states.Where(state => state.Length > 0).DefaultIfEmpty("not served"));
            }
        }
    }
}
