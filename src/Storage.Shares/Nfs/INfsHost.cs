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

    /// <summary>Ends the connections whose grants have a <see cref="ShareGrant.Host"/>.</summary>
    void Disconnect(string machine);

    /// <summary>Asks the name service for a user's groups; none for an unknown user. It may take any time.</summary>
    /// <exception cref="IOException">The name service has failed.</exception>
    Task<uint[]> LookUpGroupsAsync(uint user);

    /// <summary>Calls have to wait because of the name service.</summary>
    void NoteGroupsUnknown(string why);

    /// <summary>Counts a read or a write of a file's data that has ended, for metrics and bills.</summary>
    void Count(VolumeOperation operation, int bytes, FileError error, TimeSpan took);
}
