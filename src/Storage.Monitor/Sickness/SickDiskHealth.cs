using System.Globalization;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;

namespace Storage.Monitor.Sickness;

/// <summary>The health checks of disks that hang, crawl or fail, and their words.</summary>
internal static class SickDiskHealth
{
    /// <summary>What to do about disks that stall together.</summary>
    public const string CommonRemedy =
        "most disks stall at once, so look for what they share: a frozen file system, a snapshot or an overload of the "
        + "machine, or storage under all of them. They go on by themselves when that ends";

    /// <summary>Adds the findings.</summary>
    /// <param name="findings">Where to.</param>
    /// <param name="sick">The sick OSDs.</param>
    /// <param name="onHost">Says on which host an OSD is, after a space; empty if it has none.</param>
    public static void Judge(List<HealthFinding> findings, SickList sick, Func<OsdId, string> onHost)
    {
        Add(HealthCodes.OsdDiskHung, SickCause.HungDisk, "a disk that has stopped answering", "");
        Add(
            HealthCodes.OsdDiskSlow,
            SickCause.SlowDisk,
            "a disk that is far slower than its peers",
            "move its data away ('storage osd out N') and "
        );
        Add(
            HealthCodes.OsdDiskErrors,
            SickCause.FailingDisk,
            "a disk that fails again and again",
            "move its data away ('storage osd out N') and "
        );

        void Add(HealthCode code, SickCause cause, string what, string first)
        {
            SickOsd[] osds = sick.Of(cause);
            HealthReport.Add(
                findings,
                code,
                $"{HealthReport.Plural(osds.Length, "osd")} with {what}",
                [.. osds.Select(one => $"{one.Osd}{onHost(one.Osd)}: {one.Evidence}; {one.Consequence}")],
                osds.All(one => one.IsCommon)
                    ? CommonRemedy
                    : $"read the kernel's log on the host; if the disk is at fault, {first}replace it ('storage osd "
                        + "replace N --device DISK'); if it is sound, 'storage osd trust N' takes it back at once"
            );
        }
    }

    /// <summary>Why an OSD is down, after a colon; null if no sickness is known. An OSD whose loop blocks on a device
    /// falls silent, and only its last report points to that device.</summary>
    public static string? ExplainDown(OsdInfo osd, ClusterStatistics statistics) =>
        osd.HasStopped ? null
        : statistics.Sick.Find(osd.Id) is { } sick ? $": {sick.Evidence}"
        : HungDisks.FindStalled(statistics.Of(osd.Id)) is { } device ? $": by its last report, {DescribeStall(device)}"
        : null;

    public static string DescribeStall(DeviceReport device) =>
        $"{NameOf(device)} gave no answer for {device.Stall.TotalSeconds:0} s";

    public static string DescribeStalls(DeviceReport device) =>
        $"{NameOf(device)} stalled again and again, last for {device.Figures.LongestStall.TotalSeconds:0} s";

    public static string DescribeLatency(DeviceReport device, DeviceRequestKind kind, TimeSpan usual) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{NameOf(device)} took {device.Figures.Of(kind).Mean.TotalMilliseconds:0} ms for a "
                + $"{(kind is DeviceRequestKind.Write or DeviceRequestKind.Sync ? "write" : "read")}, and its peers "
                + $"about {Math.Max(1, usual.TotalMilliseconds):0} ms"
        );

    public static string NameOf(DeviceReport device) =>
        $"its {device.Role.ToString().ToLowerInvariant()} device {device.Name}".TrimEnd();
}
