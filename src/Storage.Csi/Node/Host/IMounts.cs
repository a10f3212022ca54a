namespace Storage.Csi.Node;

/// <summary>How full a file system is, in bytes or in inodes.</summary>
/// <param name="Total">All that it has.</param>
/// <param name="Used">What is taken.</param>
/// <param name="Available">What a user without privileges can still take.</param>
internal readonly record struct Occupancy(long Total, long Used, long Available);

/// <summary>The mounts of this machine. Each change is one step, which a kill cannot leave half done. The asynchronous
/// methods may wait for as long as a device does, and the others never touch a mounted file system. Failures are
/// <see cref="IOException"/>s.</summary>
internal interface IMounts
{
    MountTable Read();

    /// <summary>An absolute path as the table shows it: with the links in its parent folder followed.</summary>
    string Resolve(string path);

    /// <summary>Mounts a file system on a folder, which is made if it is missing.</summary>
    Task MountAsync(string device, string path, string fileSystem, MountOptions options);

    /// <summary>Shows a mounted folder or a device's node at another path too, which is made if it is missing.
    /// </summary>
    /// <param name="source">The folder or the node.</param>
    /// <param name="path">The new mount point.</param>
    /// <param name="flags">Restrictions beyond those of the source.</param>
    Task BindAsync(string source, string path, MountFlags flags);

    /// <summary>Removes the uppermost mount at a path.</summary>
    /// <param name="path">The mount point.</param>
    /// <param name="evenIfBusy">Processes that still use it keep it until they end.</param>
    Task UnmountAsync(string path, bool evenIfBusy);

    /// <summary>Removes a mount point that is an empty folder or an empty file, if there is one.</summary>
    void RemoveMountPoint(string path);

    /// <summary>Replaces an empty folder by a new one. The kernel then detaches what other mount namespaces have
    /// mounted on it.</summary>
    void RenewMountPoint(string path);

    /// <summary>Asks a mounted file system how full it is. This fails if XFS has shut down.</summary>
    Task<(Occupancy Bytes, Occupancy Inodes)> MeasureAsync(string path);
}
