using System.Globalization;
using Microsoft.Win32.SafeHandles;
using Storage.Machine;
using Storage.Machine.Disks;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.MappedVolumes.Host;

/// <summary>What the kernel tells about disks, which are named as in <c>/sys/block</c>.</summary>
internal interface IBlockDevices
{
    /// <summary>Bytes of a disk; 0 if it is gone.</summary>
    long SizeOf(string disk);

    /// <summary>Whether the kernel refuses writes to a disk.</summary>
    bool IsReadOnly(string disk);

    /// <summary>The disk that a device or a link to one belongs to; null if the path leads to no block device.
    /// </summary>
    string? DiskAt(string path);

    /// <summary>Keeps others from mounting a disk that nobody uses.</summary>
    /// <param name="disk">The disk.</param>
    /// <param name="use">How the disk or one of its partitions is used, such as <c>mounted at /mnt</c>.</param>
    /// <returns>Lets the disk go; null if it is used.</returns>
    IDisposable? TryClaim(string disk, out string? use);

    /// <summary>Unmounts the file systems on a disk and on its partitions.</summary>
    /// <exception cref="OperatorException">One of them is busy.</exception>
    void Unmount(string disk);

    /// <summary>Writes the kernel's caches of all file systems and disks back. It does not end while a disk does not
    /// answer.</summary>
    Task SyncAsync();
}

/// <summary>The disks of this machine.</summary>
internal sealed class BlockDevices : IBlockDevices
{
    private const string OwnMounts = "/proc/self/mountinfo";
    private const string Claimed = "mounted in a container, or claimed by the kernel";

    /// <summary>The names of a disk and of its partitions, as far as a table of mounts has them.</summary>
    public static List<string> ListMountedParts(string disk, string table) =>
        [
            .. from part in PartsOf(disk)
            where FindMount(new() { [part.Key] = part.Value }, table) is not null
            select part.Value,
        ];

    /// <summary>Says who may still write to a disk; null if nobody does. A loop device on it does not count, because
    /// the kubelet makes one for each raw disk only to hold it open.</summary>
    public static string? FindUser(string disk)
    {
        using SafeFileHandle claim = SystemCalls.OpenExclusively($"/dev/{disk}", out int error);
        claim.Close();
        return error == IoError.Busy ? Claimed : FindProcess(PartsOf(disk));
    }

    public long SizeOf(string disk) =>
        KernelFiles.TryRead($"/sys/block/{disk}/size") is { } sectors
            ? long.Parse(sectors, CultureInfo.InvariantCulture) * 512
            : 0;

    public bool IsReadOnly(string disk) => KernelFiles.TryRead($"/sys/block/{disk}/ro") == "1";

    public string? DiskAt(string path)
    {
        if (
            FileStatus.Of(path)?.BlockDevice is not { } number
            || new FileInfo($"/sys/dev/block/{number}").LinkTarget is not { } target
        )
        {
            return null;
        }

        return target.Split('/')[File.Exists($"/sys/dev/block/{number}/partition") ? ^2 : ^1];
    }

    public IDisposable? TryClaim(string disk, out string? use)
    {
        Dictionary<string, string> parts = PartsOf(disk);
        use = FindMount(parts, OwnMounts) ?? FindHolder(disk, parts) ?? FindProcess(parts);
        if (use is not null)
        {
            return null;
        }

        // This also finds swap space, and mounts that other mount namespaces have.
        SafeFileHandle claim = SystemCalls.OpenExclusively($"/dev/{disk}", out int error);
        use = error == IoError.Busy ? Claimed : null;
        return use is null ? claim : null;
    }

    public void Unmount(string disk)
    {
        foreach (string name in ListMountedParts(disk, OwnMounts))
        {
            SystemTool.Run("umount", "--all-targets", $"/dev/{name}");
        }
    }

    public Task SyncAsync() => Task.Run(SystemCalls.Sync);

    // The names of a disk and of its partitions, by their MAJOR:MINOR.
    private static Dictionary<string, string> PartsOf(string disk)
    {
        Dictionary<string, string> parts = [];
        foreach (string folder in KernelFiles.List($"/sys/block/{disk}", disk + "p*").Prepend($"/sys/block/{disk}"))
        {
            if (KernelFiles.TryRead($"{folder}/dev") is { } number)
            {
                parts[number] = Path.GetFileName(folder);
            }
        }

        return parts;
    }

    private static string? FindMount(Dictionary<string, string> parts, string table) =>
        (KernelFiles.TryRead(table) ?? "")
            .Split('\n')
            .Select(line => line.Split(' '))
            .Where(fields =>
                fields.Length > 4
                && (
                    parts.ContainsKey(fields[2])
                    // Btrfs shows a number of its own, but names its device as the source.
                    || (fields[^2].StartsWith("/dev/", StringComparison.Ordinal) && IsOneOf(parts, fields[^2]))
                )
            )
            .Select(fields => $"mounted at {fields[4]}")
            .FirstOrDefault();

    private static string? FindHolder(string disk, Dictionary<string, string> parts) =>
        parts
            .Values.SelectMany(name => KernelFiles.List($"/sys/class/block/{name}/holders"))
            .Concat(
                KernelFiles
                    .List("/sys/block", "loop*")
                    .Where(loop => KernelFiles.TryRead($"{loop}/loop/backing_file") is { } file && IsOneOf(parts, file))
            )
            .Select(holder => $"a part of {Path.GetFileName(holder)} ('lsblk /dev/{disk}' shows it)")
            .FirstOrDefault();

    private static string? FindProcess(Dictionary<string, string> parts) =>
        DeviceUsers.ListOpeners().FirstOrDefault(opener => parts.ContainsKey(opener.Device))?.ToString();

    private static bool IsOneOf(Dictionary<string, string> parts, string path) =>
        FileStatus.Of(path)?.BlockDevice is { } number && parts.ContainsKey(number);
}
