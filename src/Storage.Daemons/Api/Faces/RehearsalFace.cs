using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>rehearsals.proto</c>.</summary>
internal sealed class RehearsalFace(ApiCalls calls) : RehearsalApi.RehearsalApiBase
{
    public override Task<Rehearsal> Rehearse(RehearseRequest request, ServerCallContext context) =>
        calls.RunAsync<RehearseRequest, Rehearsal>(request, context, services => services.Rehearsals.RehearseAsync);
}
