using Storage.MappedVolumes;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Node;

/// <summary>Binds a staged volume to the paths of its users. The caller lets one call at a time work on a volume.
/// </summary>
internal sealed class VolumePublisher(NodeHost host, VolumeStager stager)
{
    /// <summary>Publishes a volume at a resolved path, unless it is published there.</summary>
    /// <exception cref="RpcException">The path is taken, or the access mode allows no second one.</exception>
    public async Task PublishAsync(StageRequest request, string target, bool readOnly, CancellationToken cancellation)
    {
        // The kubelet does not stage again if a new pod comes before it has unstaged, not even after a fence. Without
        // this, that pod would get the failed mount, or the node's own empty folder.
        MappedVolume map = await stager.EnsureStagedAsync(request, cancellation);
        MountOptions options = request.Options.ReadOnlyIf(readOnly);
        string[] devices = host.DevicesOf(map);
        if (await host.ClearAsync(target, null) is { } existing)
        {
            bool isReadOnly = request.Access.IsBlock
                ? map.IsReadOnly || existing.Device != map.Device
                : existing.IsReadOnly;
            if (!devices.Contains(existing.Device) || isReadOnly != options.IsReadOnly)
            {
                throw CsiErrors.Exists(
                    $"{target} has another volume, or volume {request.Volume} in another mode: unpublish that first"
                );
            }

            return;
        }

        if (
            !request.Access.IsShared
            && request.Access.Mode != Mode.SingleNodeMultiWriter
            && host.Mounts.Read().Elsewhere(devices, request.MountPoint) is [var other, ..]
        )
        {
            throw CsiErrors.Precondition(
                $"volume {request.Volume} is published at {other.Path}, and its access mode allows no second path"
            );
        }

        if (!request.Access.IsBlock)
        {
            await host.Mounts.BindAsync(request.Path, target, options.Flags);
            return;
        }

        string device =
            !options.IsReadOnly || map.IsReadOnly ? map.Device!
            : devices is [_, var view] ? view
            : await host.Disks.CreateViewAsync(map.Device!, map.BlockSize);

        // The kernel keeps a device's cache while anybody has it open, and does not see what others write meanwhile.
        await host.Disks.DropCacheAsync(device);
        await host.Mounts.BindAsync(device, target, MountFlags.None);
    }

    /// <summary>Unmounts a volume from a resolved path, and removes the path. A mount of anything else stays.</summary>
    public async Task UnpublishAsync(VolumeId volume, string target)
    {
        MappedVolume? map = host.Maps.Find(volume);
        if (await host.ClearAsync(target, map, evenIfBusy: map?.State == MapState.Failed) is null)
        {
            host.Mounts.RemoveMountPoint(target);
        }
    }
}
