using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>volume_usage.proto</c>.</summary>
internal sealed class VolumeUsageFace(ApiCalls calls) : VolumeUsageApi.VolumeUsageApiBase
{
    public override Task MeasureVolumes(
        MeasureVolumesRequest request,
        IServerStreamWriter<VolumeSpace> responseStream,
        ServerCallContext context
    ) => calls.StreamAsync(request, responseStream, context, services => services.VolumeUsage.MeasureAsync);

    public override Task<VolumeCapacity> GetCapacity(GetCapacityRequest request, ServerCallContext context) =>
        calls.RunAsync<GetCapacityRequest, VolumeCapacity>(request, context, services =>
            services.VolumeUsage.GetCapacityAsync
        );

    public override Task<VolumeTrafficList> ListVolumeTraffic(
        ListVolumeTrafficRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<ListVolumeTrafficRequest, VolumeTrafficList>(request, context, services =>
            services.VolumeUsage.ListTrafficAsync
        );
}
