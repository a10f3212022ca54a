using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>openers.proto</c>.</summary>
internal sealed class OpenerFace(ApiCalls calls) : OpenerApi.OpenerApiBase
{
    public override Task<LockState> GetVolumeLock(GetVolumeLockRequest request, ServerCallContext context) =>
        calls.RunAsync<GetVolumeLockRequest, LockState>(request, context, services => services.Openers.GetLockAsync);

    public override Task<LockState> BreakVolumeLock(BreakVolumeLockRequest request, ServerCallContext context) =>
        calls.RunAsync<BreakVolumeLockRequest, LockState>(request, context, services =>
            services.Openers.BreakLockAsync
        );

    public override Task<OpenerList> ReconnectVolume(ReconnectVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<ReconnectVolumeRequest, OpenerList>(request, context, services =>
            services.Openers.ReconnectAsync
        );

    public override Task<OpenerList> DisconnectVolume(DisconnectVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<DisconnectVolumeRequest, OpenerList>(request, context, services =>
            services.Openers.DisconnectAsync
        );
}
