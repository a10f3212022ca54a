using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Attaches volumes to nodes, and detaches them.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class AttachmentService(ServiceContext context)
{
    /// <summary>Attaches a volume to a node. The caller needs to write to its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it is attached or open elsewhere.</exception>
    public async Task<AttachmentList> AttachAsync(
        AttachVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        string node = VolumeAttachment.ParseName(request.Node);
        return List(
            await context.Store.Attacher.AttachAsync(name, node, request.ReadOnly, request.LiveMigration, cancellation)
        );
    }

    /// <summary>Detaches a volume from one node or from all. The caller needs to write to its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume, or the node has it open and the request does not
    /// use force.</exception>
    public async Task<DetachVolumeReply> DetachAsync(
        DetachVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        string? node = request.Node.Length == 0 ? null : VolumeAttachment.ParseName(request.Node);
        if (request is { Force: true, Unfence: true })
        {
            throw new ServiceException(ErrorCode.Invalid, "--force fences a node and --unfence undoes that: give one");
        }

        VolumeAttacher attacher = context.Store.Attacher;
        DetachOutcome outcome = request.Force
            ? await attacher.DetachByForceAsync(name, node, cancellation)
            : await attacher.DetachAsync(name, node, cancellation);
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
        };
    }

    /// <summary>Lists a volume's attachments. The caller needs to read its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<AttachmentList> ListAsync(
        ListAttachmentsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        VolumeStore.RefuseSnapshot(name);
        VolumeInfo info = await context.Store.GetAsync(name, cancellation);
        VolumeStore.RefuseMoved(info);
        return List(info);
    }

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
}
