using Storage.Coding;
using Storage.ObjectStore.Device;

namespace Storage.Machine.Disks;

/// <summary>A disk, and what is on it.</summary>
/// <param name="Disk">The disk.</param>
/// <param name="Finding">What its first and last bytes show.</param>
/// <param name="Table">Its table, if an OSD has a partition in it.</param>
public sealed record SurveyedDisk(Disk Disk, DiskFinding Finding, PartitionTable? Table)
{
    /// <summary>It did not answer, or sfdisk is missing. So it may hold an OSD, and must not be written.</summary>
    public bool IsUnread { get; init; }

    /// <summary>The OSDs that it holds a part of.</summary>
    public IEnumerable<Guid> Stores => Table?.Stores ?? (Finding.Store is { } store ? [store] : []);

    /// <summary>Whether it holds journals and databases of OSDs whose data is elsewhere.</summary>
    public bool IsFast => Table?.Partitions.All(one => one.Role != PartRole.Data) == true;
}

/// <summary>Where one part of an OSD lies.</summary>
/// <param name="On">The disk.</param>
/// <param name="Partition">Null for data that takes the whole disk, as up to release 1.3.</param>
public sealed record OsdPart(SurveyedDisk On, Partition? Partition)
{
    /// <summary>The disk that this was found on.</summary>
    public Disk Disk => On.Disk;

    /// <summary>The MAJOR:MINOR of its device, which is made now if there is none.</summary>
    internal string Open() => Partition is null ? Disk.Number : PartitionDevices.Open(Disk, Partition);
}

/// <summary>The parts of an OSD that this machine has; null for each that it has not.</summary>
public sealed record OsdParts(OsdPart? Data, OsdPart? Database, OsdPart? Journal);

/// <summary>What the disks of this machine hold, at one moment. Devices are found by their content, never by their
/// names.</summary>
public sealed class DiskSurvey(IReadOnlyList<SurveyedDisk> all)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(15);

    /// <summary>All disks but the partitions of OSDs' disks.</summary>
    public IReadOnlyList<SurveyedDisk> Disks { get; } =
    [.. all.Where(one => !all.Any(other => other.Table is not null && other.Disk.Number == one.Disk.ParentNumber))];

    /// <summary>The OSDs that have a part here.</summary>
    public IEnumerable<Guid> Stores => Usable.SelectMany(one => one.Stores).Distinct();

    /// <summary>A sentence about the disks that could not be read, any of which may hold a part that seems to be lost;
    /// null if all were read.</summary>
    public string? UnreadWarning =>
        Disks.Where(one => one.IsUnread).Select(one => one.Disk.Path).ToArray() is [_, ..] paths
            ? $"{string.Join(", ", paths)} could not be read just now, and may hold it."
            : null;

    // Of a disk with several paths, only the device that is made of them counts.
    private IEnumerable<SurveyedDisk> Usable => Disks.Where(one => !one.Disk.IsHeld);

    /// <summary>Reads all disks, each on a thread of its own: one that hangs must not keep the others' OSDs from
    /// starting.</summary>
    /// <param name="named">Disks that may have no file in <c>/dev</c> itself.</param>
    public static DiskSurvey Take(params IEnumerable<Disk> named)
    {
        Disk[] disks =
        [
            .. named.Concat(Disk.In().Where(disk => !PartitionDevices.IsStandIn(disk))).DistinctBy(disk => disk.Number),
        ];
        Task<SurveyedDisk>[] reads =
        [
            .. disks.Select(disk =>
                Task.Factory.StartNew(() => Read(disk), default, TaskCreationOptions.LongRunning, TaskScheduler.Default)
            ),
        ];
        Task.WaitAll(reads, s_patience);
        return new DiskSurvey([
            .. disks.Select(
                (disk, at) =>
                    reads[at].IsCompleted
                        ? reads[at].Result
                        : new SurveyedDisk(disk, new DiskFinding("who knows what: it does not answer"), null)
                        {
                            IsUnread = true,
                        }
            ),
        ]);
    }

    /// <summary>Finds out what a disk holds, and changes nothing. A partition table that cannot be read is a finding,
    /// not an error.</summary>
    public static SurveyedDisk Read(Disk disk)
    {
        DiskFinding found = disk.Inspect();
        if (found.What?.Contains("GPT", StringComparison.Ordinal) != true)
        {
            return new SurveyedDisk(disk, found, null);
        }

        try
        {
            return PartitionTable.Read(disk.Path, disk.Bytes) is { } table && table.Stores.Any()
                ? new SurveyedDisk(disk, new DiskFinding("an OSD's store"), table)
                : new SurveyedDisk(disk, found, null);
        }
        catch (OperatorException e)
        {
            return new SurveyedDisk(disk, new DiskFinding($"{found.What} that cannot be read ({e.Message})"), null)
            {
                IsUnread = e.InnerException is System.ComponentModel.Win32Exception,
            };
        }
    }

    /// <summary>What is on a disk that <see cref="Take"/> was given; null if it is a part of an OSD's disk.</summary>
    public SurveyedDisk? Of(Disk disk) =>
        PartitionDevices.IsStandIn(disk) ? null : Disks.FirstOrDefault(one => one.Disk.Number == disk.Number);

    /// <summary>The disks that hold anything of an OSD, also a copy that is unfinished or outdated.</summary>
    public IEnumerable<SurveyedDisk> Holding(Guid store) => Usable.Where(one => one.Stores.Contains(store));

    /// <summary>Finds the parts of an OSD.</summary>
    /// <exception cref="OperatorException">Two disks hold the same part.</exception>
    public OsdParts PartsOf(Guid store)
    {
        OsdPart[] parts =
        [
            .. from disk in Holding(store)
            from partition in disk.Table?.Partitions.Where(one => one.Store == store) ?? new Partition?[] { null }
            where partition?.Generation != Partition.Unfinished
            select new OsdPart(disk, partition),
        ];
        OsdPart? database = Newest(PartRole.Database);
        return new OsdParts(
            Newest(PartRole.Data),
            database,
            Array.Find(parts, part => part.Partition?.Role == PartRole.Journal && part.On == database?.On)
        );

        OsdPart? Newest(PartRole role) =>
            parts
                .Where(part => (part.Partition?.Role ?? PartRole.Data) == role)
                .GroupBy(part => part.Partition?.Generation ?? 1)
                .MaxBy(generation => generation.Key)
                ?.ToArray() switch
            {
                null => null,
                [var only] => only,
                var copies => throw new OperatorException(
                    $"{copies[0].Disk.Path} and {copies[1].Disk.Path} both hold the store {store}: take the copy "
                        + "away, or set up multipath."
                ),
            };
    }
}
