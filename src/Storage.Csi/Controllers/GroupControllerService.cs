using Rpcs = Storage.Csi.V1.GroupControllerServiceCapability.Types.RPC.Types.Type;

namespace Storage.Csi.Controllers;

/// <summary>The specification's group controller service.</summary>
internal sealed class GroupControllerService(ControllerRunner runner) : GroupController.GroupControllerBase
{
    public override Task<GroupControllerGetCapabilitiesResponse> GroupControllerGetCapabilities(
        GroupControllerGetCapabilitiesRequest request,
        ServerCallContext context
    ) =>
        Task.FromResult(
            new GroupControllerGetCapabilitiesResponse
            {
                Capabilities =
                {
                    new GroupControllerServiceCapability
                    {
                        Rpc = new() { Type = Rpcs.CreateDeleteGetVolumeGroupSnapshot },
                    },
                },
            }
        );

    public override Task<CreateVolumeGroupSnapshotResponse> CreateVolumeGroupSnapshot(
        CreateVolumeGroupSnapshotRequest request,
        ServerCallContext context
    ) =>
        runner.ChangeAsync(context, "the group snapshot named", request.Name, call =>
            new GroupSnapshotCalls(call).CreateAsync(request)
        );

    public override Task<DeleteVolumeGroupSnapshotResponse> DeleteVolumeGroupSnapshot(
        DeleteVolumeGroupSnapshotRequest request,
        ServerCallContext context
    ) =>
        runner.ChangeAsync(context, "group snapshot", request.GroupSnapshotId, call =>
            new GroupSnapshotCalls(call).DeleteAsync(request)
        );

    public override Task<GetVolumeGroupSnapshotResponse> GetVolumeGroupSnapshot(
        GetVolumeGroupSnapshotRequest request,
        ServerCallContext context
    ) => runner.ReadAsync(context, call => new GroupSnapshotCalls(call).GetAsync(request));
}
