using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>keys.proto</c>.</summary>
internal sealed class KeyFace(ApiCalls calls) : KeyApi.KeyApiBase
{
    public override Task<ListKeySlotsReply> ListKeySlots(ListKeySlotsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListKeySlotsRequest, ListKeySlotsReply>(request, context, services => services.Keys.ListAsync);

    public override Task<KeyChange> AddKey(AddKeyRequest request, ServerCallContext context) =>
        calls.RunAsync<AddKeyRequest, KeyChange>(request, context, services => services.Keys.AddAsync);

    public override Task<KeyChange> RemoveKey(RemoveKeyRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveKeyRequest, KeyChange>(request, context, services => services.Keys.RemoveAsync);

    public override Task<Volume> AdoptContainer(AdoptContainerRequest request, ServerCallContext context) =>
        calls.RunAsync<AdoptContainerRequest, Volume>(request, context, services => services.Keys.AdoptAsync);
}
