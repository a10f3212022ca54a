using Storage.Block;

namespace Storage.MappedVolumes.Shares;

/// <summary>What <see cref="ShareMounter.MountAsync"/> is to mount, and how.</summary>
/// <param name="ClusterFolder">The folder with the cluster's description and this machine's identity. It has to stay
/// readable for as long as the share is mounted.</param>
/// <param name="Share">The share's name, or <c>id:UUID</c>.</param>
/// <param name="Path">The mount point. It is made if it is missing, but its parent is not.</param>
public sealed record ShareMountRequest(string ClusterFolder, string Share, string Path)
{
    /// <summary>The gateways refuse all changes from this machine.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary><see cref="ShareMounter.RestoreAsync"/> mounts the share again after a boot.</summary>
    public bool IsPersistent { get; init; }

    /// <summary>How the gateways name this machine; null for its host name.</summary>
    public string? NodeName { get; init; }

    /// <summary>Flags of mount(2). Default: MS_NOSUID and MS_NODEV, since whoever writes to the share could otherwise
    /// become root here.</summary>
    public uint Flags { get; init; } = 2 | 4;

    /// <summary>Further options of the NFS client, with commas between them.</summary>
    public string Options { get; init; } = "";
}

/// <summary>A share that is mounted on this machine, or is meant to be.</summary>
/// <param name="Name">The name that it had when it was mounted.</param>
/// <param name="Uuid">Its lasting identifier.</param>
/// <param name="Path">The mount point.</param>
/// <param name="State">How the mount fares.</param>
public sealed record MountedShare(VolumeName Name, Guid Uuid, string Path, MapState State)
{
    /// <summary>The port of its relay at 127.0.0.1; null for a persistent mount that is absent.</summary>
    public int? Port { get; init; }

    /// <summary>It cannot be changed from this machine.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>The mount comes back after a boot.</summary>
    public bool IsPersistent { get; init; }

    /// <summary>The relay's process; null if there is none that the caller can see.</summary>
    public int? RelayProcess { get; init; }

    /// <summary>What is wrong, and what to do; null if nothing is.</summary>
    public string? Problem { get; init; }
}
