using Storage.Coding;
using Storage.ObjectStore.Device;

namespace Storage.Machine.Disks;

/// <summary>A disk, and what is on it.</summary>
/// <param name="Disk">The disk.</param>
/// <param name="Finding">What its first and last bytes show.</param>
/// <param name="Table">Its table, if an OSD has a partition in it.</param>
public sealed record SurveyedDisk(Disk Disk, DiskFinding Finding, PartitionTable? Table)
{
    /// <summary>It did not answer, or gave an error. So it may hold an OSD, and must not be written.</summary>
    public bool IsUnread { get; init; }

    /// <summary>The OSDs that it holds a part of.</summary>
    public IEnumerable<Guid> Stores => Table?.Stores ?? (Finding.Store is { } store ? [store] : []);

    /// <summary>Whether it holds journals and databases of OSDs whose data is elsewhere.</summary>
    public bool IsFast => Table?.Partitions.All(one => one.Role != PartRole.Data) == true;

    internal static SurveyedDisk Unread(Disk disk, string reason) =>
        new(disk, new DiskFinding($"who knows what: {reason}"), null) { IsUnread = true };
}

/// <summary>Where one part of an OSD lies.</summary>
/// <param name="On">The disk.</param>
/// <param name="Partition">Null for data that takes the whole disk, as up to release 1.3.</param>
public sealed record OsdPart(SurveyedDisk On, Partition? Partition)
{
    /// <summary>The disk that this was found on.</summary>
    public Disk Disk => On.Disk;

    /// <summary>The MAJOR:MINOR of the device with its content, which is made now if there is none.</summary>
    internal string Open(Func<IReadOnlyList<byte[]>> passphrases) =>
        Partition is null ? Disk.Number : CryptDevices.OpenContent(Disk, Partition, passphrases);
}

/// <summary>The parts of an OSD that this machine has; null for each that it has not.</summary>
public sealed record OsdParts(OsdPart? Data, OsdPart? Database, OsdPart? Journal)
{
    /// <summary>Those that this machine has.</summary>
    public IEnumerable<OsdPart> All => ((OsdPart?[])[Data, Database, Journal]).OfType<OsdPart>();

    /// <summary>Whether they are encrypted.</summary>
    public bool AreEncrypted => All.Any(part => part.Partition is { IsEncrypted: true });
}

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
        Usable.Where(one => one.IsUnread).Select(one => one.Disk.Path).ToArray() is [_, ..] paths
            ? $"{string.Join(", ", paths)} could not be read just now, and may hold it."
            : null;

    // Of a disk with several paths, only the device that is made of them counts.
    private IEnumerable<SurveyedDisk> Usable => Disks.Where(one => !one.Disk.IsHeld);

    /// <summary>Reads all disks but the volumes of a cluster. It ends within 15 seconds, whatever they do.</summary>
    /// <param name="named">Disks that may have no file in <c>/dev</c> itself.</param>
    public static DiskSurvey Take(params IEnumerable<Disk> named) =>
        new(Read(named.Concat(Disk.In().Where(disk => !disk.IsClusterVolume))));

    /// <summary>Reads as few disks as it takes to find one OSD. It does not tell what the others hold.</summary>
    /// <param name="store">The OSD's uuid.</param>
    /// <param name="needsDatabase">False for an OSD whose database lies in the node's folder.</param>
    /// <param name="named">Disks that may have no file in <c>/dev</c> itself.</param>
    public static DiskSurvey Search(Guid store, bool needsDatabase = true, params IEnumerable<Disk> named) =>
        Search(store, needsDatabase, [.. named, .. Disk.In()], disks => Read(disks, namesContent: false, s_patience));

    /// <summary>Finds out what one disk holds. A disk that cannot be read is a finding, not an error.</summary>
    public static SurveyedDisk Read(Disk disk) => Read([disk])[0];

    /// <summary>Finds out what some disks hold, within 15 seconds.</summary>
    public static SurveyedDisk[] Read(IEnumerable<Disk> disks) => Read(disks, namesContent: true, s_patience);

    // Each OSD of a node searches at a boot, so the first round leaves out what Linux knows to belong to others. The
    // second is for a table that another machine has changed, and for an OSD that was made on a cluster's volume.
    internal static DiskSurvey Search(
        Guid store,
        bool needsDatabase,
        Disk[] disks,
        Func<IEnumerable<Disk>, SurveyedDisk[]> read
    )
    {
        ILookup<bool, Disk> likely = disks.ToLookup(disk =>
            !disk.IsClusterVolume && PartitionNames.MayHold(disk, store)
        );
        SurveyedDisk[] found = read(likely[true]);
        var survey = new DiskSurvey(found);
        return survey.Holds(store, PartRole.Data) && (!needsDatabase || survey.Holds(store, PartRole.Database))
            ? survey
            : new DiskSurvey([.. found, .. read(likely[false])]);
    }

    internal static SurveyedDisk[] Read(IEnumerable<Disk> wanted, bool namesContent, TimeSpan patience)
    {
        Disk[] disks = [.. wanted.DistinctBy(disk => disk.Number)];
        using var timeLimit = new CancellationTokenSource();
        var reader = new DeviceReader(timeLimit.Token);
        Task<SurveyedDisk>[] probes =
        [
            .. from disk in disks
            let probe = new DiskProbe(disk, (offset, length) => reader.Read(disk.Path, offset, length))
            select Task.Factory.StartNew(
                () => probe.Run(namesContent),
                default,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            ),
        ];
        Task.WaitAll(probes, patience);
        SurveyedDisk[] found =
        [
            .. disks.Zip(probes, (disk, probe) =>
                probe.IsCompleted ? probe.Result : SurveyedDisk.Unread(disk, DeviceReader.Silent)
            ),
        ];
        timeLimit.Cancel();
        return found;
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

        // An interrupted move leaves the old database behind. It must not stand in for a new one that cannot be read.
        if (
            database?.Partition is { } readable
            && Usable.Any(one => one.IsUnread && PartitionNames.HasNewer(one.Disk, readable))
        )
        {
            database = null;
        }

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

    private bool Holds(Guid store, PartRole role) =>
        Holding(store)
            .Any(disk =>
                disk.Table?.Partitions.Any(one =>
                    one.Store == store && one.Role == role && one.Generation != Partition.Unfinished
                )
                ?? role == PartRole.Data
            );
}
