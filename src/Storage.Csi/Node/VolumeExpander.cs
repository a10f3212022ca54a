using Storage.MappedVolumes;

namespace Storage.Csi.Node;

/// <summary>Lets the device and the file system of a staged volume follow the size that the controller has set.
/// </summary>
internal sealed class VolumeExpander(NodeHost host)
{
    /// <summary>Grows a volume that is staged or published at a path.</summary>
    /// <returns>Bytes of the device.</returns>
    /// <exception cref="RpcException">The volume is smaller than required, or cannot grow while it is in use.
    /// </exception>
    public async Task<long> ExpandAsync(
        VolumeId volume,
        string path,
        long requiredBytes,
        CancellationToken cancellation
    )
    {
        if (host.LocateShare(volume, path) is not null)
        {
            return requiredBytes; // its gateway has grown it
        }

        (MappedVolume map, MountEntry mount) = host.Locate(volume, path);
        if (map.State == MapState.Failed)
        {
            throw NeedsRestart(volume, map.Problem ?? "its device has failed");
        }

        try
        {
            map = await host.Maps.RefreshSizeAsync(volume, cancellation);
        }
        catch (MapException e) when (e.Problem == MapProblem.NotSupported)
        {
            throw NeedsRestart(volume, $"this kernel cannot resize {map.Device}");
        }

        if (map.Size < requiredBytes)
        {
            throw CsiErrors.OutOfRange(
                $"volume {volume} has {map.Size} bytes, not {requiredBytes}: call ControllerExpandVolume first"
            );
        }

        if (mount.FileSystem is { } type)
        {
            await GrowFileSystemAsync(volume, map, type);
        }
        else if (host.DevicesOf(map) is [_, var view])
        {
            await host.Disks.ResizeViewAsync(view);
        }

        return map.Size;
    }

    // With this code the kubelet stops trying until the volume is mounted again.
    private static RpcException NeedsRestart(VolumeId volume, string reason) =>
        CsiErrors.Precondition(
            $"volume {volume} cannot grow while it is in use: {reason}. Stop the pods that use it; it grows when "
                + "they start again."
        );

    private async Task GrowFileSystemAsync(VolumeId volume, MappedVolume map, string type)
    {
        // The caller may name a read-only publication of a volume that is staged for writing.
        MountEntry writable = host.Mounts.Read().Elsewhere([map.Device!]).Find(mount => !mount.IsReadOnly)
            ?? throw CsiErrors.Precondition($"volume {volume} is read-only: it grows when it is mounted for writing");
        try
        {
            await host.FileSystems.GrowAsync(map.Device!, type, writable.Path);
        }
        catch (IOException) when (host.FileSystems.WhyNotGrowable(type) is { } reason)
        {
            throw NeedsRestart(volume, reason);
        }
    }
}
