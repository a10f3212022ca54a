using System.Text.Json;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Sickness;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>What an OSD has reported of its database and its disks, as the API gives it.</summary>
internal static class OsdDiskReplies
{
    public static IEnumerable<OsdDeviceInfo> DevicesOf(ClusterStatistics statistics, OsdId osd, TimeSpan now) =>
        from device in statistics.IsReporting(osd, now) ? statistics.Of(osd)!.Devices : []
        select new OsdDeviceInfo
        {
            Osd = osd.Value,
            Role = device.Role.ToString().ToLowerInvariant(),
            Device = device.Name,
            LatencyMs = device.Figures.All.Mean.TotalMilliseconds,
            StallMs = device.Stall.TotalMilliseconds,
        };

    public static OsdSicknessInfo? SicknessOf(SickOsd? sick) =>
        sick is null
            ? null
            : new OsdSicknessInfo
            {
                Cause = JsonNamingPolicy.SnakeCaseLower.ConvertName(sick.Cause.ToString()),
                Evidence = sick.Evidence,
                Consequence = sick.Consequence,
            };

    /// <summary>Null for an OSD that has not reported, or is of a release that does not tell.</summary>
    public static OsdDatabaseInfo? DatabaseOf(OsdStatistics? report) =>
        report?.Database is { } database
            ? new OsdDatabaseInfo
            {
                TotalBytes = (ulong)database.TotalBytes,
                UsedBytes = (ulong)database.UsedBytes,
                AvailableBytes = (ulong)database.RoomBytes,
                State = database.State switch
                {
                    DatabaseState.Low => "low",
                    DatabaseState.Exhausted => "full",
                    _ => "ok",
                },
            }
            : null;

    public static IEnumerable<DiskHealthInfo> DisksOf(OsdStatistics? report) => (report?.Disks ?? []).Select(Describe);

    public static IEnumerable<EmptyDiskInfo> EmptyDisksOf(OsdStatistics report) =>
        report.EmptyDisks.Select(disk => new EmptyDiskInfo
        {
            Device = disk.Device,
            Bytes = (ulong)disk.Bytes,
            Label = disk.Label,
        });

    private static DiskHealthInfo Describe(DiskHealth disk)
    {
        var info = new DiskHealthInfo
        {
            Device = disk.Device,
            Model = disk.Model,
            Serial = disk.Serial,
            Detail = disk.Detail,
            State = disk.Condition switch
            {
                DiskCondition.Good => "good",
                DiskCondition.Failing => "failing",
                _ => "unknown",
            },
        };
        if (disk.Temperature is { } temperature)
        {
            info.TemperatureCelsius = (uint)temperature;
        }

        if (disk.WearPercent is { } wear)
        {
            info.WearPercent = (uint)wear;
        }

        return info;
    }

    /// <summary>The memory target of an OSD; null if it has not reported one.</summary>
    public static OsdMemoryInfo? MemoryOf(OsdStatistics? report) =>
        report?.Memory is { TargetBytes: > 0 } memory
            ? new OsdMemoryInfo
            {
                TargetBytes = (ulong)memory.TargetBytes,
                Source = memory.Source.ToString().ToLowerInvariant(),
            }
            : null;
}
