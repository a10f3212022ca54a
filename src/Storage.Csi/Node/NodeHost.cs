using Microsoft.Extensions.Logging;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Shares;

namespace Storage.Csi.Node;

/// <summary>Everything outside the process that the node service uses. The service remembers nothing: each call reads
/// the mount table and the maps, so it goes on wherever an earlier call or an earlier process was cut off.</summary>
internal sealed record NodeHost(
    IMounts Mounts,
    IDisks Disks,
    IFileSystems FileSystems,
    IVolumeMaps Maps,
    IShareMounts Shares,
    IVolumeRecords Records,
    ILogger Log
)
{
    public static NodeHost OfThisMachine(CsiOptions options, ICsiCluster cluster, ILogger log) =>
        new(
            new LinuxMounts(),
            new LinuxDisks(),
            new LinuxFileSystems(),
            new VolumeMaps(options, warning => log.LogWarning("{Warning}", warning)),
            new ShareMounts(options, warning => log.LogWarning("{Warning}", warning)),
            new VolumeRecords(cluster),
            log
        );

    /// <summary>A map's device and its read-only view, as far as they exist.</summary>
    public string[] DevicesOf(MappedVolume? map) =>
        map?.Device is not { } device ? []
        : Disks.FindView(device) is { } view ? [device, view]
        : [device];

    /// <summary>The mount of a volume at a path that was published or staged.</summary>
    /// <exception cref="RpcException">NOT_FOUND: there is none.</exception>
    public (MappedVolume Map, MountEntry Mount) Locate(VolumeId volume, string path)
    {
        if (NodePaths.IsValid(path) && Maps.Find(volume) is { } map)
        {
            string resolved = Mounts.Resolve(path.TrimEnd('/'));
            MountTable table = Mounts.Read();
            if (
                (table.At(resolved) ?? table.At(NodePaths.DeviceIn(resolved))) is { } mount
                && DevicesOf(map).Contains(mount.Device)
            )
            {
                return (map, mount);
            }
        }

        throw CsiErrors.NotFound($"volume {volume} is neither staged nor published at {CsiErrors.Quote(path)}");
    }

    /// <summary>The mount of a share at a path that was published or staged; null if there is none.</summary>
    public (MountedShare Share, MountEntry Mount)? LocateShare(VolumeId volume, string path) =>
        NodePaths.IsValid(path)
        && Shares.FindShare(volume) is { } share
        && Mounts.Read().At(Mounts.Resolve(path.TrimEnd('/'))) is { } mount
        && mount.RelayPort == share.Port
            ? (share, mount)
            : null;

    /// <summary>Unmounts from a path what belongs to a volume, and what a map that is gone has left there.</summary>
    /// <param name="path">The mount point.</param>
    /// <param name="map">The volume's map; null removes only what is left of others.</param>
    /// <param name="evenIfBusy">As for <see cref="IMounts.UnmountAsync"/>.</param>
    /// <returns>The mount that remains; null if the path is free.</returns>
    public async Task<MountEntry?> ClearAsync(string path, MappedVolume? map, bool evenIfBusy = false)
    {
        string[] own = DevicesOf(map);
        while (Mounts.Read().At(path) is { } mount)
        {
            // A failed NBD device that nobody has open is gone, and the next map gets its number and so its node.
            bool isOwn =
                own.Contains(mount.Device)
                || (map is { Device: null } && mount is { Device: not null, FileSystem: null });
            if (!isOwn && (mount.Device is null || Maps.List().SelectMany(DevicesOf).Contains(mount.Device)))
            {
                return mount;
            }

            await Mounts.UnmountAsync(path, evenIfBusy || !isOwn);
        }

        return null;
    }
}
