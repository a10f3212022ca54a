namespace Storage.Machine.Disks;

/// <summary>Draws conclusions from the names of partitions that the kernel and udev remember, which costs no read.
/// </summary>
internal static class PartitionNames
{
    /// <summary>False for a device that is known to belong to other OSDs.</summary>
    public static bool MayHold(Disk disk, Guid store)
    {
        Guid?[] owners = [.. disk.Partitions.Select(one => one.Device).DefaultIfEmpty(disk).Select(OwnerOf)];

        // An OSD's partition is found by its disk's table, and needs no read of its own.
        return OwnerOf(disk) is null && owners.Any(owner => owner is null || owner == store);
    }

    /// <summary>Whether a disk has a partition of the same OSD in a later generation.</summary>
    public static bool HasNewer(Disk disk, Partition partition) =>
        disk.Partitions.Any(one =>
            OwnerOf(one.Device) == partition.Store
            && Partition.GenerationIn(one.Device.PartitionName) > partition.Generation
        );

    private static Guid? OwnerOf(Disk partition) => Partition.StoreIn(partition.PartitionName);
}
