using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>KmsKeyApi</c> of <c>buckets.proto</c>.</summary>
internal sealed class KmsKeyFace(ApiCalls calls) : KmsKeyApi.KmsKeyApiBase
{
    public override Task<KmsKey> CreateKmsKey(CreateKmsKeyRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateKmsKeyRequest, KmsKey>(request, context, services => services.KmsKeys.CreateAsync);

    public override Task<KmsKeyPage> ListKmsKeys(ListKmsKeysRequest request, ServerCallContext context) =>
        calls.RunAsync<ListKmsKeysRequest, KmsKeyPage>(request, context, services => services.KmsKeys.ListAsync);

    public override Task<KmsKey> RotateKmsKey(RotateKmsKeyRequest request, ServerCallContext context) =>
        calls.RunAsync<RotateKmsKeyRequest, KmsKey>(request, context, services => services.KmsKeys.RotateAsync);

    public override Task<KmsKey> EnableKmsKey(EnableKmsKeyRequest request, ServerCallContext context) =>
        calls.RunAsync<EnableKmsKeyRequest, KmsKey>(request, context, services => services.KmsKeys.EnableAsync);

    public override Task<KmsKey> DisableKmsKey(DisableKmsKeyRequest request, ServerCallContext context) =>
        calls.RunAsync<DisableKmsKeyRequest, KmsKey>(request, context, services => services.KmsKeys.DisableAsync);
}
