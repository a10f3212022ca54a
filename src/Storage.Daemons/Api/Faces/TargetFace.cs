using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>targets.proto</c>.</summary>
internal sealed class TargetFace(ApiCalls calls) : TargetApi.TargetApiBase
{
    public override Task<BlockTarget> AddTarget(AddTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<AddTargetRequest, BlockTarget>(request, context, services => services.Targets.AddAsync);

    public override Task<BlockTarget> GetTarget(GetTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<GetTargetRequest, BlockTarget>(request, context, services => services.Targets.GetAsync);

    public override Task<BlockTarget> RevealTarget(GetTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<GetTargetRequest, BlockTarget>(request, context, services => services.Targets.RevealAsync);

    public override Task<ListTargetsReply> ListTargets(ListTargetsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListTargetsRequest, ListTargetsReply>(request, context, services =>
            services.TargetListing.ListAsync
        );

    public override Task<RemoveTargetReply> RemoveTarget(RemoveTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveTargetRequest, RemoveTargetReply>(request, context, services =>
            services.Targets.RemoveAsync
        );

    public override Task<Reservations> GetReservations(GetTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<GetTargetRequest, Reservations>(request, context, services => services.Reservations.GetAsync);

    public override Task<Reservations> ClearReservations(GetTargetRequest request, ServerCallContext context) =>
        calls.RunAsync<GetTargetRequest, Reservations>(request, context, services => services.Reservations.ClearAsync);
}
