using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>ranges.proto</c>.</summary>
internal sealed class RangeFace(ApiCalls calls) : RangeApi.RangeApiBase
{
    public override Task ListAllocatedRanges(
        ListAllocatedRangesRequest request,
        IServerStreamWriter<RangeBatch> responseStream,
        ServerCallContext context
    ) => calls.StreamAsync(request, responseStream, context, services => services.Ranges.ListAllocatedAsync);

    public override Task ListChangedRanges(
        ListChangedRangesRequest request,
        IServerStreamWriter<RangeBatch> responseStream,
        ServerCallContext context
    ) => calls.StreamAsync(request, responseStream, context, services => services.Ranges.ListChangedAsync);
}
