using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>How a guest comes to use a volume on a hypervisor.</summary>
public enum GuestArrival
{
    /// <summary>It boots, or gets the disk while it runs.</summary>
    Boot,

    /// <summary>It goes on from its saved memory.</summary>
    Resume,

    /// <summary>It arrives by a live migration.</summary>
    Migration,

    /// <summary>It has been using the volume for some time.</summary>
    Running,
}

/// <summary>A volume or snapshot that a guest's disk means.</summary>
/// <param name="Name">Its present name.</param>
/// <param name="Uuid">The volume's UUID.</param>
/// <param name="SnapshotId">The snapshot's id; 0 for the volume itself.</param>
/// <param name="Generation">Rises when a rollback or a restore replaces the data.</param>
/// <param name="Nodes">The nodes that it is attached to.</param>
public sealed record GuestVolume(
    string Name,
    Guid Uuid,
    ulong SnapshotId,
    ulong Generation,
    IReadOnlyList<string> Nodes
)
{
    /// <summary>Why guests cannot use it at present, as in <c>being rolled back</c>; null if they can.</summary>
    public string? Obstacle { get; init; }
}

/// <summary>What a hypervisor asks of the cluster when its guests start, stop and migrate. See
/// <see cref="GuestAttacher"/> for what it must know first. It acts with the rights of its own process.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class GuestAttachmentService(ServiceContext context)
{
    /// <summary>Finds a volume or snapshot by a name, also by one that it had before a move; null if there is none.
    /// </summary>
    public async Task<GuestVolume?> FindAsync(string volume, CancellationToken cancellation)
    {
        try
        {
            VolumeName name = await RequireAsync(volume, Access.Read, cancellation);
            VolumeInfo info = await context.Store.GetAsync(name, cancellation);
            return new GuestVolume(
                name.ToString(),
                info.Uuid,
                info.Snapshot?.Id ?? 0,
                GuestMarks.GenerationOf(info),
                [.. AttachmentService.ActiveOf(info).Select(attachment => attachment.Node)]
            )
            {
                Obstacle = info.Snapshot is null ? VolumeMessages.StateInWords(VolumeMessages.Describe(info)) : null,
            };
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            return null;
        }
    }

    /// <summary>Finds what a vhost-user socket serves; null if it was removed or lies in the trash.</summary>
    /// <exception cref="SilentPoolException">It may lie in a pool that does not answer.</exception>
    public async Task<GuestVolume?> FindAsync(VhostExport export, CancellationToken cancellation) =>
        await export.FindAsync(context.Store, cancellation) is (var name, IsInTrash: false)
            ? await FindAsync(name.ToString(), cancellation)
            : null;

    /// <summary>Attaches a volume to a hypervisor.</summary>
    /// <param name="volume">The volume; no snapshot.</param>
    /// <param name="node">The hypervisor.</param>
    /// <param name="isReadOnly">The guest only reads.</param>
    /// <param name="arrival">How the guest comes.</param>
    /// <param name="dropsCache">See <see cref="GuestAttacher.StartAsync"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">The guest must not use the volume; the message says what to do.</exception>
    public async Task AttachAsync(
        GuestVolume volume,
        string node,
        bool isReadOnly,
        GuestArrival arrival,
        bool dropsCache,
        CancellationToken cancellation
    )
    {
        VolumeName name = await RequireAsync(volume.Name, Access.All, cancellation);
        var attacher = new GuestAttacher(context.Store);
        await (
            arrival switch
            {
                GuestArrival.Migration => attacher.ReceiveAsync(name, node, isReadOnly, cancellation),
                GuestArrival.Running => attacher.AdoptAsync(name, node, isReadOnly, cancellation),
                _ => attacher.StartAsync(name, node, isReadOnly, dropsCache, cancellation),
            }
        );

        // Only a volume with these marks counts its generations.
        await GuestMarks.BeginAsync(context.Store, await context.Store.GetAsync(name, cancellation));
    }

    /// <summary>Detaches a volume from a hypervisor, unless it no longer exists.</summary>
    /// <inheritdoc cref="GuestAttacher.StopAsync"/>
    public async Task DetachAsync(Guid volume, string node, bool dropsCache, CancellationToken cancellation)
    {
        if (await FindAsync(new VhostExport(volume, 0, false), cancellation) is { } found)
        {
            VolumeName name = await RequireAsync(found.Name, Access.All, cancellation);
            await new GuestAttacher(context.Store).StopAsync(name, node, dropsCache, cancellation);
        }
    }

    private Task<VolumeName> RequireAsync(string volume, Access access, CancellationToken cancellation) =>
        ReadableVolumes.RequireFollowingMovesAsync(context, Caller.Self, volume, access, cancellation);
}
