using Storage.Machine.Disks;
using Storage.Machine.Smart;
using Storage.Messaging;
using Storage.Nodes.Results;
using Storage.ObjectStore.Device;

namespace Storage.Nodes.Osds;

/// <summary>Lists this machine's disks for operators: what they hold, how fast they sync, and their health.</summary>
public static class DiskInventory
{
    // An SSD with capacitors answers from its memory in well under this; one without writes its flash first.
    private static readonly TimeSpan s_slowSync = TimeSpan.FromMicroseconds(500);

    /// <summary>Whole disks of a useful size that hold nothing and that nobody uses.</summary>
    public static IEnumerable<Disk> FindEmpty() => FindEmpty(Disk.In(), new DeviceUsers().Find);

    /// <summary>Lists all disks.</summary>
    /// <param name="names">Names the OSDs whose stores are found; null if no cluster can be asked.</param>
    /// <param name="measures">Whether empty disks are measured, by writing the zeroes that they hold.</param>
    /// <param name="report">Is told why a disk cannot be measured.</param>
    public static ListedDisk[] List(DiskAdmission? names, bool measures, Action<string> report)
    {
        var users = new DeviceUsers();
        return
        [
            .. from found in DiskSurvey.Take().Disks
            let disk = found.Disk
            let content = (names is null ? found.Finding.What : names.Describe(found)) ?? DescribeUse(users.Find(disk))
            let sync = content is null && measures && !disk.IsRemote ? TryMeasure(disk, report) : null
            select new ListedDisk
            {
                Device = disk.Path,
                Bytes = disk.Bytes,
                Model = disk.Model,
                Serial = disk.Serial,
                Rotational = disk.IsRotational,
                SyncWriteUs = sync?.TotalMicroseconds,
                Content = content,
                Warning =
                    disk.IsRemote && content is null ? "another machine may use it, so --all-empty leaves it out"
                    : sync > s_slowSync && !disk.IsRotational
                        ? "syncs like a consumer SSD: every write will wait for that"
                    : null,
            },
        ];
    }

    /// <summary>Saves the list of empty disks for the OSDs to report. Needs root. Unlike <see cref="FindEmpty()"/> it
    /// opens no disk exclusively, which could disturb an administrator who is formatting that disk.</summary>
    public static void SaveEmpty() =>
        new EmptyDiskFile(SmartSource.Installed.Folder).Save(
            from disk in FindEmpty(Disk.In(), new DeviceUsers().FindWithoutOpening)
            select new EmptyDisk(disk.Path, disk.Bytes, $"{disk.Model} {disk.Serial}".Trim())
        );

    /// <summary>Checks the key headers of a node's encrypted OSDs, and saves the verdicts for them. Needs root.
    /// </summary>
    public static void CheckKeyHeaders(string nodeFolder)
    {
        foreach (Guid store in Directory.GetDirectories(nodeFolder, "osd.*").Select(OsdDisk.IdOf).OfType<Guid>())
        {
            if (DiskSurvey.Search(store, needsDatabase: false).PartsOf(store) is { AreEncrypted: true } parts)
            {
                new KeyHeaders(SmartSource.Installed.Folder).Check(
                    store,
                    from part in parts.All
                    where part.Partition is { IsEncrypted: true }
                    select (part.Disk.Path, part.Partition!)
                );
            }
        }
    }

    /// <summary>Reads the SMART data of the disks of a node's OSDs, and saves it for them. Needs root.</summary>
    public static async Task<SmartReading[]> ReadSmartAsync(string nodeFolder, CancellationToken cancellation)
    {
        DiskHealth[] disks = await Task.WhenAll(
            Directory
                .GetDirectories(nodeFolder, "osd.*")
                .SelectMany(PhysicalDisks.OfOsd)
                .Distinct(StringComparer.Ordinal)
                .Order(StringComparer.Ordinal)
                .Select(name => SmartSource.Installed.AskAsync(name, saves: true, cancellation))
        );
        return
        [
            .. disks.Select(disk => new SmartReading
            {
                Device = disk.Device,
                Model = disk.Model,
                Serial = disk.Serial,
                State = disk.Condition.ToString().ToLowerInvariant(),
                Detail = disk.Detail,
            }),
        ];
    }

    internal static IEnumerable<Disk> FindEmpty(Disk[] disks, Func<Disk, string?> findUser) =>
        from found in DiskSurvey.Read(disks.Where(disk => disk.IsPlain && disk.Bytes >= 128 << 20 && !disk.IsHeld))
        where found.Finding.What is null && findUser(found.Disk) is null
        select found.Disk;

    private static string? DescribeUse(string? user) => user is null ? null : $"in use: {user}";

    private static TimeSpan? TryMeasure(Disk disk, Action<string> report)
    {
        try
        {
            return RawDisk.MeasureSync(disk.Path);
        }
        catch (IOException e)
        {
            report(e.Message);
            return null;
        }
    }
}
