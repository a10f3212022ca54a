using System.Text;
using Storage.Reactor.Files;

namespace Storage.MappedVolumes.Host;

/// <summary>
/// The links to mapped disks. They are made here, so they exist without udev and as soon as a map returns. udev is told
/// of them too, because systemd mounts only through links that udev knows, and udev adds those for partitions.
/// </summary>
/// <param name="root">The root of the file system.</param>
internal sealed class DeviceLinks(string root)
{
    private readonly string _forUdev = Path.Join(root, MapRegistry.DefaultFolder, "udev");

    /// <summary>The link for a map's name, below <c>/dev</c>.</summary>
    public static string NameLinkOf(MapRecord record) =>
        $"storage/{record.Name.Pool}/{record.Name.Name}{(record.Name.Snapshot is { } snapshot ? $"@{snapshot}" : "")}";

    /// <summary>The link that users are shown.</summary>
    public static string BestOf(MapRecord record) => $"/dev/{All(record)[^1]}";

    /// <summary>Points a map's links to its disk.</summary>
    public void Create(MapRecord record, string disk)
    {
        foreach (string link in All(record))
        {
            string path = Path.Combine(root, "dev", link);
            string target = TargetOf(path, disk);
            if (KernelFiles.TryReadLink(path) != target)
            {
                Directory.CreateDirectory(Path.GetDirectoryName(path)!);
                File.Delete(path);
                File.CreateSymbolicLink(path, target);
            }
        }

        // The sequence number keeps a later disk of the same name from getting these links.
        string system = Path.Combine(root, "sys/block", disk);
        Directory.CreateDirectory(_forUdev);
        WholeFile.Replace(
            Path.Combine(_forUdev, $"{disk}.{KernelFiles.TryRead($"{system}/diskseq")}"),
            Encoding.UTF8.GetBytes(PropertiesOf(record))
        );
        foreach (string device in KernelFiles.List(system, disk + "p*").Prepend(system))
        {
            try
            {
                KernelFiles.Write($"{device}/uevent", "change");
            }
            catch (IOException)
            {
                // A container's /sys is read-only, or the partition is gone. The links above stand all the same.
            }
        }
    }

    /// <summary>Removes a map's links, and the folders that are empty then.</summary>
    public void Remove(MapRecord record)
    {
        foreach (string file in KernelFiles.List(_forUdev))
        {
            if (KernelFiles.TryRead(file) == PropertiesOf(record).TrimEnd('\n'))
            {
                File.Delete(file);
            }
        }

        foreach (string path in All(record).Select(link => Path.Combine(root, "dev", link)))
        {
            if (KernelFiles.TryReadLink(path) is not null)
            {
                File.Delete(path);
            }
        }

        // The folder of a namespace would stand in the way of a volume with the same name.
        string folder = Path.GetDirectoryName(Path.Combine(root, "dev", NameLinkOf(record)))!;
        if (record.Name.Namespace is not null && Directory.Exists(folder) && KernelFiles.List(folder) is [])
        {
            Directory.Delete(folder);
        }
    }

    /// <summary>Removes those of a map's links that lead to a disk.</summary>
    public void RemoveIfTo(MapRecord record, string disk)
    {
        foreach (string path in All(record).Select(link => Path.Combine(root, "dev", link)))
        {
            if (KernelFiles.TryReadLink(path) == TargetOf(path, disk))
            {
                File.Delete(path);
            }
        }
    }

    private string TargetOf(string link, string disk) =>
        Path.GetRelativePath(Path.GetDirectoryName(link)!, Path.Combine(root, "dev", disk));

    private static string[] All(MapRecord record) =>
        [$"disk/by-id/storage-{record.Key}", .. record.HasNameLink ? [NameLinkOf(record)] : Array.Empty<string>()];

    private static string PropertiesOf(MapRecord record) =>
        $"STORAGE_ID={record.Key}\n" + (record.HasNameLink ? $"STORAGE_LINK={NameLinkOf(record)}\n" : "");
}
