using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>vhost.proto</c>.</summary>
internal sealed class VhostFace(ApiCalls calls) : VhostApi.VhostApiBase
{
    public override Task<VhostSocket> AddVhostSocket(AddVhostSocketRequest request, ServerCallContext context) =>
        calls.RunAsync<AddVhostSocketRequest, VhostSocket>(request, context, services => services.Vhost.AddAsync);

    public override Task<VhostSockets> ListVhostSockets(ListVhostSocketsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListVhostSocketsRequest, VhostSockets>(request, context, services => services.Vhost.ListAsync);

    public override Task<VhostSockets> RemoveVhostSockets(
        RemoveVhostSocketsRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveVhostSocketsRequest, VhostSockets>(request, context, services =>
            services.Vhost.RemoveAsync
        );
}
