using Storage.MappedVolumes.Shares;

namespace Storage.Csi.Node;

/// <summary>This machine's mounts of shares, with their relays. Failures are those of <see cref="ShareMounter"/>.
/// </summary>
internal interface IShareMounts
{
    /// <summary>A share's mount; null if it has none. This asks neither the cluster nor the mount.</summary>
    MountedShare? FindShare(VolumeId share);

    /// <summary>Mounts a share, or waits until the relay of its mount runs again.</summary>
    Task<MountedShare> MountShareAsync(
        VolumeId share,
        string path,
        MountOptions options,
        CancellationToken cancellation
    );

    /// <summary>Removes a share's mount, if it has one, and then its relay.</summary>
    Task UnmountShareAsync(VolumeId share, CancellationToken cancellation);
}

/// <summary>The mounts of a <see cref="ShareMounter"/>, under the node's name.</summary>
internal sealed class ShareMounts(CsiOptions driver, Action<string> warn) : IShareMounts
{
    private ShareMounter Mounter => field ??= ShareMounter.OfThisMachine(VolumeMaps.OptionsOf(driver, warn));

    public MountedShare? FindShare(VolumeId share) => Mounter.Find(share.Uuid);

    public Task<MountedShare> MountShareAsync(
        VolumeId share,
        string path,
        MountOptions options,
        CancellationToken cancellation
    ) =>
        Mounter.MountAsync(
            new ShareMountRequest(driver.ClusterFolder, share.Reference, path)
            {
                IsReadOnly = options.IsReadOnly,
                NodeName = driver.NodeName,
                Flags = (uint)options.Flags,
                Options = options.Data,
            },
            cancellation
        );

    public Task UnmountShareAsync(VolumeId share, CancellationToken cancellation) =>
        Mounter.UnmountAsync(share.Reference, force: false, cancellation);
}
