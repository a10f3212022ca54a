using Microsoft.Extensions.Logging;
using Storage.MappedVolumes;
using Storage.Reactor;

namespace Storage.Csi.Node;

/// <summary>Brings the file system of a mapped volume up: formats, checks, mounts and grows it.</summary>
internal sealed class FileSystemMounter(NodeHost host)
{
    private readonly VolumeFormatter _formatter = new(host);

    /// <summary>Mounts a volume at its staging path, and does all that has to come before.</summary>
    public async Task MountAsync(StageRequest request, MappedVolume map, CancellationToken cancellation)
    {
        string device = map.Device!;
        string type = await _formatter.EnsureAsync(request, map, cancellation);
        if (!request.Options.IsReadOnly)
        {
            if (await host.FileSystems.RepairAsync(device, type) is { } report)
            {
                host.Log.LogWarning("Volume {Volume}: {Report}", request.Volume, report);
            }

            // Growth after the mount is preferred, because the journal protects it.
            if (host.FileSystems.WhyNotGrowable(type) is not null)
            {
                await host.FileSystems.GrowUnmountedAsync(device, map.Size);
            }
        }

        // Clones have their parent's UUID, and XFS refuses to mount one UUID twice. What ext4 does after an error would
        // be decided by its superblock, which a tenant can write, and which may ask for a panic of the node.
        MountOptions options =
            type == VolumeAccess.Xfs
                ? request.Options.With("nouuid")
                : request.Options.WithDefault("errors=remount-ro");
        try
        {
            await host.Mounts.MountAsync(device, request.Path, type, options);
        }
        catch (IoException e) when (map.IsReadOnly && e.Error.Errno == IoError.ReadOnlyFileSystem)
        {
            // A snapshot of a mounted file system has a journal to replay, which a read-only device does not allow.
            await host.Mounts.MountAsync(device, request.Path, type, options.With("norecovery"));
            host.Log.LogWarning("Volume {Volume} is mounted without a replay of its journal", request.Volume);
        }

        await FillDeviceAsync(request.Path);
    }

    /// <summary>Grows a staged file system that is smaller than its device, as after a restore into a larger claim.
    /// One that cannot grow stays mounted: otherwise its owner could never reach its files again.</summary>
    public async Task FillDeviceAsync(string stagingPath)
    {
        if (
            host.Mounts.Read().At(stagingPath) is { Device: { } device, FileSystem: { } type, IsReadOnly: false }
            && host.FileSystems.WhyNotGrowable(type) is null
        )
        {
            try
            {
                await host.FileSystems.GrowAsync(device, type, stagingPath);
            }
            catch (IOException e)
            {
                host.Log.LogWarning("The file system at {Path} keeps its size: {Reason}", stagingPath, e.Message);
            }
        }
    }
}
