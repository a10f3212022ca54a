using Storage.Messaging;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>What an OSD has reported of its database and its disks, as the API gives it.</summary>
internal static class OsdDiskReplies
{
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
}
