using Storage.Coding;
using Storage.Machine.Disks;

namespace Storage.Nodes.Osds;

/// <summary>A disk that may be written.</summary>
/// <param name="Found">The disk as it is.</param>
/// <param name="Kept">Its table with only the partitions that stay; null if all that it holds may go.</param>
public sealed record TargetDisk(SurveyedDisk Found, PartitionTable? Kept)
{
    /// <summary>The disk that the plan is for.</summary>
    public Disk Disk => Found.Disk;

    /// <summary>Its table with more partitions. Writes nothing.</summary>
    /// <exception cref="OperatorException">They do not fit.</exception>
    internal PartitionTable With(params Partition[] added)
    {
        PartitionTable table = Kept ?? PartitionTable.Empty(Disk.Bytes);
        long free = table.UsableBytes - table.Partitions.Sum(one => one.Bytes);
        return added.Aggregate((PartitionTable?)table, (so, one) => so?.With(one))
            ?? throw new OperatorException(
                $"{Disk.Path} has {Amount.Bytes(Math.Max(free, 0))} free, and no place for "
                    + $"{Amount.Bytes(added.Sum(one => one.Bytes))} more. "
                    + (
                        added.Any(one => one.Role == PartRole.Data)
                            ? "'storage disk ls' shows what it holds"
                            : "Choose a smaller --db-size, or another fast device"
                    )
                    + "; --wipe frees what purged OSDs have left there."
            );
    }

    /// <summary>Gives the disk a table that <see cref="With"/> has returned.</summary>
    internal void Write(PartitionTable table)
    {
        // The table of an OSD's disk is written over, never wiped first: after a crash between the two steps, nothing
        // would tell whose disk this is.
        if (Kept is null && !Found.Stores.Any())
        {
            PartitionDevices.Wipe(Disk, Found.Table);
        }

        PartitionDevices.Rewrite(Disk, Found.Table, table);
    }
}

/// <summary>Where the parts of a new OSD go.</summary>
/// <param name="Target">The disk for its data.</param>
/// <param name="ShareBytes">What it takes of that disk, which gives its weight.</param>
/// <param name="Layout">Its partitions; null for the layout of release 1.3, where the data takes the whole disk and the
/// database lies in the node's folder.</param>
/// <param name="Fast">The device for its journal and database; null if they lie beside the data.</param>
public sealed record OsdPlan(TargetDisk Target, long ShareBytes, DiskLayout? Layout, TargetDisk? Fast)
{
    /// <summary>Whether all its partitions are encrypted.</summary>
    public bool IsEncrypted { get; init; }

    /// <summary>The tables of the data disk and the fast device with this OSD. Writes nothing.</summary>
    /// <exception cref="OperatorException">It does not fit.</exception>
    internal (PartitionTable? Data, PartitionTable? Fast) Tables(Guid cluster, Guid store)
    {
        if (Layout is null)
        {
            return (null, null);
        }

        // The data comes last, where it can grow with the disk.
        Partition data = Part(PartRole.Data, Layout.DataBytes),
            database = Part(PartRole.Database, Layout.DatabaseBytes);
        return Fast is null
            ? (Target.With(database, data), null)
            : (Target.With(data), Fast.With(database, Part(PartRole.Journal, Layout.JournalBytes)));

        Partition Part(PartRole role, long bytes) =>
            Partition.Of(cluster, store, role, bytes).WithEncryption(IsEncrypted);
    }

    /// <summary>The same plan, with or without encryption.</summary>
    /// <exception cref="OperatorException">This machine or this layout cannot have it.</exception>
    internal OsdPlan WithEncryption(bool isEncrypted)
    {
        if (isEncrypted && Layout is null)
        {
            throw new OperatorException(
                $"{Target.Disk.Path} can be encrypted only with 1 GiB or more, and after 'storage upgrade finish'."
            );
        }

        if (isEncrypted)
        {
            CryptDevices.Require();
        }

        return this with
        {
            IsEncrypted = isEncrypted,
        };
    }
}
