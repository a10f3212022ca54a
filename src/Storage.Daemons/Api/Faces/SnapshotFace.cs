using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>snapshots.proto</c>.</summary>
internal sealed class SnapshotFace(ApiCalls calls) : SnapshotApi.SnapshotApiBase
{
    public override Task<Volume> CreateSnapshot(CreateSnapshotRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateSnapshotRequest, Volume>(request, context, services => services.Snapshots.CreateAsync);

    public override Task<SnapshotList> ListSnapshots(ListSnapshotsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListSnapshotsRequest, SnapshotList>(request, context, services => services.Snapshots.ListAsync);

    public override Task<SnapshotRemovalResult> RemoveSnapshot(
        RemoveSnapshotRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveSnapshotRequest, SnapshotRemovalResult>(request, context, services =>
            services.Snapshots.RemoveAsync
        );

    public override Task<Volume> CloneVolume(CloneVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<CloneVolumeRequest, Volume>(request, context, services => services.Clones.CreateAsync);

    public override Task<CloneList> ListClones(ListClonesRequest request, ServerCallContext context) =>
        calls.RunAsync<ListClonesRequest, CloneList>(request, context, services => services.Clones.ListAsync);
}
