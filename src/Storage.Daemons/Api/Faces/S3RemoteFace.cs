using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>S3RemoteApi</c> of <c>buckets.proto</c>.</summary>
internal sealed class S3RemoteFace(ApiCalls calls) : S3RemoteApi.S3RemoteApiBase
{
    public override Task<S3Remote> AddS3Remote(AddS3RemoteRequest request, ServerCallContext context) =>
        calls.RunAsync<AddS3RemoteRequest, S3Remote>(request, context, services => services.S3Remotes.AddAsync);

    public override Task<S3RemotePage> ListS3Remotes(ListS3RemotesRequest request, ServerCallContext context) =>
        calls.RunAsync<ListS3RemotesRequest, S3RemotePage>(request, context, services => services.S3Remotes.ListAsync);

    public override Task<Empty> RemoveS3Remote(RemoveS3RemoteRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveS3RemoteRequest, Empty>(request, context, services => services.S3Remotes.RemoveAsync);
}
