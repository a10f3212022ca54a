using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>qos.proto</c>.</summary>
internal sealed class QosFace(ApiCalls calls) : QosApi.QosApiBase
{
    public override Task<VolumeQos> GetVolumeQos(GetVolumeQosRequest request, ServerCallContext context) =>
        calls.RunAsync<GetVolumeQosRequest, VolumeQos>(request, context, services => services.Qos.GetAsync);

    public override Task<VolumeQos> SetVolumeQos(SetVolumeQosRequest request, ServerCallContext context) =>
        calls.RunAsync<SetVolumeQosRequest, VolumeQos>(request, context, services => services.Qos.SetAsync);

    public override Task<NamespaceQos> GetNamespaceQos(GetNamespaceQosRequest request, ServerCallContext context) =>
        calls.RunAsync<GetNamespaceQosRequest, NamespaceQos>(request, context, services =>
            services.Qos.GetOfNamespaceAsync
        );

    public override Task<NamespaceQos> SetNamespaceQos(SetNamespaceQosRequest request, ServerCallContext context) =>
        calls.RunAsync<SetNamespaceQosRequest, NamespaceQos>(request, context, services =>
            services.Qos.SetOfNamespaceAsync
        );

    public override Task<VolumeCache> GetVolumeCache(GetVolumeCacheRequest request, ServerCallContext context) =>
        calls.RunAsync<GetVolumeCacheRequest, VolumeCache>(request, context, services => services.Caches.GetAsync);

    public override Task<VolumeCache> SetVolumeCache(SetVolumeCacheRequest request, ServerCallContext context) =>
        calls.RunAsync<SetVolumeCacheRequest, VolumeCache>(request, context, services => services.Caches.SetAsync);
}
