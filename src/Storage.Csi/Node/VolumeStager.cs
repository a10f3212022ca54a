using Microsoft.Extensions.Logging;
using Storage.MappedVolumes;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Node;

/// <summary>Maps a volume and mounts it at its staging path, and undoes both. The caller lets one call at a time work
/// on a volume.</summary>
internal sealed class VolumeStager(NodeHost host)
{
    private readonly FileSystemMounter _mounter = new(host);

    /// <summary>Stages a volume unless it is staged and works. A call that fails leaves no map of its own behind,
    /// because Kubernetes does not unstage what it has failed to stage.</summary>
    public async Task StageAsync(StageRequest request, CancellationToken cancellation)
    {
        if (await FindWorkingAsync(request, cancellation) is null)
        {
            await StageAnewAsync(request, cancellation);
        }
        else
        {
            await _mounter.FillDeviceAsync(request.Path); // the call that mounted it may have been cut off
        }
    }

    /// <summary>The map of a staged volume that works. Any other volume is staged first.</summary>
    public async Task<MappedVolume> EnsureStagedAsync(StageRequest request, CancellationToken cancellation) =>
        await FindWorkingAsync(request, cancellation) ?? await StageAnewAsync(request, cancellation);

    /// <summary>Unmounts and unmaps a volume, unless it is staged at another path. This needs no cluster if the map has
    /// failed.</summary>
    /// <exception cref="RpcException">It is still published.</exception>
    public async Task UnstageAsync(VolumeId volume, string path, CancellationToken cancellation)
    {
        MappedVolume? map = host.Maps.Find(volume);
        string[] devices = host.DevicesOf(map);
        MountTable table = host.Mounts.Read();
        if (table.Elsewhere(devices, MountPointsIn(path)) is not [var other, ..])
        {
            await RemoveAsync(volume, path, map?.State == MapState.Failed, cancellation);
        }
        else if (MountPointsIn(path).Any(point => devices.Contains(table.At(point)?.Device)))
        {
            throw CsiErrors.Precondition($"volume {volume} is still mounted at {other.Path}: unpublish it first");
        }
    }

    private static string[] MountPointsIn(string path) => [path, NodePaths.DeviceIn(path)];

    // Returns the map if the volume is staged and works. Otherwise it removes what an earlier stage has left.
    private async Task<MappedVolume?> FindWorkingAsync(StageRequest request, CancellationToken cancellation)
    {
        if (host.Maps.Find(request.Volume) is not { } map)
        {
            return null;
        }

        MountTable table = host.Mounts.Read();
        MountEntry? mount = MountPointsIn(request.Path)
            .Select(table.At)
            .FirstOrDefault(mount => mount?.Device is { } device && device == map.Device);
        if (map.State == MapState.Waiting)
        {
            map = await host.Maps.MapAsync(request.Volume, map.IsReadOnly, map.BlockSize, null, cancellation);
        }

        string? failure = await FindFailureAsync(map, mount);
        if (mount is not null && failure is null)
        {
            RefuseOtherCapability(request, map, mount);
            return map;
        }

        // The number of a device that is unmapped goes to the next volume, which a node that is still bound would open.
        if (table.Elsewhere(host.DevicesOf(map), MountPointsIn(request.Path)) is [var other, ..])
        {
            throw CsiErrors.Precondition(
                $"volume {request.Volume} {(failure is null ? "" : $"has failed on this node ({failure}), and ")}is "
                    + $"still mounted at {other.Path}. Delete the pods that use it here; it is then mounted anew."
            );
        }

        try
        {
            await RemoveAsync(request.Volume, request.Path, failure is not null, cancellation);
        }
        catch (MapException e) when (e.Problem == MapProblem.InUse)
        {
            // A process still uses the file system. A second mount joins that one.
            host.Log.LogInformation("The map of volume {Volume} is used again: {Reason}", request.Volume, e.Message);
        }

        return null;
    }

    // A map may learn of a fence only from its next request, and a mounted file system answers from its cache.
    private async Task<string?> FindFailureAsync(MappedVolume map, MountEntry? mount)
    {
        if (map.State != MapState.Live)
        {
            return map.Problem ?? "it has no device";
        }

        try
        {
            await host.Disks.IsZeroAsync(map.Device!, 0, 1);
            if (mount?.FileSystem is not null)
            {
                await host.Mounts.MeasureAsync(mount.Path);
            }

            return mount is { HasStopped: true } ? "its file system has stopped after an error" : null;
        }
        catch (IOException e)
        {
            return e.Message;
        }
    }

    private static void RefuseOtherCapability(StageRequest request, MappedVolume map, MountEntry mount)
    {
        bool isReadOnly = mount.FileSystem is null ? map.IsReadOnly : mount.IsReadOnly;
        if (
            request.Access.IsBlock != (mount.FileSystem is null)
            || mount.FileSystem != (request.Access.FileSystem ?? mount.FileSystem)
            || isReadOnly != request.Options.IsReadOnly
        )
        {
            throw CsiErrors.Exists(
                $"volume {request.Volume} is staged at {request.Path} as {mount.FileSystem ?? "a raw device"}, "
                    + $"{(isReadOnly ? "read-only" : "for writing")}: unstage it first"
            );
        }
    }

    private async Task<MappedVolume> StageAnewAsync(StageRequest request, CancellationToken cancellation)
    {
        foreach (string path in MountPointsIn(request.Path))
        {
            if (await host.ClearAsync(path, null) is not null)
            {
                throw CsiErrors.Exists($"something else than volume {request.Volume} is mounted at {path}");
            }
        }

        // The note of a format that was cut off would later let mkfs overwrite what the raw device's user has written.
        if (
            request is { Access.IsBlock: true, IsDeviceReadOnly: false }
            && await host.Records.IsFormattingAsync(request.Volume, cancellation)
        )
        {
            await host.Records.SetFormattingAsync(request.Volume, false, cancellation);
        }

        MappedVolume map = await MapAsync(request, cancellation);
        try
        {
            await (
                request.Access.IsBlock
                    ? host.Mounts.BindAsync(map.Device!, request.MountPoint, MountFlags.None)
                    : _mounter.MountAsync(request, map, cancellation)
            );
            return map;
        }
        catch
        {
            await UndoAsync(request);
            throw;
        }
    }

    private async Task<MappedVolume> MapAsync(StageRequest request, CancellationToken cancellation)
    {
        bool isEncrypted = await host.Records.IsEncryptedAsync(request.Volume, cancellation);
        if (isEncrypted && request.Passphrase is null)
        {
            throw CsiErrors.Invalid(
                $"volume {request.Volume} is encrypted, so it needs a node-stage secret with the key "
                    + $"'{CsiKeys.Passphrase}'. If it has one, delete the pod, so that the volume is staged again."
            );
        }

        // Two nodes that wrote parts of one encrypted sector could undo each other's write.
        int blockSize = isEncrypted && request.Access.Mode == Mode.MultiNodeMultiWriter ? 4096 : 512;
        try
        {
            return await host.Maps.MapAsync(
                request.Volume,
                request.IsDeviceReadOnly,
                blockSize,
                isEncrypted ? request.Passphrase : null,
                cancellation
            );
        }
        catch (MapException e) when (isEncrypted && e.Problem == MapProblem.Invalid)
        {
            throw CsiErrors.Invalid(
                $"{e.Message.TrimEnd('.')}. Check the key '{CsiKeys.Passphrase}' of the node-stage secret; a line "
                    + "break at its end counts too."
            );
        }
    }

    private async Task UndoAsync(StageRequest request)
    {
        try
        {
            await UnstageAsync(request.Volume, request.Path, CancellationToken.None);
        }
        catch (IOException e)
        {
            host.Log.LogWarning("Volume {Volume} stays mapped after a failure: {Reason}", request.Volume, e.Message);
        }
    }

    private async Task RemoveAsync(VolumeId volume, string path, bool hasFailed, CancellationToken cancellation)
    {
        MappedVolume? map = host.Maps.Find(volume);

        // While a file system is mounted on the folder, a file called "device" in it would be a user's.
        if (
            await host.ClearAsync(path, map, hasFailed) is null
            && await host.ClearAsync(NodePaths.DeviceIn(path), map, hasFailed) is null
        )
        {
            host.Mounts.RemoveMountPoint(NodePaths.DeviceIn(path));
        }

        if (host.DevicesOf(map) is [_, var view])
        {
            await host.Disks.RemoveViewAsync(view);
        }

        // The unmount may have been the first to find that this node was fenced.
        hasFailed |= host.Maps.Find(volume)?.State == MapState.Failed;
        try
        {
            await host.Maps.UnmapAsync(volume, hasFailed, cancellation);
        }
        catch (MapException e) when (e.Problem == MapProblem.InUse && host.Mounts.Read().At(path) is null)
        {
            // A container that was started with the host's folders but without mount propagation, as monitoring
            // agents often are, has a copy of the mount that the unmount has not reached.
            host.Mounts.RenewMountPoint(path);
            await host.Maps.UnmapAsync(volume, force: false, cancellation);
        }
    }
}
