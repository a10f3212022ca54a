using System.Globalization;

namespace Storage.Machine.Disks;

/// <summary>The ext4 file system in an OSD's database partition. It is mounted below <c>/run</c>, so that it needs
/// nothing of the system disk, and emptying a node's folder cannot harm it. For root only.</summary>
public static class DatabaseVolume
{
    /// <summary>The folder of all mounts.</summary>
    internal const string Root = "/run/storage-disks";

    /// <summary>Where an OSD's file system is mounted.</summary>
    public static string FolderOf(Guid store) => $"{Root}/{store}";

    /// <summary>Makes an empty file system. With <c>mmp</c> the kernel refuses to mount it while another machine that
    /// sees the same disk has it mounted. After a power cut that check takes 22 seconds, the kernel's least, if the
    /// mark is renewed every 2 seconds. With the usual 5 it takes twice as long.</summary>
    public static void Format(string device, long bytes) =>
        SystemTool.Run(
            "mkfs.ext4",
            [
                "-q",
                "-F",
                "-b",
                "4096",
                "-m",
                "0",
                "-L",
                "storage-db",
                "-O",
                "mmp",
                "-E",
                "nodiscard,mmp_update_interval=2",
                "-N",
                Math.Clamp(bytes >> 18, 1 << 10, 1 << 18).ToString(CultureInfo.InvariantCulture),
                device,
            ]
        );

    /// <summary>Mounts it, unless it is mounted and in order.</summary>
    /// <param name="device">The partition's file.</param>
    /// <param name="number">The partition's MAJOR:MINOR.</param>
    /// <param name="folder">Where to.</param>
    public static void Mount(string device, string number, string folder)
    {
        if (FindMount(folder) is { } mounted)
        {
            if (mounted.Number == number && !mounted.Options.Intersect(["ro", "emergency_ro", "shutdown"]).Any())
            {
                return;
            }

            // The disk was away for a while, or has failed a write.
            SystemTool.Run("umount", "--lazy", folder);
        }

        // The kernel replays the file system's journal by itself. e2fsck would add 11 seconds to each start for mmp.
        if (SystemTool.Run("dumpe2fs", "-h", device).Contains("with errors", StringComparison.Ordinal))
        {
            const int Repaired = 1;
            SystemTool.RunWithInput("", "e2fsck", ["-p", device], mostExitCode: Repaired);
        }

        PartitionDevices.MakeOpenFolder(folder);
        SystemTool.Run("mount", "-t", "ext4", "-o", "noatime,nodev,nosuid,noexec,errors=remount-ro", device, folder);
        File.SetUnixFileMode(folder, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
    }

    /// <summary>Unmounts it, if it is mounted.</summary>
    /// <exception cref="Coding.OperatorException">It is in use.</exception>
    public static void Unmount(string folder)
    {
        if (FindMount(folder) is not null)
        {
            SystemTool.Run("umount", folder);
            Directory.Delete(folder);
        }
    }

    /// <summary>Unmounts one whose disk may hang. The kernel then keeps the file system until the disk answers or is
    /// removed, and so does a thread of the stopped OSD that waits for that disk.</summary>
    /// <returns>False if the mount has only been taken out of sight.</returns>
    internal static bool UnmountWithoutWaiting(string folder)
    {
        var patience = TimeSpan.FromSeconds(10);
        if (FindMount(folder) is null)
        {
            return true;
        }

        bool isFree = SystemTool.SucceedsWithin(patience, "umount", "--no-canonicalize", folder);
        if (FindMount(folder) is not null)
        {
            SystemTool.SucceedsWithin(patience, "umount", "--no-canonicalize", "--lazy", folder);
        }

        if (FindMount(folder) is null)
        {
            Directory.Delete(folder);
        }

        return isFree;
    }

    private static (string Number, string[] Options)? FindMount(string folder) =>
        File.ReadLines("/proc/self/mountinfo").Select(line => line.Split(' ')).LastOrDefault(line => line[4] == folder)
            is { } fields
            ? (fields[2], fields[^1].Split(','))
            : null;
}
