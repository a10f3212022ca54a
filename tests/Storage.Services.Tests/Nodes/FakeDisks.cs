using Storage.Machine.Disks;

namespace Storage.Nodes.Tests;

/// <summary>Files that stand in for disks, with a sysfs that describes them.</summary>
internal sealed class FakeDisks : IDisposable
{
    public const long Bytes = 128 << 20;

    private readonly string _root = Directory.CreateTempSubdirectory("storage-disks-").FullName;
    private int _count;

    /// <summary>Adds a blank device.</summary>
    /// <param name="place">Its folder below <c>/sys/devices</c>, which ends in its name.</param>
    /// <param name="facts">The files in that folder, each as <c>NAME=TEXT</c>.</param>
    public Disk Add(string place, params string[] facts)
    {
        var disk = new Disk($"{_root}/{Path.GetFileName(place)}", $"4000:{_count++}") { Sysfs = _root };
        foreach (string fact in (string[])[$"dev={disk.Number}", $"size={Bytes / 512}", .. facts])
        {
            string[] parts = fact.Split('=', 2);
            var file = new FileInfo($"{_root}/devices/{place}/{parts[0]}");
            file.Directory!.Create();
            File.WriteAllText(file.FullName, parts[1] + "\n");
        }

        Directory.CreateDirectory($"{_root}/dev/block");
        Directory.CreateSymbolicLink($"{_root}/dev/block/{disk.Number}", $"../../devices/{place}");
        using FileStream content = File.Create(disk.Path);
        content.SetLength(Bytes);
        return disk;
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);
}
