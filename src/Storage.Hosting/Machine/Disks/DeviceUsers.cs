using Storage.Reactor.Files;

namespace Storage.Machine.Disks;

/// <summary>A process that has a block device open.</summary>
/// <param name="Device">The device's MAJOR:MINOR.</param>
/// <param name="Process">The process's number.</param>
/// <param name="Program">Its name.</param>
public sealed record DeviceOpener(string Device, string Process, string? Program)
{
    /// <summary>For a sentence about the device.</summary>
    public override string ToString() => $"open in process {Process} ({Program})";
}

/// <summary>Tells who uses a disk. Mounts, RAID and LVM claim their devices in the kernel, but QEMU and loop devices
/// merely open theirs. One instance serves one look at any number of disks.</summary>
public sealed class DeviceUsers
{
    // These keep disks open to watch their state, whether anything is stored there or not.
    private static readonly string[] s_watchers = ["multipathd", "smartd", "systemd-udevd", "(udev-worker)"];
    private static readonly TimeSpan s_glance = TimeSpan.FromMilliseconds(500);

    private DeviceOpener[]? _openers;
    private bool _areConfirmed;

    /// <summary>All open block devices of the processes that the caller may inspect.</summary>
    public static IEnumerable<DeviceOpener> ListOpeners() =>
        from process in SystemFiles.Processes()
        // Listing "fd" itself would follow each link, and wait for a dead network file system.
        from entry in SystemFiles.List(process + "/fdinfo")
        let device = FileStatus.CachedOf($"{process}/fd/{Path.GetFileName(entry)}")?.BlockDevice
        where device is not null
        select new DeviceOpener(device, Path.GetFileName(process), SystemFiles.Read(process + "/comm"));

    /// <summary>Says who uses a disk; null if nobody does. The disk is opened exclusively for a moment, so it must be
    /// one that has just answered.</summary>
    public string? Find(Disk disk) => FindWithoutOpening(disk) ?? disk.FindClaim();

    /// <summary>Says which process or device has any of a disk's sectors open; null if none has.</summary>
    public string? FindWithoutOpening(Disk disk)
    {
        HashSet<string?> overlapping =
        [
            disk.Number,
            disk.ParentNumber,
            .. disk.Partitions.Select(one => one.Device.Number),
        ];
        Disk? loop = Disk.Loops()
            .FirstOrDefault(one =>
                !PartitionDevices.IsStandIn(one) && one.BackingDevice is { } below && overlapping.Contains(below.Number)
            );
        return loop is not null ? $"{loop.Path} is made of it"
            : FindOpener(overlapping) is { } opener ? $"it is {opener}"
            : null;
    }

    private DeviceOpener? FindOpener(HashSet<string?> devices)
    {
        _openers ??= [.. ListOpeners().Where(opener => !s_watchers.Contains(opener.Program))];
        if (!_areConfirmed && _openers.Any(opener => devices.Contains(opener.Device)))
        {
            // Programs such as blkid, and another command's survey, open each disk for a moment.
            Thread.Sleep(s_glance);
            _openers = [.. _openers.Intersect(ListOpeners())];
            _areConfirmed = true;
        }

        return Array.Find(_openers, opener => devices.Contains(opener.Device));
    }
}
