using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;

namespace Storage.Local;

/// <summary>
/// Ports and names of a local cluster, from one base: monitors' messages at +0 to +4, iSCSI at +5, NVMe/TCP at +6 and
/// its discovery at +7, S3 at +8, NBD at +9, monitors' admin API at +10 to +14, OSDs at +20 to +59. Each further block
/// gateway has five ports from +60 on, in the order of +5 to +9. Shares get +75 to +98, and have +99 in common.
/// </summary>
internal static class LocalLayout
{
    public const int MostMonitors = 5;
    public const int MostOsds = 40;
    public const int MostBlockGateways = 4;

    public const int FirstShareOffset = 75;
    public const int LastShareOffset = 98;
    public const int CommonShareOffset = 99;

    private const int PortsPerGateway = PortLayout.NbdOffset - PortLayout.IscsiOffset + 1;

    /// <summary>The description of a new cluster.</summary>
    public static ClusterFile Plan(string folder, int portBase, int monitors, int osds, long osdBytes, int gateways)
    {
        if (monitors is < 1 or > MostMonitors)
        {
            throw new OperatorException($"--mons {monitors}: 1 to {MostMonitors} are possible; 3 or 5 make sense.");
        }

        RequireOsds(osds);
        OsdFolder.RequireSize(osdBytes);

        if (gateways is < 1 or > MostBlockGateways)
        {
            throw new OperatorException($"--gateways {gateways}: 1 to {MostBlockGateways} are possible.");
        }

        int highestBase = 65535 - PortLayout.OsdOffset - MostOsds - ((gateways - 1) * PortsPerGateway);
        if (portBase < 1024 || portBase > highestBase)
        {
            throw new OperatorException($"--port-base {portBase}: 1024 to {highestBase} are possible.");
        }

        static string At(int port) => string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{port}");

        MonitorEntry[] entries =
        [
            .. Enumerable
                .Range(0, monitors)
                .Select(i => new MonitorEntry(
                    (ulong)i + 1,
                    ((char)('a' + i)).ToString(),
                    At(portBase + i),
                    At(portBase + PortLayout.AdminOffset + i)
                )),
        ];
        return new ClusterFile
        {
            Folder = folder,
            Fsid = Guid.NewGuid(),
            Monitors = entries,
            OsdBytes = osdBytes,
            Daemons =
            [
                .. entries.Select(monitor => new DaemonEntry($"mon.{monitor.Name}", "mon", monitor.Address)),
                .. Enumerable
                    .Range(0, osds)
                    .Select(i => new DaemonEntry(
                        string.Create(CultureInfo.InvariantCulture, $"osd.{i}"),
                        "osd",
                        At(portBase + PortLayout.OsdOffset + i)
                    )),
                .. Enumerable
                    .Range(0, gateways)
                    .Select(i => new DaemonEntry(
                        string.Create(CultureInfo.InvariantCulture, $"nbd.{i}"),
                        "nbd",
                        At(portBase + NbdOffsetOf(i))
                    )),
                new DaemonEntry("s3.0", "s3", At(portBase + PortLayout.S3Offset)),
            ],
        };
    }

    private static int NbdOffsetOf(int gateway) =>
        gateway == 0 ? PortLayout.NbdOffset : PortLayout.OsdOffset + MostOsds + (gateway * PortsPerGateway) - 1;

    private static void RequireOsds(int osds)
    {
        if (osds is < 1 or > MostOsds)
        {
            throw new OperatorException($"--osds {osds}: 1 to {MostOsds} are possible.");
        }
    }

    /// <summary>The first of a cluster's ports.</summary>
    public static int BaseOf(ClusterFile cluster) =>
        cluster.Daemons.FirstOrDefault(daemon => daemon.Role == "nbd") is { } nbd
            ? AddressRules.Parse(nbd.Address).Port - PortLayout.NbdOffset
            : cluster.Monitors.Min(monitor => AddressRules.Parse(monitor.Address).Port);

    /// <summary>Addresses for one more monitor.</summary>
    /// <exception cref="OperatorException">The layout has no room for it.</exception>
    public static (string Address, string AdminAddress) FreeMonitorAddresses(ClusterFile cluster)
    {
        int portBase = BaseOf(cluster);
        for (int i = 0; i < MostMonitors; i++)
        {
            string address = string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{portBase + i}");
            string adminAddress = string.Create(
                CultureInfo.InvariantCulture,
                $"127.0.0.1:{portBase + PortLayout.AdminOffset + i}"
            );
            if (cluster.Monitors.All(monitor => monitor.Address != address && monitor.AdminAddress != adminAddress))
            {
                return (address, adminAddress);
            }
        }

        throw new OperatorException(
            $"a local cluster has at most {MostMonitors} monitors; for more give --address, --admin-address and "
                + "--folder."
        );
    }

    /// <summary>Bytes for each OSD: 8 GiB, or less where the disk has not room for that twice over.</summary>
    public static long OsdSize(string folder, int osds)
    {
        RequireOsds(osds);
        const long step = 256L << 20;
        const long least = 512L << 20;
        string existing = folder;
        while (!Directory.Exists(existing))
        {
            existing = Path.GetDirectoryName(existing) ?? "/";
        }

        long room = new DriveInfo(existing).AvailableFreeSpace / 2 / osds / step * step;
        return room >= least
            ? Math.Min(room, OsdFolder.DefaultSize)
            : throw new OperatorException(
                $"the disk of {existing} has no room for {osds} OSDs of {Amount.Bytes(least)} with half of it left "
                    + "free; name another folder with --data."
            );
    }
}
