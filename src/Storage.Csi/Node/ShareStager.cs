using Storage.MappedVolumes;
using Storage.MappedVolumes.Shares;

namespace Storage.Csi.Node;

/// <summary>Mounts a share at its staging path, binds it to the paths of its users, and undoes both. The caller lets
/// one call at a time work on a share.</summary>
internal sealed class ShareStager(NodeHost host)
{
    public Task<MountedShare> StageAsync(StageRequest request, CancellationToken cancellation) =>
        host.Shares.MountShareAsync(request.Volume, request.Path, request.Options.ForShare(), cancellation);

    /// <summary>Publishes a share at a resolved path, unless it is published there.</summary>
    /// <exception cref="RpcException">The path is taken.</exception>
    public async Task PublishAsync(StageRequest request, string target, bool readOnly, CancellationToken cancellation)
    {
        // If the staging mount were gone, the pod would get the node's own empty folder.
        MountedShare share = await StageAsync(request, cancellation);
        MountOptions options = request.Options.ReadOnlyIf(readOnly);
        if (await host.ClearAsync(target, null) is not { } existing)
        {
            await host.Mounts.BindAsync(request.Path, target, options.Flags);
        }
        else if (existing.RelayPort != share.Port || existing.IsReadOnly != options.IsReadOnly)
        {
            throw CsiErrors.Exists(
                $"{target} has another volume, or volume {request.Volume} in another mode: unpublish that first"
            );
        }
    }

    /// <summary>Unmounts a share from a resolved path, and removes the path. A mount of anything else stays.</summary>
    public async Task UnpublishAsync(MountedShare share, string target)
    {
        while (host.Mounts.Read().At(target) is { } mount)
        {
            if (mount.RelayPort != share.Port)
            {
                return;
            }

            await host.Mounts.UnmountAsync(target, evenIfBusy: false);
        }

        host.Mounts.RemoveMountPoint(target);
    }

    /// <summary>Unmounts a share and ends its relay, unless it is staged at another path.</summary>
    /// <exception cref="RpcException">It is still published.</exception>
    public async Task UnstageAsync(MountedShare share, string path, CancellationToken cancellation)
    {
        var id = new VolumeId(share.Uuid);
        if (share.Path != path)
        {
            return;
        }

        if (host.Mounts.Read().Elsewhere(mount => mount.RelayPort == share.Port, path) is [var other, ..])
        {
            throw CsiErrors.Precondition($"volume {id} is still mounted at {other.Path}: unpublish it first");
        }

        try
        {
            await host.Shares.UnmountShareAsync(id, cancellation);
        }
        catch (MapException e) when (e.Problem == MapProblem.InUse && host.Mounts.Read().At(path) is null)
        {
            // A container without mount propagation has a copy of the mount that the unmount has not reached.
            host.Mounts.RenewMountPoint(path);
            await host.Shares.UnmountShareAsync(id, cancellation);
        }
    }
}
