using System.Globalization;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Memory;
using Storage.Simulation.Clusters;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Faults;

/// <summary>Lets disks hang, crawl and fail their reads. A disk stays so when its process is restarted.</summary>
internal static class SickDiskFaults
{
    private const BlockOperations Writing = BlockOperations.Writes | BlockOperations.Syncs;

    private static readonly BlockOperations[] s_hangs =
    [
        BlockOperations.Reads | Writing,
        BlockOperations.Reads,
        Writing,
    ];

    private static readonly int[] s_failingPercents = [100, 100, 50, 10];

    /// <summary>Begins a fault.</summary>
    /// <param name="fault">Of a kind for hanging, crawling, unreadable or overloaded disks.</param>
    /// <param name="osd">The OSD that it has drawn.</param>
    /// <param name="after">Runs an action later, unless all faults have ended by then.</param>
    /// <returns>False if a disk has such a fault already.</returns>
    public static bool Inject(Fault fault, OsdNode osd, Action<TimeSpan, Action> after)
    {
        OsdNode[] hit = fault.Kind == FaultKind.OverloadedDisks ? osd.Cluster.Osds : [osd];

        // Two disks that cannot be read may hold the only copies of a write.
        OsdNode[] rivals = fault.Kind == FaultKind.FailingReads ? osd.Cluster.Osds : hit;
        if (Array.Exists(rivals, node => HasFault(node.Disk)))
        {
            return false;
        }

        foreach (OsdNode node in hit)
        {
            MemoryDisk disk = node.Disk;
            if (fault.Kind == FaultKind.HungDisk)
            {
                disk.Hanging = s_hangs[fault.Targets[1] % s_hangs.Length];
                Note(node, $"has a disk that hangs: {disk.Hanging}");
            }
            else if (fault.Kind == FaultKind.FailingReads)
            {
                int percent = s_failingPercents[fault.Targets[1] % s_failingPercents.Length];
                disk.FailingReads = percent / 100.0;
                Note(node, $"has a disk that fails {percent} % of its reads");
            }
            else
            {
                disk.Delay = TimeSpan.FromMilliseconds(100 * Math.Pow(30, fault.Targets[1] % 1000 / 1000.0));
                Note(
                    node,
                    string.Create(CultureInfo.InvariantCulture, $"has a disk {disk.Delay.TotalSeconds:F1} s late")
                );
            }

            after(fault.Duration, () => Heal(node));
        }

        return true;
    }

    public static void Heal(OsdNode osd)
    {
        if (HasFault(osd.Disk))
        {
            (osd.Disk.Hanging, osd.Disk.Delay, osd.Disk.FailingReads) = (BlockOperations.None, TimeSpan.Zero, 0);
            Note(osd, "has a sound disk again");
        }
    }

    public static bool HasFault(MemoryDisk disk) =>
        disk.Hanging != BlockOperations.None || disk.Delay > TimeSpan.Zero || disk.FailingReads > 0;

    private static void Note(OsdNode osd, string text) =>
        osd.Cluster.Trace.Add(TraceKind.Fault, osd.Name, osd.Cluster.Loop.Now, text);
}
