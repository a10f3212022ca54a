using Storage.Messaging;
using Storage.ObjectStore.Disk;
using Storage.Reactor.Files;

namespace Storage.Machine.Smart;

/// <summary>Finds the whole disks that a block device is made of, through partitions, loop devices, LVM, dm-crypt and
/// RAID.</summary>
public static class PhysicalDisks
{
    private const int DeepestStack = 8;

    /// <summary>The kernel's names of the disks under an OSD's data and journal; none for an OSD on files.</summary>
    public static string[] OfOsd(string folder) =>
        [
            .. ((string[])[DiskObjectStore.BlockFileName, DiskObjectStore.JournalFileName])
                .Select(name => EntryOf(Path.Combine(folder, name)))
                .OfType<string>()
                .SelectMany(entry => Under(entry, EntryOf))
                .Distinct(StringComparer.Ordinal)
                .Take(DiskHealth.MostDisks),
        ];

    /// <summary>The kernel's names of the disks under a device.</summary>
    /// <param name="entry">The device's folder in sysfs, or a link to it.</param>
    /// <param name="entryOf">Finds that folder for a device file; null for any other file.</param>
    /// <param name="depth">Devices that lie above it.</param>
    internal static IEnumerable<string> Under(string entry, Func<string, string?> entryOf, int depth = 0)
    {
        if (depth > DeepestStack || !Directory.Exists(entry))
        {
            return [];
        }

        string device = Directory.ResolveLinkTarget(entry, returnFinalTarget: true)?.FullName ?? entry;
        if (File.Exists(Path.Combine(device, "partition")))
        {
            return Under(Path.GetDirectoryName(device)!, entryOf, depth + 1);
        }

        string backing = Path.Combine(device, "loop", "backing_file");
        if (File.Exists(backing) && entryOf(File.ReadAllText(backing).Trim()) is { } backingDevice)
        {
            return Under(backingDevice, entryOf, depth + 1);
        }

        string parts = Path.Combine(device, "slaves");
        string[] below = Directory.Exists(parts) ? Directory.GetFileSystemEntries(parts) : [];
        return below.Length == 0
            ? [Path.GetFileName(device)]
            : below.Order(StringComparer.Ordinal).SelectMany(part => Under(part, entryOf, depth + 1));
    }

    private static string? EntryOf(string path) =>
        FileStatus.Of(path)?.BlockDevice is { } number ? "/sys/dev/block/" + number : null;
}
