using System.Buffers.Binary;
using Storage.ObjectStore.Disk;

namespace Storage.ObjectStore.Device;

/// <summary>Tells what is on a disk before something else is made there, by the marks that file systems, partition
/// tables and the like leave at fixed places.</summary>
internal static class DiskContent
{
    /// <summary>Bytes that are looked at from the start, and from the end.</summary>
    public const int StartBytes = 256 << 10,
        EndBytes = 128 << 10;

    private const int PartitionTable = 446,
        PartitionEntry = 16,
        PartitionType = 4;

    // The more exact ones first: a FAT file system also has the end mark of a partition table.
    private static readonly (int Offset, byte[] Mark, string Name)[] s_marks =
    [
        (0, "XFSB"u8.ToArray(), "an XFS file system"),
        (0x10040, "_BHRfS_M"u8.ToArray(), "a btrfs file system"),
        (0x438, [0x53, 0xef], "an ext2, ext3 or ext4 file system"),
        (0x400, [0x10, 0x20, 0xf5, 0xf2], "an F2FS file system"),
        (3, "NTFS    "u8.ToArray(), "an NTFS file system"),
        (3, "EXFAT   "u8.ToArray(), "an exFAT file system"),
        (0x52, "FAT32   "u8.ToArray(), "a FAT file system"),
        (0x36, "FAT1"u8.ToArray(), "a FAT file system"),
        (0x8001, "CD001"u8.ToArray(), "an ISO 9660 image"),
        (0, [0x4c, 0x55, 0x4b, 0x53, 0xba, 0xbe], "an encrypted disk (LUKS)"),
        (0x218, "LVM2 001"u8.ToArray(), "a physical volume of LVM"),
        (0, "bluestore block device"u8.ToArray(), "an OSD of Ceph"),
        (0x1000, [0xfc, 0x4e, 0x2b, 0xa9], "a member of a software RAID"),
        (0, [0xfc, 0x4e, 0x2b, 0xa9], "a member of a software RAID"),
        (0xff6, "SWAPSPACE2"u8.ToArray(), "swap space"),
        (0xfff6, "SWAPSPACE2"u8.ToArray(), "swap space"),
        (512, "EFI PART"u8.ToArray(), "a partition table (GPT)"),
        (4096, "EFI PART"u8.ToArray(), "a partition table (GPT)"),
    ];

    /// <summary>Names what is there.</summary>
    /// <param name="start">The first <see cref="StartBytes"/>, or all of a smaller disk.</param>
    /// <param name="end">The last <see cref="EndBytes"/>; empty for a smaller disk.</param>
    /// <returns>For example <c>an XFS file system</c>; null if nothing is known to be there.</returns>
    public static string? Describe(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        // A GPT that was written over a store leaves the first 440 bytes alone.
        if (start.Length >= StoreLimits.BlockSize && Superblock.HasMagic(start) && !HasGpt(start))
        {
            return "an OSD's store";
        }

        if (JournalLabel.HasMagic(start))
        {
            return "an OSD's journal";
        }

        foreach ((int offset, byte[] mark, string name) in s_marks)
        {
            if (start.Length >= offset + mark.Length && start.Slice(offset, mark.Length).SequenceEqual(mark))
            {
                return name;
            }
        }

        return IsZfs(start) ? "a disk of a ZFS pool"
            : EndsWithRaid(end) ? "a member of a software RAID"
            : EndsWithGpt(end, 512) || EndsWithGpt(end, 4096) ? "a partition table (GPT)"
            : HasPartitions(start) ? "a partition table (MBR)"
            : null;
    }

    private static bool HasGpt(ReadOnlySpan<byte> start) =>
        start[512..].StartsWith("EFI PART"u8) || start[StoreLimits.BlockSize..].StartsWith("EFI PART"u8);

    private static bool EndsWithGpt(ReadOnlySpan<byte> end, int sectorBytes) =>
        end.Length >= sectorBytes && end[^sectorBytes..].StartsWith("EFI PART"u8);

    // The first label's array of uberblocks, 1 KiB apart or more.
    private static bool IsZfs(ReadOnlySpan<byte> start)
    {
        for (int at = 128 << 10; at + 8 <= start.Length; at += 1 << 10)
        {
            if (BinaryPrimitives.ReadUInt64LittleEndian(start[at..]) == 0x00bab10c)
            {
                return true;
            }
        }

        return false;
    }

    // Older RAID members have their superblock 64 to 128 KiB or 8 to 12 KiB before the end, at a multiple of 4 KiB.
    private static bool EndsWithRaid(ReadOnlySpan<byte> end)
    {
        for (int at = 0; at + 4 <= end.Length; at += 4096)
        {
            if (BinaryPrimitives.ReadUInt32LittleEndian(end[at..]) == 0xa92b4efc)
            {
                return true;
            }
        }

        return false;
    }

    private static bool HasPartitions(ReadOnlySpan<byte> start)
    {
        if (start.Length < 512 || start[510] != 0x55 || start[511] != 0xaa)
        {
            return false;
        }

        for (int i = 0; i < 4; i++)
        {
            if (start[PartitionTable + (i * PartitionEntry) + PartitionType] != 0)
            {
                return true;
            }
        }

        return false;
    }
}
