using Storage.Coding;
using Storage.Machine;
using Storage.Nodes.Processes;
using Storage.ObjectStore.Disk;

namespace Storage.Faults;

/// <summary>A copy of an OSD's store or a monitor's log within the daemon's folder, to which
/// <see cref="FaultKind.OldState"/> returns.</summary>
internal sealed class StoreCopy(DaemonProcess osd)
{
    private static readonly string[] s_names =
    [
        DiskObjectStore.BlockFileName,
        DiskObjectStore.JournalFileName,
        DiskObjectStore.DatabaseName,
        Monitor.MonitorStore.RaftFolder(""),
    ];

    private string Folder => Path.Combine(osd.Folder, "old-state");

    /// <summary>Stops the OSD, copies its store, and starts it again.</summary>
    /// <exception cref="OperatorException">The store does not lie in files, or cannot be copied.</exception>
    public async Task TakeAsync(CancellationToken cancellation)
    {
        string[] parts = [.. s_names.Select(name => Path.Combine(osd.Folder, name)).Where(Path.Exists)];
        if (
            osd.Daemon.Host is not null
            || parts.Length < (osd.Daemon.Role == "mon" ? 1 : 2)
            || parts.Any(part => new FileInfo(part).LinkTarget is not null)
        )
        {
            throw new OperatorException($"{osd.Name} has no store in files of this machine; name an OSD that has.");
        }

        string unfinished = Folder + ".part";
        try
        {
            _ = await osd.StopAsync(cancellation).ConfigureAwait(false);
            Remove(unfinished);
            Directory.CreateDirectory(unfinished);
            SystemTool.Run("cp", ["--archive", "--sparse=always", "--", .. parts, unfinished]);
            Remove(Folder);
            Directory.Move(unfinished, Folder);
        }
        finally
        {
            Remove(unfinished);
            osd.Start();
        }
    }

    /// <summary>Puts the copy back while the OSD does not run. A repetition finishes what was interrupted.</summary>
    public void Restore()
    {
        foreach (string name in s_names.Where(name => Path.Exists(Path.Combine(Folder, name))))
        {
            Remove(Path.Combine(osd.Folder, name));
            Directory.Move(Path.Combine(Folder, name), Path.Combine(osd.Folder, name));
        }

        Remove(Folder);
    }

    private static void Remove(string path)
    {
        if (Directory.Exists(path))
        {
            Directory.Delete(path, recursive: true);
        }

        File.Delete(path);
    }
}
