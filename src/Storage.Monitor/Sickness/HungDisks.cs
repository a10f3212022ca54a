using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Sickness;

/// <summary>Finds the OSDs that report a device which has not answered for <see cref="MonitorPolicy.DiskTimeout"/>.
/// Soft state.</summary>
internal sealed class HungDisks(MapLeader leader)
{
    // When a common stall ends, the OSD that reports last must not look like the only one that hangs.
    private static readonly TimeSpan s_allReports = TimeSpan.FromSeconds(5);

    private readonly HashSet<OsdId> _hung = [];
    private TimeSpan? _commonAt;

    /// <summary>True if most OSDs stall together, as on shared storage or an overloaded machine, and the others could
    /// not serve alone. Marking them down would only add a recovery to the wait.</summary>
    public bool IsCommon { get; private set; }

    /// <summary>The device for which an OSD was waiting longest when it reported; null if it had no long
    /// stall.</summary>
    public static DeviceReport? FindStalled(OsdStatistics? report) =>
        report?.Devices.Where(device => device.Stall >= DeviceFigures.LongStall).MaxBy(device => device.Stall);

    public bool Contains(OsdId osd) => _hung.Contains(osd);

    /// <summary>Judges the newest reports, and tells <see cref="SickOsds"/> of each hanging disk.</summary>
    public void Judge(ClusterMap map, TimeSpan now)
    {
        _hung.Clear();
        var stalled = new HashSet<OsdId>();
        int serving = 0;
        foreach (OsdInfo osd in map.Osds.Where(osd => leader.Statistics.IsReporting(osd.Id, now)))
        {
            OsdStatistics report = leader.Statistics.Of(osd.Id)!;
            serving += osd.IsUp ? 1 : 0;
            if (report.Epoch < osd.UpFrom || FindStalled(report) is not { } device)
            {
                continue;
            }

            if (osd.IsUp)
            {
                stalled.Add(osd.Id);
            }

            leader.Sick.Prolong(osd.Id, now);
            if (device.Stall >= leader.Policy.DiskTimeout)
            {
                _hung.Add(osd.Id);
                leader.Sick.Suspect(osd.Id, SickCause.HungDisk, SickDiskHealth.DescribeStall(device), now);
            }
        }

        if (
            stalled.Count * 2 > serving
            && !OsdSafety.JudgeStop(map, leader.Statistics.Views(map, now, leader.Policy.StaleAfter), stalled).Safe
        )
        {
            _commonAt = now;
        }

        IsCommon = now - _commonAt <= s_allReports;
    }
}
