using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>volumes.proto</c>.</summary>
internal sealed class VolumeFace(ApiCalls calls) : VolumeApi.VolumeApiBase
{
    public override Task<Volume> CreateVolume(CreateVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateVolumeRequest, Volume>(request, context, services => services.Volumes.CreateAsync);

    public override Task<Volume> GetVolume(GetVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<GetVolumeRequest, Volume>(request, context, services => services.Volumes.GetAsync);

    public override Task<VolumeList> ListVolumes(ListVolumesRequest request, ServerCallContext context) =>
        calls.RunAsync<ListVolumesRequest, VolumeList>(request, context, services => services.Volumes.ListAsync);

    public override Task<Volume> ResizeVolume(ResizeVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<ResizeVolumeRequest, Volume>(request, context, services => services.Volumes.ResizeAsync);

    public override Task<Volume> RenameVolume(RenameVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<RenameVolumeRequest, Volume>(request, context, services => services.Volumes.RenameAsync);

    public override Task<VolumeRemovalResult> RemoveVolume(RemoveVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<RemoveVolumeRequest, VolumeRemovalResult>(request, context, services =>
            services.Volumes.RemoveAsync
        );

    public override Task<AcceptedLapses> AcceptLapses(AcceptLapsesRequest request, ServerCallContext context) =>
        calls.RunAsync<AcceptLapsesRequest, AcceptedLapses>(request, context, services =>
            services.Protection.AcceptAsync
        );

    public override Task<VolumeMetadataList> ListVolumeMetadata(
        ListVolumeMetadataRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<ListVolumeMetadataRequest, VolumeMetadataList>(request, context, services =>
            services.VolumeMetadata.ListAsync
        );

    public override Task<VolumeMetadataResult> ChangeVolumeMetadata(
        ChangeVolumeMetadataRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<ChangeVolumeMetadataRequest, VolumeMetadataResult>(request, context, services =>
            services.VolumeMetadata.ChangeAsync
        );

    public override Task<Volume> SetVolumeTier(SetVolumeTierRequest request, ServerCallContext context) =>
        calls.RunAsync<SetVolumeTierRequest, Volume>(request, context, services => services.Wishes.SetOfVolumeAsync);

    public override Task<Volume> SetVolumeSerial(SetVolumeSerialRequest request, ServerCallContext context) =>
        calls.RunAsync<SetVolumeSerialRequest, Volume>(request, context, services => services.Volumes.SetSerialAsync);
}
