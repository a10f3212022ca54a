using Storage.Coding;
using Storage.Machine.Disks;

namespace Storage.Nodes.Osds;

/// <summary>How large the partitions of an OSD are.</summary>
/// <param name="DataBytes">The store's <c>block</c>.</param>
/// <param name="DatabaseBytes">The file system of its database.</param>
/// <param name="JournalBytes">Its journal on a fast device; 0 if the journal lies within the data partition.</param>
public sealed record DiskLayout(long DataBytes, long DatabaseBytes, long JournalBytes)
{
    /// <summary>A smaller disk has no room for a database that could be worked with.</summary>
    internal const long SmallestShare = 1000 * Grain;

    /// <summary>The most OSDs on one device.</summary>
    public const int MostSplits = 16;

    private const long Grain = PartitionTable.Grain;
    private const long SmallestDatabase = 256 * Grain;
    private const long UsualLeastDatabase = 4L << 30;
    private const long LargestJournal = 1L << 30;
    private const long SmallestData = 128 * Grain;

    /// <summary>Divides a disk, or an OSD's share of it.</summary>
    /// <param name="shareBytes">A multiple of <see cref="PartitionTable.Grain"/>.</param>
    /// <param name="hasFastDevice">Journal and database lie elsewhere.</param>
    /// <param name="databaseBytes">What the operator asks for; null for the rule.</param>
    /// <exception cref="OperatorException">That size is too small, or leaves too little for data.</exception>
    internal static DiskLayout Plan(long shareBytes, bool hasFastDevice, long? databaseBytes)
    {
        long database = (databaseBytes ?? DatabaseFor(shareBytes)) / Grain * Grain;
        if (database < SmallestDatabase)
        {
            throw new OperatorException($"--db-size: a database needs at least {Amount.Bytes(SmallestDatabase)}.");
        }

        if (hasFastDevice)
        {
            return new DiskLayout(
                shareBytes,
                database,
                Math.Clamp(shareBytes / 16 / Grain * Grain, 16 * Grain, LargestJournal)
            );
        }

        return shareBytes - database >= SmallestData
            ? new DiskLayout(shareBytes - database, database, 0)
            : throw new OperatorException(
                $"--db-size {Amount.Bytes(database)} leaves less than {Amount.Bytes(SmallestData)} of "
                    + $"{Amount.Bytes(shareBytes)} for data."
            );
    }

    /// <summary>The size of each of some equal shares of a disk.</summary>
    internal static long ShareOf(long diskBytes, int shares) =>
        PartitionTable.Empty(diskBytes).UsableBytes / shares / Grain * Grain;

    // Block maps take 1.2 GiB for each TiB, and as much again for each snapshot that has a clone of every object: 1.4 %
    // with ten snapshots. Compaction needs the same once more. What is left of 4 % holds indexes and small S3 objects.
    private static long DatabaseFor(long shareBytes) =>
        Math.Max(shareBytes / 25, Math.Clamp(shareBytes / 4, SmallestDatabase, UsualLeastDatabase));
}
