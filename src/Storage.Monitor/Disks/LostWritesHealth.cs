using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;

namespace Storage.Monitor.Disks;

/// <summary>The health check of disks that have lost writes which they had confirmed.</summary>
internal static class LostWritesHealth
{
    public static void Judge(List<HealthFinding> findings, ClusterMap map, ClusterStatistics statistics)
    {
        OsdStatistics[] reports =
        [
            .. map
                .Osds.Where(osd => osd.IsUp)
                .Select(osd => statistics.Of(osd.Id))
                .OfType<OsdStatistics>()
                .Where(report => report.Durability.Loss != DiskLoss.None),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.OsdLostWrites,
            $"{HealthReport.Plural(reports.Length, "osd")} lost confirmed writes: "
                + string.Join(", ", reports.Take(5).Select(report => report.Osd)),
            [
                .. reports.Select(report =>
                    $"{report.Osd} on {map.Crush.GetFailureDomain(report.Osd.Value, "host") ?? "its node"}"
                    + $"{(report.Device.Length > 0 ? $" ({report.Device})" : "")}: "
                    + DiskDurability.Describe(report.Durability.Loss)
                ),
            ],
            "the OSD is repaired from the other copies, and the warning ends when all its data has been compared. "
                + "Unless you have restored the OSD yourself, switch the disk's write cache off or replace the disk"
        );
    }
}
