using System.Globalization;
using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.Machine.Disks;

/// <summary>A partition that the kernel knows.</summary>
/// <param name="Number">Its number in the table.</param>
/// <param name="Start">Its first byte; null for one that the device mapper has made, as of a multipath device.</param>
/// <param name="Device">Its device, which may have no file.</param>
public sealed record KernelPartition(int Number, long? Start, Disk Device);

/// <summary>A block device of this machine, as the kernel describes it.</summary>
/// <param name="Path">Its file.</param>
/// <param name="Number">MAJOR:MINOR.</param>
public sealed record Disk(string Path, string Number)
{
    // Memory, removable media, and volumes of a cluster such as this one: a read of those may wait for ever.
    private static readonly string[] s_never = ["ram", "zram", "sr", "fd", "nbd", "rbd", "ublk"];
    private static readonly string[] s_madeOfOthers = ["loop", "dm-", "md", "zd"];

    /// <summary>Its size in bytes, as the kernel sees it now.</summary>
    public long Bytes => 512 * Count("size");

    /// <summary>The kernel's name for it, such as <c>sda</c>, which may change at a boot.</summary>
    public string KernelName => System.IO.Path.GetFileName(Facts);

    /// <summary>The whole disk's model, or a mapped device's name; empty if it has neither.</summary>
    public string Model => FactOfWhole("device/model") ?? Fact("dm/name") ?? "";

    /// <summary>The whole disk's serial number, or else its WWID; empty if it has neither.</summary>
    public string Serial => FactOfWhole("device/serial") ?? FactOfWhole("serial") ?? FactOfWhole("device/wwid") ?? "";

    /// <summary>Model and serial number, or its path if it tells neither; at most 100 characters.</summary>
    public string Label => string.Concat(($"{Model} {Serial}".Trim() is { Length: > 0 } text ? text : Path).Take(100));

    /// <summary>The size of a logical sector in bytes; 512 if the kernel does not tell.</summary>
    public int SectorBytes => int.Parse(FactOfWhole("queue/logical_block_size") ?? "512", CultureInfo.InvariantCulture);

    /// <summary>Differs each time that a disk is connected; empty before Linux 5.15.</summary>
    public string Sequence => FactOfWhole("diskseq") ?? "";

    /// <summary>The file behind a loop device; null for other devices.</summary>
    public string? BackingFile => Fact("loop/backing_file");

    /// <summary>Whether the kernel can make devices of its partitions.</summary>
    public bool TakesPartitions => Fact("ext_range") is not (null or "1");

    /// <summary>MAJOR:MINOR of the disk that it is a partition of; null if it is none.</summary>
    public string? ParentNumber =>
        Fact("partition") is not null ? Fact("../dev")
        : MappedPartitionNumber is not null ? Listed(Facts + "/slaves").FirstOrDefault()?.Number
        : null;

    /// <summary>The partitions that the kernel knows, which may differ from the table on the disk.</summary>
    public IEnumerable<KernelPartition> Partitions =>
        (
            from child in Listed(Facts)
            where child.Fact("partition") is not null
            select new KernelPartition((int)child.Count("partition"), 512 * child.Count("start"), child)
        ).Concat(
            from holder in Listed(Facts + "/holders")
            where holder.MappedPartitionNumber is not null
            select new KernelPartition(holder.MappedPartitionNumber!.Value, null, holder)
        );

    /// <summary>Whether the kernel takes it for a spinning disk.</summary>
    public bool IsRotational => FactOfWhole("queue/rotational") == "1";

    /// <summary>A whole, fixed disk: only such are taken without being named.</summary>
    public bool IsPlain =>
        Fact("partition") is null && Fact("removable") != "1" && Fact("ro") != "1" && !IsOneOf(s_madeOfOthers);

    /// <summary>Another device is made of it, as of each path to a disk that has several.</summary>
    public bool IsHeld => Listed(Facts + "/holders").Any(holder => holder.MappedPartitionNumber is null);

    // kpartx gives its devices an id that begins with "part" and the partition's number.
    private int? MappedPartitionNumber =>
        Fact("dm/uuid")?.Split('-')[0] is ['p', 'a', 'r', 't', .. var text]
        && int.TryParse(text, NumberStyles.None, null, out int number)
            ? number
            : null;

    // The file behind a volume that is mapped by FUSE is named "storage-" and 16 hexadecimal digits.
    private bool IsFuseVolume =>
        FactOfWhole("loop/backing_file")?.Split('/')[^1].Split('-') is ["storage", { Length: 16 } digits]
        && digits.All(char.IsAsciiHexDigit);

    // Kubernetes puts a loop device on the device of each raw volume.
    private bool IsLoopOnVolume =>
        FactOfWhole("loop/backing_file") is { } file
        && At(file) is { } below
        && (below.IsFuseVolume || (below with { Path = "/dev/" + below.KernelName }).IsOneOf(["nbd", "rbd", "ublk"]));

    private string Facts =>
        Directory.Exists("/sys/dev/block/" + Number)
            ? Directory.ResolveLinkTarget("/sys/dev/block/" + Number, returnFinalTarget: true)!.FullName
            : "/sys/dev/block/" + Number;

    /// <summary>All that may hold an OSD, by their files in a folder.</summary>
    public static Disk[] In(string folder = "/dev") =>
        [
            .. from path in Directory.Exists(folder)
                ? Directory.GetFiles(folder).Order(StringComparer.Ordinal)
                : Enumerable.Empty<string>()
            where new FileInfo(path).LinkTarget is null
            let disk = At(path)
            where
                disk is not null
                && !disk.IsOneOf(s_never)
                && !disk.IsFuseVolume
                && !disk.IsLoopOnVolume
                && disk.Bytes > 0
            select disk,
        ];

    /// <summary>The kernel's loop devices, which may have no files.</summary>
    internal static IEnumerable<Disk> Loops() => Listed("/sys/block").Where(disk => disk.IsOneOf(["loop"]));

    /// <summary>The device that a path leads to; null if it leads to none.</summary>
    public static Disk? At(string path) =>
        FileStatus.Of(path)?.BlockDevice is { } number ? new Disk(System.IO.Path.GetFullPath(path), number) : null;

    /// <summary>What is on it; of a disk that cannot be read, that.</summary>
    public DiskFinding Inspect()
    {
        try
        {
            return RawDisk.Inspect(Path);
        }
        catch (IOException e)
        {
            return new DiskFinding($"who knows what: {e.Message}");
        }
    }

    /// <summary>Why it cannot be had alone; null if it can.</summary>
    public string? FindUser()
    {
        try
        {
            BlockFile.Open(Path).Dispose();
            return null;
        }
        catch (IoException e)
        {
            return e.Message;
        }
    }

    // The devices that a folder of sysfs lists.
    private static Disk[] Listed(string folder) =>
        [
            .. from entry in Directory.Exists(folder) ? Directory.GetDirectories(folder) : []
            let number = Read(System.IO.Path.Combine(entry, "dev"))
            where number is not null
            select new Disk("/dev/" + System.IO.Path.GetFileName(entry), number),
        ];

    private long Count(string name) => long.Parse(Fact(name) ?? "0", CultureInfo.InvariantCulture);

    private string? FactOfWhole(string name) => Fact(name) ?? (Fact("partition") is null ? null : Fact("../" + name));

    private string? Fact(string name) => Read(System.IO.Path.Combine(Facts, name));

    private bool IsOneOf(string[] kinds) =>
        kinds.Any(kind => System.IO.Path.GetFileName(Path).StartsWith(kind, StringComparison.Ordinal));

    private static string? Read(string path)
    {
        try
        {
            return File.ReadAllText(path).Trim();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // this kind of device does not tell
        }
    }
}
