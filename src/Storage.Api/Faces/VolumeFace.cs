using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>volumes.proto</c>.</summary>
internal sealed class VolumeFace(ApiCalls calls) : VolumeApi.VolumeApiBase
{
    public override Task<Volume> GetVolume(GetVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<GetVolumeRequest, Volume>(request, context, services => services.Volumes.GetAsync);
}
