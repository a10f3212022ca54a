using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>shares.proto</c>.</summary>
internal sealed class ShareFace(ApiCalls calls) : ShareApi.ShareApiBase
{
    public override Task<Share> CreateShare(CreateShareRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateShareRequest, Share>(request, context, services => services.Shares.CreateAsync);

    public override Task<Share> GetShare(GetShareRequest request, ServerCallContext context) =>
        calls.RunAsync<GetShareRequest, Share>(request, context, services => services.Shares.GetAsync);

    public override Task<ShareList> ListShares(ListSharesRequest request, ServerCallContext context) =>
        calls.RunAsync<ListSharesRequest, ShareList>(request, context, services => services.ShareListing.ListAsync);

    public override Task<Share> AllowShareClients(AllowShareClientsRequest request, ServerCallContext context) =>
        calls.RunAsync<AllowShareClientsRequest, Share>(request, context, services => services.ShareAccess.AllowAsync);

    public override Task<Share> DenyShareClients(DenyShareClientsRequest request, ServerCallContext context) =>
        calls.RunAsync<DenyShareClientsRequest, Share>(request, context, services => services.ShareAccess.DenyAsync);

    public override Task<Share> ResizeShare(ResizeShareRequest request, ServerCallContext context) =>
        calls.RunAsync<ResizeShareRequest, Share>(request, context, services => services.Shares.ResizeAsync);

    public override Task<Share> AdoptShare(AdoptShareRequest request, ServerCallContext context) =>
        calls.RunAsync<AdoptShareRequest, Share>(request, context, services => services.ShareRepair.AdoptAsync);

    public override Task<VolumeRemovalResult> RemoveShare(RemoveShareRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveShareRequest, VolumeRemovalResult>(request, context, services =>
            services.Shares.RemoveAsync
        );
}
