using Storage.Block;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>The groups by which the driver finds the volumes of a snapshot's name without listing any.</summary>
internal sealed class SnapshotGroups(ControllerCall call)
{
    /// <summary>The name that the services take for a group.</summary>
    /// <exception cref="RpcException">The driver's identity may have no groups.</exception>
    public async Task<VolumeName> NameAsync(string name) =>
        (await call.FindHomeAsync())?.Name(GroupOf(name))
        ?? throw CsiErrors.Of(
            StatusCode.PermissionDenied,
            "group snapshots need an identity with 'volumes rw' on a whole pool, and the driver's has only namespaces "
                + "(storage auth caps changes that)"
        );

    public async Task<VolumeGroup?> FindAsync(string name) =>
        await call.FindHomeAsync() is { } home
            ? await call.Store.Groups.GetGroupAsync(home.Name(GroupOf(name)), call.Cancellation).OrNullAsync()
            : null;

    /// <summary>The volumes of a group that still exist.</summary>
    public async Task<IReadOnlyList<VolumeInfo>> ReadMembersAsync(VolumeGroup group) =>
        await call.Store.Groups.ReadGroupAsync(group, call.Cancellation);

    /// <summary>Reserves a snapshot's name for some volumes; may be repeated.</summary>
    /// <exception cref="RpcException">Other volumes have it.</exception>
    public async Task ClaimAsync(string name, IEnumerable<VolumeInfo> volumes)
    {
        // A call that was cut off, and never repeated, has left a group whose volumes may be gone.
        if (await FindAsync(name) is { } earlier && (await ReadMembersAsync(earlier)).Count == 0)
        {
            await RemoveAsync(name);
        }

        try
        {
            await call.Services.Groups.CreateAsync(
                new()
                {
                    Group = (await NameAsync(name)).ToString(),
                    Volumes = { volumes.Select(volume => new VolumeId(volume.Uuid).Reference) },
                },
                call.Caller,
                call.Cancellation
            );
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists)
        {
            throw Taken(name);
        }
    }

    /// <summary>Gives a name free; the volumes and their snapshots stay.</summary>
    public async Task RemoveAsync(string name)
    {
        if (await call.FindHomeAsync() is { } home)
        {
            await call.Services.Groups.RemoveAsync(
                new() { Group = home.Name(GroupOf(name)).ToString() },
                call.Caller,
                call.Cancellation
            );
        }
    }

    /// <summary>Reserves a name for the snapshot of one volume. Without groups, it can only look at the other volumes
    /// of the namespace, as a quota does for each new volume.</summary>
    /// <exception cref="RpcException">Another volume has it.</exception>
    public async Task ClaimAsync(string name, VolumeInfo volume)
    {
        if (await call.FindHomeAsync() is not null)
        {
            await ClaimAsync(name, [volume]);
            return;
        }

        var place = new Place(volume.Name.Pool, volume.Name.Namespace);
        for (string? after = ""; after is not null; )
        {
            (IReadOnlyList<ListedVolume> page, after) = await call.Store.Listing.ReadPageAsync(
                place.Pool,
                place.Prefix,
                after,
                Pages.Largest,
                call.Cancellation
            );
            if (page.Any(other => other.Info?.Snapshots.Find(name) is not null && other.Info.Uuid != volume.Uuid))
            {
                throw Taken(name);
            }
        }
    }

    private static string GroupOf(string name) => VolumeGroup.OfOneSnapshot + name;

    private static RpcException Taken(string name) =>
        CsiErrors.Exists($"the name of snapshot {name} is taken for another source");
}
