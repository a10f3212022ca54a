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
    private const int DeepestStack = 8;

    private static readonly string[] s_volumes = ["nbd", "rbd", "ublk"];
    private static readonly string[] s_never = ["ram", "zram", "sr", "fd", .. s_volumes];
    private static readonly string[] s_networked = ["drbd", "etherd", "rnbd", "scini"];
    private static readonly string[] s_madeOfOthers = ["loop", "dm-", "md", "zd"];

    /// <summary>Its size in bytes, as the kernel sees it now.</summary>
    public long Bytes => 512 * Count("size");

    /// <summary>The kernel's name for it, such as <c>sda</c>, which may change at a boot.</summary>
    public string KernelName => System.IO.Path.GetFileName(Facts);

    /// <summary>The whole disk's model, or a mapped device's name; empty if it has neither.</summary>
    public string Model => FactOfWhole("device/model") ?? MapperName ?? "";

    /// <summary>The whole disk's serial number, or else its WWID; empty if it has neither.</summary>
    public string Serial =>
        FactOfWhole("device/serial") ?? FactOfWhole("serial") ?? ScsiSerial ?? FactOfWhole("device/wwid") ?? "";

    /// <summary>Model and serial number, or its path if it tells neither; at most 100 characters.</summary>
    public string Label => string.Concat(($"{Model} {Serial}".Trim() is { Length: > 0 } text ? text : Path).Take(100));

    /// <summary>How an operator finds it: its device, model and serial number. For a logical volume or a RAID, those of
    /// the first disks below it follow.</summary>
    public string Description =>
        string.Join(
            ", on ",
            Stack()
                .Where(disk => disk.Serial.Length > 0 && disk.Serial != Serial)
                .DistinctBy(disk => disk.Serial)
                .Take(2)
                .Prepend(this)
                .Select(disk => $"/dev/{disk.KernelName} {disk.Model} {disk.Serial}".TrimEnd())
        );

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

    /// <summary>Whether the kernel follows each durable write with a flush: the disk has a volatile cache, and no
    /// command that writes through it (FUA).</summary>
    public bool NeedsFlushes => FactOfWhole("queue/write_cache") == "write back" && FactOfWhole("queue/fua") != "1";

    /// <summary>A whole, fixed disk inside this machine: only such are taken without being named.</summary>
    public bool IsPlain =>
        Fact("partition") is null
        && Fact("removable") != "1"
        && Fact("ro") != "1"
        && !IsOneOf(s_madeOfOthers)
        && !Below.Any()
        && !IsRemote;

    /// <summary>It is a volume of a cluster such as this one, or is made of one. Its reads wait for as long as that
    /// cluster is away, and an OSD on it could wait for its own writes.</summary>
    public bool IsClusterVolume => Stack().Any(disk => disk.IsVolumeItself);

    /// <summary>It is reached over a network, as a LUN of a SAN is, so another machine may be using it.</summary>
    public bool IsRemote => Stack().Any(disk => disk.IsVolumeItself || disk.IsRemoteItself);

    /// <summary>Another device is made of it, as of each path to a disk that has several.</summary>
    public bool IsHeld => Listed(Facts + "/holders").Any(holder => holder.MappedPartitionNumber is null);

    /// <summary>Its name in the device mapper; null for other devices.</summary>
    internal string? MapperName => Fact("dm/name");

    /// <summary>Where sysfs is mounted; tests give a folder of their own.</summary>
    internal string Sysfs { get; init; } = "/sys";

    /// <summary>A partition's name in its GPT, as udev or the kernel last saw it; empty if neither knows one.</summary>
    internal string PartitionName =>
        ValueIn(SystemFiles.Read("/run/udev/data/b" + Number), "E:ID_PART_ENTRY_NAME=")
        ?? ValueIn(Fact("uevent"), "PARTNAME=")
        ?? "";

    /// <summary>The device under a loop device; null if there is none. Only the folders of devices are searched, which
    /// include that of Kubernetes' raw volumes, because a path on a dead network file system would never answer.
    /// </summary>
    internal Disk? BackingDevice =>
        BackingFile is { } file
        && (
            file.StartsWith("/dev/", StringComparison.Ordinal)
            || file.Contains("/volumeDevices/", StringComparison.Ordinal)
        )
            ? At(file)
            : null;

    // SATA and SAS disks tell the number on their label in SCSI's page 80h, after a header of four bytes.
    private string? ScsiSerial =>
        FactOfWhole("device/vpd_pg80") is { Length: > 4 } page
        && page[4..].Split('\0')[0].Trim() is { Length: > 0 } serial
        && !serial.AsSpan().ContainsAnyExceptInRange(' ', '~')
            ? serial
            : null;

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

    // The models are those that the gateways tell by NVMe and by SCSI.
    private bool IsVolumeItself =>
        HasKernelName(s_volumes)
        || IsFuseVolume
        || (Fact("device/vendor"), Fact("device/model")) is (_, "Storage Volume") or ("STORAGE", "VOLUME");

    // A SCSI disk lies below its iSCSI session or its Fibre Channel port. An NVMe disk's device is its controller, or
    // with multipath the subsystem, which has a link to each controller.
    private bool IsRemoteItself =>
        HasKernelName(s_networked)
        || Facts.Contains("/session", StringComparison.Ordinal)
        || Facts.Contains("/rport-", StringComparison.Ordinal)
        || SystemFiles
            .List(Facts + "/device", "nvme*")
            .Append(Facts + "/device")
            .Any(controller => SystemFiles.Read(controller + "/transport") is "tcp" or "rdma" or "fc" or "loop");

    // The devices that it is directly made of.
    private IEnumerable<Disk> Below =>
        Fact("partition") is not null && ParentNumber is { } whole ? [this with { Number = whole }]
        : BackingDevice is { } backing ? [backing]
        : Listed(Facts + "/slaves");

    private string Facts =>
        $"{Sysfs}/dev/block/{Number}" is var link && new FileInfo(link).LinkTarget is { } target
            ? System.IO.Path.GetFullPath(target, Sysfs + "/dev/block")
            : link;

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
                && !PartitionDevices.IsStandIn(disk)
                && disk.Bytes > 0
            select disk,
        ];

    /// <summary>The kernel's loop devices, which may have no files.</summary>
    internal static IEnumerable<Disk> Loops() => Listed("/sys/block", "/sys").Where(disk => disk.IsOneOf(["loop"]));

    /// <summary>The devices of the device mapper, which may have no files.</summary>
    internal static IEnumerable<Disk> Mapped() => Listed("/sys/block", "/sys").Where(disk => disk.IsOneOf(["dm-"]));

    /// <summary>The device that a path leads to; null if it leads to none.</summary>
    public static Disk? At(string path) =>
        FileStatus.Of(path)?.BlockDevice is { } number ? new Disk(System.IO.Path.GetFullPath(path), number) : null;

    /// <summary>The device of the file system that holds a path; null if Linux names none, as for ZFS or NFS.</summary>
    public static Disk? Holding(string path) =>
        FileStatus.Of(path) is { } file && new Disk("", file.FileSystemDevice) is { Bytes: > 0 } disk
            ? disk with
            {
                Path = "/dev/" + disk.KernelName,
            }
            : null;

    /// <summary>Why it cannot be opened exclusively; null if it can. <see cref="DeviceUsers"/> knows more.</summary>
    internal string? FindClaim()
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
    private static Disk[] Listed(string folder, string sysfs) =>
        [
            .. from entry in SystemFiles.List(folder)
            let number = SystemFiles.Read(System.IO.Path.Combine(entry, "dev"))
            where number is not null
            select new Disk("/dev/" + System.IO.Path.GetFileName(entry), number) { Sysfs = sysfs },
        ];

    private static string? ValueIn(string? lines, string key) =>
        lines?.Split('\n').FirstOrDefault(line => line.StartsWith(key, StringComparison.Ordinal))?[key.Length..];

    private Disk[] Listed(string folder) => Listed(folder, Sysfs);

    // This device and all that it is made of.
    private IEnumerable<Disk> Stack(int depth = 0) =>
        depth == DeepestStack ? [this] : Below.SelectMany(lower => lower.Stack(depth + 1)).Prepend(this);

    private long Count(string name) => long.Parse(Fact(name) ?? "0", CultureInfo.InvariantCulture);

    private string? FactOfWhole(string name) => Fact(name) ?? (Fact("partition") is null ? null : Fact("../" + name));

    private string? Fact(string name) => SystemFiles.Read(System.IO.Path.Combine(Facts, name));

    private bool HasKernelName(string[] kinds) => (this with { Path = KernelName }).IsOneOf(kinds);

    private bool IsOneOf(string[] kinds) =>
        kinds.Any(kind => System.IO.Path.GetFileName(Path).StartsWith(kind, StringComparison.Ordinal));
}
