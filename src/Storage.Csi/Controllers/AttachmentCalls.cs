using Storage.Block;
using Storage.Volumes;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Controllers;

/// <summary>Publishes volumes to nodes by attaching them, so that the cluster refuses every other client. A share is
/// open to every node, so its publications are only noted.</summary>
internal sealed class AttachmentCalls(ControllerCall call)
{
    private const int MostNodes = 2;

    public async Task<ControllerPublishVolumeResponse> PublishAsync(ControllerPublishVolumeRequest request)
    {
        CsiErrors.Require(request.VolumeId, "volume_id");
        CsiErrors.Require(request.NodeId, "node_id");
        var access = VolumeAccess.Of(request.VolumeCapability);
        var id = VolumeId.Parse(request.VolumeId);
        string node = NodeId.NameOf(request.NodeId)
            ?? throw CsiErrors.NotFound($"no node of this driver has the id {CsiErrors.Quote(request.NodeId)}");
        bool isReadOnly = request.Readonly || access.IsReadOnly;
        VolumeInfo volume = await call.GetAsync(id);
        if (access.WhyNotOf(volume.IsShare) is { } reason)
        {
            throw CsiErrors.Invalid(reason);
        }

        if (!volume.Attachments.Active.Any(attachment => attachment.Matches([node])))
        {
            RefuseSharing(volume, access, isReadOnly);
        }

        await VolumeNotes.AdoptAsync(call, volume);
        var response = new ControllerPublishVolumeResponse();
        if (volume.IsShare)
        {
            await new SharePublications(call, volume).AddAsync(node);
            response.PublishContext[CsiKeys.Share] = "true";
        }
        else
        {
            await call.Services.Attachments.AttachAsync(
                new()
                {
                    Volume = id.Reference,
                    Node = node,
                    ReadOnly = isReadOnly,
                    LiveMigration = access.IsShared,
                },
                call.Caller,
                call.Cancellation
            );
        }

        if (isReadOnly)
        {
            response.PublishContext[CsiKeys.ReadOnly] = "true";
        }

        return response;
    }

    /// <summary>Always fences a disk, because Kubernetes also unpublishes from a node that it has given up.</summary>
    public async Task<ControllerUnpublishVolumeResponse> UnpublishAsync(ControllerUnpublishVolumeRequest request)
    {
        string? node = request.NodeId.Length == 0 ? "" : NodeId.NameOf(request.NodeId);
        try
        {
            if (VolumeId.TryParse(request.VolumeId) is not { } id || node is null)
            {
                return new ControllerUnpublishVolumeResponse();
            }

            if (await call.FindAsync(id) is { IsShare: true } share)
            {
                await new SharePublications(call, share).RemoveAsync(node);
            }
            else
            {
                await call.Services.Attachments.DetachAsync(
                    new()
                    {
                        Volume = id.Reference,
                        Node = node,
                        Force = true,
                        IfAttached = true,
                    },
                    call.Caller,
                    call.Cancellation
                );
            }
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            // A volume that is gone is attached nowhere.
            await MissingVolume.ConfirmAsync(call, VolumeId.Parse(request.VolumeId));
        }

        return new ControllerUnpublishVolumeResponse();
    }

    private static void RefuseSharing(VolumeInfo volume, VolumeAccess access, bool isReadOnly)
    {
        IReadOnlyList<VolumeAttachment> others = volume.Attachments.Active;
        bool hasWriter = others.Any(other => !other.IsReadOnly);
        string? rule = access switch
        {
            _ when others.Count == 0 => null,
            { IsShared: false } => "this access mode allows one node",
            _ when others.Count >= MostNodes =>
                "a volume is attached to two nodes at most; give further readers clones",
            { Mode: Mode.MultiNodeReaderOnly } when hasWriter => "this access mode allows no writer",
            { Mode: Mode.MultiNodeSingleWriter } when hasWriter && !isReadOnly => "this access mode allows one writer",
            _ => null,
        };
        if (rule is not null)
        {
            string nodes = string.Join(" and ", others.Select(other => NodeId.Of(other.Name)));
            throw CsiErrors.Precondition($"volume {volume.Name} is published to {nodes}, and {rule}");
        }
    }
}
