using System.Globalization;
using Storage.Coding;
using Storage.ObjectStore.Device;
using Storage.Reactor.Files;

namespace Storage.Machine.Disks;

/// <summary>Makes the kernel's block devices of partitions, with or without udev. The kernel knows no partitions within
/// a partition or a logical volume; there a loop device stands in for each. For root only.</summary>
public static class PartitionDevices
{
    /// <summary>Where the files of devices are made. Those of udev may be missing, and belong to root.</summary>
    internal const string Folder = "/dev/storage";

    private const string LoopFolder = Folder + "/loops";
    private const int LoopAttempts = 5;

    // udev does not settle for minutes while any device of the machine hangs.
    private static volatile bool s_isUdevStuck;

    /// <summary>Whether a device stands in for an OSD's partition: a loop device, or an open container.</summary>
    internal static bool IsStandIn(Disk disk) =>
        disk.BackingFile?.Contains(LoopFolder, StringComparison.Ordinal) == true || CryptDevices.IsContent(disk);

    /// <summary>The device of a partition, made now if there is none.</summary>
    /// <returns>Its MAJOR:MINOR.</returns>
    public static string Open(Disk disk, Partition partition)
    {
        AwaitUdev();
        if (Find(disk, partition) is null && disk.TakesPartitions)
        {
            foreach (
                KernelPartition stale in disk.Partitions.Where(one =>
                    one.Number == partition.Number
                    || (one.Start < partition.End && partition.Start < one.Start + one.Device.Bytes)
                )
            )
            {
                Remove(disk, stale);
            }

            Add(disk, partition);
            AwaitUdev();
        }
        else if (Find(disk, partition) is null)
        {
            AttachLoop(disk, partition);
        }

        return Find(disk, partition)?.Number
            ?? throw new OperatorException($"the kernel does not show partition {partition.Number} of {disk.Path}.");
    }

    /// <summary>Writes a disk's table. The devices of partitions that it no longer has go first.</summary>
    /// <param name="disk">The disk.</param>
    /// <param name="before">Its table of OSDs; null if it has none.</param>
    /// <param name="after">The new table.</param>
    /// <exception cref="OperatorException">One of those devices is in use; the table is as it was.</exception>
    public static void Rewrite(Disk disk, PartitionTable? before, PartitionTable after)
    {
        // A new partition does not take over the device of an old one in its place: the kernel would keep the old name,
        // and a search for the new owner would pass this disk over.
        CloseAllBut(
            disk,
            before,
            [.. after.Partitions.IntersectBy(before?.Partitions.Select(one => one.Id) ?? [], one => one.Id)]
        );
        after.Write(disk.Path, disk.SectorBytes);
        AwaitUdev();
    }

    /// <summary>Takes all partitions from a disk, and the marks of any other content.</summary>
    /// <inheritdoc cref="Rewrite" path="/exception"/>
    public static void Wipe(Disk disk, PartitionTable? before)
    {
        CloseAllBut(disk, before, []);
        RawDisk.Wipe(disk.Path);
        AwaitUdev();
    }

    /// <summary>Ends the loop device of a partition, if it has one. It would keep the disk open.</summary>
    /// <exception cref="OperatorException">It is in use.</exception>
    internal static void CloseLoop(Disk disk, Partition partition)
    {
        if (FindLoop(disk, partition) is { } loop)
        {
            Disk file = RequireUnused(disk, loop);
            SystemTool.Run("losetup", "--detach", file.Path);
            File.Delete(file.Path);
            File.Delete(BackingFileOf(disk, partition));
        }
    }

    /// <summary>Makes a device's file, which only its owner may open, unless it is there.</summary>
    /// <returns>The path.</returns>
    public static string MakeFile(string path, string number)
    {
        if (FileStatus.Of(path)?.BlockDevice != number)
        {
            MakeOpenFolder(Path.GetDirectoryName(path)!);
            File.Delete(path);
            SystemTool.Run("mknod", ["--mode=600", path, "b", .. number.Split(':')]);
        }

        return path;
    }

    /// <summary>Makes a folder, and those above it, that daemons can enter whatever root's umask is.</summary>
    internal static void MakeOpenFolder(string folder)
    {
        if (!Directory.Exists(folder))
        {
            MakeOpenFolder(Path.GetDirectoryName(folder)!);
            Directory.CreateDirectory(folder).UnixFileMode = (UnixFileMode)0b111_101_101;
        }
    }

    private static Disk? Find(Disk disk, Partition partition) =>
        disk.Partitions.FirstOrDefault(one => IsSame(one, partition))?.Device ?? FindLoop(disk, partition);

    // The device mapper does not tell where its partitions begin.
    private static bool IsSame(KernelPartition known, Partition partition) =>
        known.Number == partition.Number
        && (known.Start ?? partition.Start) == partition.Start
        && known.Device.Bytes == partition.Bytes;

    private static Disk? FindLoop(Disk disk, Partition partition)
    {
        string name = Path.GetFileName(BackingFileOf(disk, partition));
        return disk.TakesPartitions
            ? null
            : Disk.Loops().FirstOrDefault(loop => loop.BackingFile?.Contains(name, StringComparison.Ordinal) == true);
    }

    // The kernel shows a loop device's backing file by name only. So the name tells the partition and the disk, and
    // differs when the disk has been connected anew.
    private static string BackingFileOf(Disk disk, Partition partition) =>
        $"{LoopFolder}/{partition.Id}@{disk.Number}.{disk.Sequence}.{partition.Bytes}.disk";

    private static void AttachLoop(Disk disk, Partition partition)
    {
        string backing = MakeFile(BackingFileOf(disk, partition), disk.Number);
        for (int attempt = 1; ; attempt++)
        {
            string free = Path.GetFileName(SystemTool.Run("losetup", "--find").Split(' ')[0]);
            string file = MakeFile($"{LoopFolder}/{partition.Id}", File.ReadAllText($"/sys/block/{free}/dev").Trim());
            try
            {
                SystemTool.Run(
                    "losetup",
                    "--direct-io=on",
                    string.Create(CultureInfo.InvariantCulture, $"--sector-size={disk.SectorBytes}"),
                    string.Create(CultureInfo.InvariantCulture, $"--offset={partition.Start}"),
                    string.Create(CultureInfo.InvariantCulture, $"--sizelimit={partition.Bytes}"),
                    file,
                    backing
                );
                return;
            }
            catch (OperatorException) when (attempt < LoopAttempts)
            {
                // Another process may have taken this loop device just now.
            }
            finally
            {
                File.Delete(file);
            }
        }
    }

    private static void CloseAllBut(Disk disk, PartitionTable? before, IReadOnlyList<Partition> staying)
    {
        AwaitUdev();
        foreach (Partition old in before?.Partitions ?? [])
        {
            if (!staying.Any(one => one.Id == old.Id && one.Bytes == old.Bytes))
            {
                CryptDevices.Close(old);
                CloseLoop(disk, old);
            }
        }

        foreach (KernelPartition known in disk.Partitions.Where(known => !staying.Any(one => IsSame(known, one))))
        {
            Remove(disk, known);
        }
    }

    private static void Add(Disk disk, Partition partition)
    {
        // partx reads the table by itself, and may give up at a bad sector. addpart only tells the kernel.
        ToolResult partx = SystemTool.TryRun("partx", "--add", $"--nr={partition.Number}", disk.Path);
        try
        {
            if (Find(disk, partition) is null)
            {
                SystemTool.Run(
                    "addpart",
                    disk.Path,
                    $"{partition.Number}",
                    $"{partition.Start / 512}",
                    $"{partition.Bytes / 512}"
                );
            }
        }
        catch (OperatorException e)
        {
            throw new OperatorException($"{partx.Errors}\n{e.Message}".Trim(), e);
        }
    }

    private static void Remove(Disk disk, KernelPartition known)
    {
        if (known.Start is null)
        {
            string[] number = known.Device.Number.Split(':');
            SystemTool.Run("dmsetup", "remove", "--major", number[0], "--minor", number[1]);
        }
        else
        {
            SystemTool.Run("partx", "--delete", $"--nr={known.Number}", disk.Path);
        }
    }

    private static Disk RequireUnused(Disk disk, Disk loop)
    {
        Disk file = loop with { Path = MakeFile($"{LoopFolder}/{loop.KernelName}", loop.Number) };
        return file.FindClaim() is { } user ? throw new OperatorException($"{disk.Path} is in use: {user}") : file;
    }

    // When a disk is closed after a write, udev has the kernel read its table again, and the partitions may come back
    // under other numbers.
    private static void AwaitUdev()
    {
        if (File.Exists("/run/udev/control"))
        {
            try
            {
                SystemTool.Run("udevadm", "settle", s_isUdevStuck ? "--timeout=2" : "--timeout=15");
            }
            catch (OperatorException)
            {
                // Some other disk keeps udev busy. Should ours be affected, the next step fails and says so.
                s_isUdevStuck = true;
            }
        }
    }
}
