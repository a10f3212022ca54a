using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>groups.proto</c>.</summary>
internal sealed class GroupFace(ApiCalls calls) : GroupApi.GroupApiBase
{
    public override Task<Group> CreateGroup(CreateGroupRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateGroupRequest, Group>(request, context, services => services.Groups.CreateAsync);

    public override Task<Group> GetGroup(GetGroupRequest request, ServerCallContext context) =>
        calls.RunAsync<GetGroupRequest, Group>(request, context, services => services.Groups.GetAsync);

    public override Task<ListGroupsReply> ListGroups(ListGroupsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListGroupsRequest, ListGroupsReply>(request, context, services => services.Groups.ListAsync);

    public override Task<Group> AddGroupVolumes(AddGroupVolumesRequest request, ServerCallContext context) =>
        calls.RunAsync<AddGroupVolumesRequest, Group>(request, context, services => services.Groups.AddVolumesAsync);

    public override Task<Group> RemoveGroupVolumes(RemoveGroupVolumesRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveGroupVolumesRequest, Group>(request, context, services =>
            services.Groups.RemoveVolumesAsync
        );

    public override Task<RemoveGroupReply> RemoveGroup(RemoveGroupRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveGroupRequest, RemoveGroupReply>(request, context, services => services.Groups.RemoveAsync);

    public override Task<GroupSnapshot> CreateGroupSnapshot(
        CreateGroupSnapshotRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<CreateGroupSnapshotRequest, GroupSnapshot>(request, context, services =>
            services.Groups.CreateSnapshotAsync
        );

    public override Task<GroupSnapshot> GetGroupSnapshot(GetGroupSnapshotRequest request, ServerCallContext context) =>
        calls.RunAsync<GetGroupSnapshotRequest, GroupSnapshot>(request, context, services =>
            services.Groups.GetSnapshotAsync
        );

    public override Task<RemoveGroupSnapshotReply> RemoveGroupSnapshot(
        RemoveGroupSnapshotRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveGroupSnapshotRequest, RemoveGroupSnapshotReply>(request, context, services =>
            services.Groups.RemoveSnapshotAsync
        );

    public override Task<Group> RollBackGroup(RollBackGroupRequest request, ServerCallContext context) =>
        calls.RunAsync<RollBackGroupRequest, Group>(request, context, services => services.Groups.RollBackAsync);
}
