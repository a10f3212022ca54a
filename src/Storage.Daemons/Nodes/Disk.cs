using System.Globalization;
using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.Daemons.Nodes;

/// <summary>A block device of this machine, as the kernel describes it.</summary>
/// <param name="Path">Its file.</param>
/// <param name="Number">MAJOR:MINOR.</param>
internal sealed record Disk(string Path, string Number)
{
    // Memory, removable media, and volumes of a cluster such as this one: a read of those may wait for ever.
    private static readonly string[] s_never = ["ram", "zram", "sr", "fd", "nbd", "rbd", "ublk"];
    private static readonly string[] s_madeOfOthers = ["loop", "dm-", "md", "zd"];

    public long Bytes => 512 * long.Parse(Fact("size") ?? "0", CultureInfo.InvariantCulture);

    public string KernelName => System.IO.Path.GetFileName(Facts);

    public string Model => Fact("device/model") ?? Fact("dm/name") ?? "";

    public string Serial => Fact("device/serial") ?? Fact("serial") ?? Fact("device/wwid") ?? "";

    public bool IsRotational => (Fact("queue/rotational") ?? Fact("../queue/rotational")) == "1";

    /// <summary>A whole, fixed disk: only such are taken without being named.</summary>
    public bool IsPlain =>
        Fact("partition") is null && Fact("removable") != "1" && Fact("ro") != "1" && !IsOneOf(s_madeOfOthers);

    /// <summary>Another device is made of it, as of each path to a disk that has several.</summary>
    public bool IsHeld =>
        Directory.Exists(Facts + "/holders") && Directory.EnumerateFileSystemEntries(Facts + "/holders").Any();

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
            where disk is not null && !disk.IsOneOf(s_never) && disk.Bytes > 0
            select disk,
        ];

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

    private bool IsOneOf(string[] kinds) =>
        kinds.Any(kind => System.IO.Path.GetFileName(Path).StartsWith(kind, StringComparison.Ordinal));

    private string? Fact(string name)
    {
        try
        {
            return File.ReadAllText(System.IO.Path.Combine(Facts, name)).Trim();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // this kind of device does not tell
        }
    }
}
