using Rpcs = Storage.Csi.V1.ControllerServiceCapability.Types.RPC.Types.Type;

namespace Storage.Csi.Controllers;

/// <summary>The specification's controller service. Attachments have a guard of their own, so that no slow change of a
/// volume delays its forced detach.</summary>
internal sealed class ControllerService(ControllerRunner runner) : Controller.ControllerBase
{
    private static readonly Rpcs[] s_capabilities =
    [
        Rpcs.CreateDeleteVolume,
        Rpcs.PublishUnpublishVolume,
        Rpcs.PublishReadonly,
        Rpcs.ListVolumes,
        Rpcs.ListVolumesPublishedNodes,
        Rpcs.GetVolume,
        Rpcs.VolumeCondition,
        Rpcs.GetCapacity,
        Rpcs.ExpandVolume,
        Rpcs.ModifyVolume,
        Rpcs.CloneVolume,
        Rpcs.CreateDeleteSnapshot,
        Rpcs.ListSnapshots,
        Rpcs.GetSnapshot,
        Rpcs.SingleNodeMultiWriter,
    ];

    private readonly CreationTurns _turns = new();
    private readonly FlattenQueue _flattening = new();

    public override Task<ControllerGetCapabilitiesResponse> ControllerGetCapabilities(
        ControllerGetCapabilitiesRequest request,
        ServerCallContext context
    ) =>
        Task.FromResult(
            new ControllerGetCapabilitiesResponse
            {
                Capabilities =
                {
                    s_capabilities.Select(type => new ControllerServiceCapability { Rpc = new() { Type = type } }),
                },
            }
        );

    public override Task<CreateVolumeResponse> CreateVolume(CreateVolumeRequest request, ServerCallContext context) =>
        runner.ChangeAsync(context, "the volume named", request.Name, call =>
            new VolumeCreator(
                call,
                new VolumeOrder(request, call.Options, call.Caller.Warn),
                _turns,
                _flattening
            ).RunAsync()
        );

    public override Task<DeleteVolumeResponse> DeleteVolume(DeleteVolumeRequest request, ServerCallContext context) =>
        runner.ChangeAsync(context, "volume", request.VolumeId, call => new VolumeDeleter(call).DeleteAsync(request));

    public override Task<ControllerPublishVolumeResponse> ControllerPublishVolume(
        ControllerPublishVolumeRequest request,
        ServerCallContext context
    ) =>
        runner.ChangeAsync(context, "the attachments of volume", request.VolumeId, call =>
            new AttachmentCalls(call).PublishAsync(request)
        );

    public override Task<ControllerUnpublishVolumeResponse> ControllerUnpublishVolume(
        ControllerUnpublishVolumeRequest request,
        ServerCallContext context
    ) =>
        runner.ChangeAsync(context, "the attachments of volume", request.VolumeId, call =>
            new AttachmentCalls(call).UnpublishAsync(request)
        );

    public override Task<ValidateVolumeCapabilitiesResponse> ValidateVolumeCapabilities(
        ValidateVolumeCapabilitiesRequest request,
        ServerCallContext context
    ) => runner.ReadAsync(context, call => new VolumeCalls(call).ValidateAsync(request));

    public override Task<ListVolumesResponse> ListVolumes(ListVolumesRequest request, ServerCallContext context) =>
        runner.ReadAsync(context, call => new ListCalls(call).ListVolumesAsync(request));

    public override Task<ControllerGetVolumeResponse> ControllerGetVolume(
        ControllerGetVolumeRequest request,
        ServerCallContext context
    ) => runner.ReadAsync(context, call => new VolumeCalls(call).GetAsync(request));

    public override Task<GetCapacityResponse> GetCapacity(GetCapacityRequest request, ServerCallContext context) =>
        runner.ReadAsync(context, call => new VolumeCalls(call).GetCapacityAsync(request));

    public override Task<ControllerExpandVolumeResponse> ControllerExpandVolume(
        ControllerExpandVolumeRequest request,
        ServerCallContext context
    ) => runner.ChangeAsync(context, "volume", request.VolumeId, call => new VolumeCalls(call).ExpandAsync(request));

    public override Task<ControllerModifyVolumeResponse> ControllerModifyVolume(
        ControllerModifyVolumeRequest request,
        ServerCallContext context
    ) => runner.ChangeAsync(context, "volume", request.VolumeId, call => new VolumeCalls(call).ModifyAsync(request));

    public override Task<CreateSnapshotResponse> CreateSnapshot(
        CreateSnapshotRequest request,
        ServerCallContext context
    ) =>
        runner.ChangeAsync(context, "the snapshot named", request.Name, call =>
            new SnapshotCalls(call).CreateAsync(request)
        );

    public override Task<DeleteSnapshotResponse> DeleteSnapshot(
        DeleteSnapshotRequest request,
        ServerCallContext context
    ) =>
        runner.ChangeAsync(context, "snapshot", request.SnapshotId, call =>
            new SnapshotCalls(call).DeleteAsync(request)
        );

    public override Task<ListSnapshotsResponse> ListSnapshots(
        ListSnapshotsRequest request,
        ServerCallContext context
    ) => runner.ReadAsync(context, call => new ListCalls(call).ListSnapshotsAsync(request));

    public override Task<GetSnapshotResponse> GetSnapshot(GetSnapshotRequest request, ServerCallContext context) =>
        runner.ReadAsync(context, call => new SnapshotCalls(call).GetAsync(request));
}
