using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Attaches volumes to nodes, and detaches them. The old name of a moved volume leads to its new place, as it
/// does for guests.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class AttachmentService(ServiceContext context)
{
    /// <summary>Attaches a volume to a node. The caller needs to write to its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it is attached or open elsewhere.</exception>
    public Task<AttachmentList> AttachAsync(
        AttachVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        InPlaceAsync(
            request.Volume,
            Access.All,
            caller,
            name => AttachAsync(name, request, cancellation),
            cancellation
        );

    /// <summary>Detaches a volume from one node or from all. The caller needs to write to its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume, or the node has it open and the request does not
    /// use force, or force names a node that is not among the volume's users.</exception>
    public Task<DetachVolumeReply> DetachAsync(
        DetachVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        InPlaceAsync(
            request.Volume,
            Access.All,
            caller,
            name => DetachAsync(name, request, caller, cancellation),
            cancellation
        );

    /// <summary>Lists a volume's attachments. The caller needs to read its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public Task<AttachmentList> ListAsync(
        ListAttachmentsRequest request,
        Caller caller,
        CancellationToken cancellation
    ) => InPlaceAsync(request.Volume, Access.Read, caller, name => ListAsync(name, cancellation), cancellation);

    /// <summary>Watches a node's clients of a volume for 15 seconds; null if one shows a sign of life. The caller needs
    /// to read the volume's namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume, or the node's name is invalid.</exception>
    public Task<NodeSilence?> WatchAsync(string volume, string node, Caller caller, CancellationToken cancellation) =>
        InPlaceAsync(
            volume,
            Access.Read,
            caller,
            name => NodeSilence.WatchAsync(context.Store, name, NodeNames.Parse(node), cancellation).AsTask(),
            cancellation
        );

    /// <summary>Fences a node that <see cref="WatchAsync"/> has found silent; false if it has returned since. The
    /// caller needs to write to the volume's namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public Task<bool> TryDetachSilentAsync(
        string volume,
        NodeSilence silence,
        Caller caller,
        CancellationToken cancellation
    ) =>
        InPlaceAsync(
            volume,
            Access.All,
            caller,
            name => context.Store.Attacher.TryDetachSilentAsync(name, silence, cancellation).AsTask(),
            cancellation
        );

    /// <summary>Keeps <see cref="TryDetachSilentAsync"/> from acting on any earlier finding, also where it is under
    /// way. The caller needs to write to the volume's namespace.</summary>
    /// <returns>The volume's name.</returns>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public Task<VolumeName> SpareAsync(string volume, Caller caller, CancellationToken cancellation) =>
        InPlaceAsync(
            volume,
            Access.All,
            caller,
            async name =>
            {
                await context.Store.Attacher.SpareAsync(name, cancellation);
                return name;
            },
            cancellation
        );

    /// <summary>Describes a volume's attachments. A snapshot has none, and neither has a moved volume's old name.
    /// </summary>
    internal static IEnumerable<Attachment> ActiveOf(VolumeInfo info) =>
        info is { Snapshot: null, MovedTo: null } ? info.Attachments.Active.Select(one => Describe(one, info)) : [];

    private static AttachmentList List(VolumeInfo info) =>
        new()
        {
            Volume = info.Name.ToString(),
            Attachments = { ActiveOf(info) },
            Fenced = { info.Attachments.All.Except(info.Attachments.Active).Select(one => Describe(one, info)) },
        };

    private static IEnumerable<string> NodesOf(IEnumerable<Attachment> attachments) =>
        attachments.Select(one => one.Node);

    private static Attachment Describe(VolumeAttachment attachment, VolumeInfo info) =>
        new()
        {
            Node = attachment.Name,
            ReadOnly = attachment.IsReadOnly,
            State = attachment.State switch
            {
                AttachmentState.Attached => "attached",
                AttachmentState.Detaching => "detaching",
                _ => "fenced",
            },
            Since = Times.Text(attachment.SinceUnixMilliseconds),
            Open = info.Openers.All.Any(opener => opener.Snapshot == 0 && opener.Initiators.Any(attachment.Matches)),
        };

    // A driver takes "no such volume" for "detached". So that is never the answer for a volume that has only moved,
    // also if it moves during the call.
    private async Task<T> InPlaceAsync<T>(
        string volume,
        Access access,
        Caller caller,
        Func<VolumeName, Task<T>> call,
        CancellationToken cancellation
    )
    {
        VolumeName name = await FindAsync();
        while (true)
        {
            try
            {
                return await call(name);
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
            {
                VolumeName tried = name;
                name = await FindAsync();
                if (name == tried)
                {
                    throw;
                }
            }
        }

        Task<VolumeName> FindAsync() =>
            ReadableVolumes.RequireFollowingMovesAsync(context, caller, volume, access, cancellation);
    }

    private async Task<AttachmentList> AttachAsync(
        VolumeName name,
        AttachVolumeRequest request,
        CancellationToken cancellation
    )
    {
        string node = NodeNames.ParseNew(request.Node);
        return List(
            await context.Store.Attacher.AttachAsync(name, node, request.ReadOnly, request.LiveMigration, cancellation)
        );
    }

    private async Task<DetachVolumeReply> DetachAsync(
        VolumeName name,
        DetachVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        string? node = request.Node.Length == 0 ? null : NodeNames.Parse(request.Node);
        if (request is { Force: true, Unfence: true })
        {
            throw new ServiceException(ErrorCode.Invalid, "--force fences a node and --unfence undoes that: give one");
        }

        if (request.Force)
        {
            await caller.BeforeFenceAsync(context.Store, name, node, cancellation);
        }

        VolumeAttacher attacher = context.Store.Attacher;
        DetachOutcome outcome =
            !request.Force ? await attacher.DetachAsync(name, node, cancellation)
            : node is null || request.IfAttached ? await attacher.DetachByForceAsync(name, node, cancellation)
            : await attacher.FenceNodeAsync(name, node, cancellation);
        if (request.Force && node is null && outcome.Volume.Openers.All.Any(opener => opener.Snapshot == 0))
        {
            caller.Warn($"volume {name} is open for clients that have no attachment. They were not fenced.");
        }

        AttachmentList left = List(
            request.Unfence ? await attacher.UnfenceAsync(name, node, cancellation) : outcome.Volume
        );
        return new DetachVolumeReply
        {
            Volume = left.Volume,
            Attachments = { left.Attachments },
            Fenced = { left.Fenced },
            Detached = { outcome.Detached },
            CacheDropped = outcome.DroppedCache,
            Unfenced = { NodesOf(List(outcome.Volume).Fenced).Except(NodesOf(left.Fenced)) },
        };
    }

    private async Task<AttachmentList> ListAsync(VolumeName name, CancellationToken cancellation)
    {
        VolumeGuards.RefuseSnapshot(name);
        VolumeInfo info = await context.Store.GetAsync(name, cancellation);
        VolumeGuards.RefuseMoved(info);
        return List(info);
    }
}
