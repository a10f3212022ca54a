using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>trash.proto</c>.</summary>
internal sealed class TrashFace(ApiCalls calls) : TrashApi.TrashApiBase
{
    public override Task<TrashList> ListTrash(ListTrashRequest request, ServerCallContext context) =>
        calls.RunAsync<ListTrashRequest, TrashList>(request, context, services => services.Trash.ListAsync);

    public override Task<Volume> RestoreFromTrash(RestoreFromTrashRequest request, ServerCallContext context) =>
        calls.RunAsync<RestoreFromTrashRequest, Volume>(request, context, services => services.Trash.RestoreAsync);

    public override Task<PurgeResult> PurgeFromTrash(PurgeFromTrashRequest request, ServerCallContext context) =>
        calls.RunAsync<PurgeFromTrashRequest, PurgeResult>(request, context, services => services.Trash.PurgeAsync);

    public override Task<PurgeResult> PurgeExpiredTrash(PurgeExpiredTrashRequest request, ServerCallContext context) =>
        calls.RunAsync<PurgeExpiredTrashRequest, PurgeResult>(request, context, services =>
            services.Trash.PurgeExpiredAsync
        );
}
