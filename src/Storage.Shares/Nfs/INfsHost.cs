using Storage.Block;
using Storage.Files;
using Storage.Gateway;

namespace Storage.Nfs;

/// <summary>What an <see cref="NfsServer"/> needs of the gateway that owns its share.</summary>
public interface INfsHost
{
    /// <summary>The share's name without pool and namespace, under which NFS 3 mounts it.</summary>
    string Name { get; }

    /// <summary>Its paths at the port that all shares have in common.</summary>
    (string Usual, string WithPool) Paths { get; }

    /// <summary>The share's snapshots as they were last read, oldest first.</summary>
    IReadOnlyList<VolumeSnapshot> Snapshots { get; }

    /// <summary>Reads <see cref="Snapshots"/> again, if that is possible now.</summary>
    Task RefreshSnapshotsAsync();

    /// <summary>Opens a snapshot; null if it is gone.</summary>
    ValueTask<ShareDisk?> OpenSnapshotAsync(ulong id);

    /// <summary>Takes a line for the gateway's log, about what has become of a client.</summary>
    void Log(string text);

    /// <summary>Counts a read or a write of a file's data that has ended, for metrics and bills.</summary>
    void Count(VolumeOperation operation, int bytes, FileError error, TimeSpan took);
}
