namespace Storage.Csi.Node;

/// <summary>The block devices of this machine. The asynchronous methods may wait for as long as a device does. Failures
/// are <see cref="IOException"/>s.</summary>
internal interface IDisks
{
    /// <summary>Whether a range holds only zeroes. It is read from the device, past the kernel's cache.</summary>
    /// <param name="device">The device.</param>
    /// <param name="offset">Bytes from its start; rounded down to a whole block.</param>
    /// <param name="length">Bytes, which have to lie within the device; rounded up to a whole block.</param>
    Task<bool> IsZeroAsync(string device, long offset, long length);

    /// <summary>Makes the kernel write back and forget what it has cached of a device.</summary>
    Task DropCacheAsync(string device);

    /// <summary>The device's read-only view; null if it has none.</summary>
    string? FindView(string device);

    /// <summary>Makes a second device with the same bytes that refuses writes. A read-only mount of a device's node
    /// would not do that.</summary>
    Task<string> CreateViewAsync(string device, int blockSize);

    /// <summary>Gives a view the size that its device has now.</summary>
    Task ResizeViewAsync(string view);

    /// <summary>Removes a view. One that is open stays until it is closed, but is no longer found.</summary>
    Task RemoveViewAsync(string view);
}

/// <summary>What a device begins with.</summary>
/// <param name="Kind">A file system's type, or other words, such as <c>a gpt partition table</c>.</param>
/// <param name="IsUnfinished">The superblock says that mkfs has not ended.</param>
internal sealed record DiskContent(string Kind, bool IsUnfinished = false);

/// <summary>The programs for ext4 and XFS. They are never interrupted. Failures are <see cref="IOException"/>s.
/// </summary>
internal interface IFileSystems
{
    /// <summary>Says why the kernel does not let this process grow a mounted file system; null if it does.</summary>
    string? WhyNotGrowable(string fileSystem);

    /// <summary>Looks for known signatures. Null does not prove that the device is blank.</summary>
    Task<DiskContent?> ProbeAsync(string device);

    /// <summary>Makes a file system, over whatever the device holds.</summary>
    Task FormatAsync(string device, string fileSystem, long sizeBytes);

    /// <summary>Makes the repairs of an unmounted file system that need no decision.</summary>
    /// <returns>What is worth a line in the log; null if all was well.</returns>
    /// <exception cref="IOException">Errors remain.</exception>
    Task<string?> RepairAsync(string device, string fileSystem);

    /// <summary>Lets a mounted file system fill its device, if it does not yet.</summary>
    Task GrowAsync(string device, string fileSystem, string path);

    /// <summary>The same for an ext4 that is not mounted.</summary>
    Task GrowUnmountedAsync(string device, long sizeBytes);
}
