using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>losses.proto</c>.</summary>
internal sealed class LossFace(ApiCalls calls) : LossApi.LossApiBase
{
    public override Task<LossList> ListLosses(LossRequest request, ServerCallContext context) =>
        calls.RunAsync<LossRequest, LossList>(request, context, services => services.Losses.ListAsync);

    public override Task<LossList> RepairLosses(LossRequest request, ServerCallContext context) =>
        calls.RunAsync<LossRequest, LossList>(request, context, services => services.Losses.RepairAsync);
}
