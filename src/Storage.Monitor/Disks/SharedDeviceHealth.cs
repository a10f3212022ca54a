using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Disks;

/// <summary>The health checks of devices that several OSDs share.</summary>
internal static class SharedDeviceHealth
{
    public static void Judge(List<HealthFinding> findings, ClusterMap map)
    {
        Dictionary<int, SharedDevice> devices = SharedDevice.AllOf(map);
        if (devices.Count > 0)
        {
            JudgeFastDevices(findings, map);
            JudgeCopies(findings, map, devices);
        }
    }

    /// <summary>The fast devices whose OSDs are all down. OSDs that were stopped in order count only once they are
    /// out: their node may have come back without the device.</summary>
    public static IEnumerable<(SharedDevice Device, OsdId[] Users)> FindLostFastDevices(ClusterMap map)
    {
        Dictionary<int, SharedDevice> devices = SharedDevice.AllOf(map);
        return from osd in map.Osds
            where devices.GetValueOrDefault(osd.Id.Value) is { IsFast: true } && osd.UpFrom > Epoch.None
            group osd by devices[osd.Id.Value].Id into users
            where users.All(osd => !osd.IsUp) && users.Any(osd => !osd.HasStopped || osd.AutoOut)
            select (devices[users.First().Id.Value], users.Select(osd => osd.Id).ToArray());
    }

    // A code with several shards on a host has too many on a device only if that device's OSDs are under several hosts.
    private static int CountCrowded(ClusterMap map, PoolInfo pool, Dictionary<int, SharedDevice> devices)
    {
        int most = CopyChooser.NeedsOwnDevices(map.Crush, pool) ? 1 : pool.SurvivedLosses;
        return Enumerable
            .Range(0, pool.PgCount)
            .Select(seed => map.Locate(new PgId(pool.Id, (uint)seed)).Up.Where(osd => devices.ContainsKey(osd.Value)))
            .Count(sharing => sharing.CountBy(osd => devices[osd.Value].Id).Any(device => device.Value > most));
    }

    private static void JudgeFastDevices(List<HealthFinding> findings, ClusterMap map)
    {
        var lost = (
            from one in FindLostFastDevices(map)
            select (
                one.Device,
                Host: map.Crush.GetFailureDomain(one.Users[0].Value, "host") ?? "its node",
                Osds: string.Join(", ", one.Users)
            )
        ).ToArray();
        HealthReport.Add(
            findings,
            HealthCodes.FastDeviceDown,
            $"all OSDs of {HealthReport.Plural(lost.Length, "fast device")} are down: "
                + string.Join(", ", lost.Take(3).Select(one => one.Osds)),
            [
                .. lost.Select(one =>
                    $"the fast device {one.Device.ShortId} ({one.Device.Name}) on {one.Host} holds the journals and "
                    + $"databases of {one.Osds}"
                ),
            ],
            "run 'storage node start' on that node. If the device is dead, these OSDs are lost with it: put a new one "
                + "in, and run 'storage osd replace-fast ID --device /dev/NEW' there"
        );
    }

    private static void JudgeCopies(List<HealthFinding> findings, ClusterMap map, Dictionary<int, SharedDevice> devices)
    {
        (string Pool, int Groups)[] crowded =
        [
            .. from pool in map.Pools
            let groups = CountCrowded(map, pool, devices)
            where groups > 0
            select (Tiers.TierNames.LabelOf(map, pool), groups),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.PgSharedDevice,
            $"{HealthReport.Plural(crowded.Sum(one => one.Groups), "pg")} with two copies on one device",
            [.. crowded.Select(one => $"pool '{one.Pool}' has fewer devices than copies for {one.Groups} pgs")],
            "add an OSD on another device, or lower the size of a pool of copies; OSDs that were made with --split, or "
                + "with the same --fast device, count as one"
        );
    }
}
