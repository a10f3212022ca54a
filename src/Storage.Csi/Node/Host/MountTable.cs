using System.Text.RegularExpressions;
using Storage.MappedVolumes.Shares;

namespace Storage.Csi.Node;

/// <summary>One mount of this process's mount namespace.</summary>
/// <param name="Path">The mount point.</param>
/// <param name="Device">The mapped or loop device whose file system or node is mounted, as in <c>/dev/nbd0</c>; null
/// for all other mounts.</param>
/// <param name="FileSystem">The file system's type; null for the node of a device.</param>
/// <param name="IsReadOnly">This mount is read-only, whatever other mounts of its file system are.</param>
internal sealed record MountEntry(string Path, string? Device, string? FileSystem, bool IsReadOnly)
{
    /// <summary>Identifies the file that the mount covers. Mount propagation can show one mount under several paths,
    /// which all have the same place.</summary>
    public string Place { get; init; } = Path;

    /// <summary>The port of the relay through which a share is mounted; null for all other mounts.</summary>
    public int? RelayPort { get; init; }

    /// <summary>The file system refuses writes after an error, though it was mounted for writing.</summary>
    public bool HasStopped { get; init; }

    /// <summary>The file system was mounted without a replay of its journal.</summary>
    public bool SkipsJournal { get; init; }
}

/// <summary>The mounts at one moment, oldest first.</summary>
internal sealed partial class MountTable(IReadOnlyList<MountEntry> entries)
{
    /// <summary>Reads the text of <c>/proc/self/mountinfo</c>, which proc(5) describes.</summary>
    public static MountTable Parse(string text)
    {
        string[][] lines = [.. text.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => line.Split(' '))];
        ILookup<string, string[]> byId = lines.ToLookup(fields => fields[0]);
        string? nodes = lines.LastOrDefault(fields => fields[4] == "/dev")?[2];
        return new([.. lines.Select(fields => ParseLine(fields, byId[fields[1]].FirstOrDefault(), nodes))]);
    }

    /// <summary>The uppermost mount at a resolved path; null if there is none.</summary>
    public MountEntry? At(string path) => entries.LastOrDefault(mount => mount.Path == path);

    /// <summary>The mounts of some devices, without those at a path or at another name of that path.</summary>
    public List<MountEntry> Elsewhere(IReadOnlyCollection<string> devices, params string[] paths) =>
        Elsewhere(mount => devices.Contains(mount.Device), paths);

    /// <summary>The same for the mounts that meet a condition.</summary>
    public List<MountEntry> Elsewhere(Func<MountEntry, bool> isWanted, params string[] paths)
    {
        HashSet<string> places = [.. entries.Where(mount => paths.Contains(mount.Path)).Select(mount => mount.Place)];
        return [.. entries.Where(mount => isWanted(mount) && !places.Contains(mount.Place))];
    }

    // Only the file system of /dev has nodes. A tenant can have a folder "loop3" of another tmpfs bound as a subPath.
    private static MountEntry ParseLine(string[] fields, string[]? parent, string? nodesFileSystem)
    {
        (string root, string path) = (fields[3], fields[4]);
        int rest = Array.IndexOf(fields, "-", 6);
        (string type, string source, string[] options) = (fields[rest + 1], fields[rest + 2], fields[^1].Split(','));
        bool isNode = fields[2] == nodesFileSystem;
        string device =
            isNode ? "/dev" + root
            : type is VolumeAccess.Ext4 or VolumeAccess.Xfs ? source
            : "";
        bool isReadOnly = fields[5].Split(',').Contains("ro");
        var line = RelayMount.Parse(fields);
        return new MountEntry(line.Path, OwnDevice().IsMatch(device) ? device : null, isNode ? null : type, isReadOnly)
        {
            Place =
                parent is not null && path.StartsWith(parent[4], StringComparison.Ordinal)
                    ? $"{parent[2]} {parent[3].TrimEnd('/')}{path[parent[4].TrimEnd('/').Length..]}"
                    : path,
            RelayPort = line.RelayPort,
            HasStopped =
                !isNode && !isReadOnly && options.Any(option => option is "ro" or "emergency_ro" or "shutdown"),
            SkipsJournal = options.Contains("norecovery"),
        };
    }

    // The node of a device that is gone keeps its suffix, so that it is never taken for a new device of that number.
    [GeneratedRegex(@"^/dev/(ublkb|nbd|loop)[0-9]+(//deleted)?\z")]
    private static partial Regex OwnDevice();
}
