namespace Storage.Csi.Controllers;

/// <summary>The specification's snapshot metadata service.</summary>
internal sealed class SnapshotMetadataService(ControllerRunner runner) : SnapshotMetadata.SnapshotMetadataBase
{
    public override Task GetMetadataAllocated(
        GetMetadataAllocatedRequest request,
        IServerStreamWriter<GetMetadataAllocatedResponse> responseStream,
        ServerCallContext context
    ) => StreamAsync(context, call => new SnapshotRanges(call).ListAllocatedAsync(request, responseStream.WriteAsync));

    public override Task GetMetadataDelta(
        GetMetadataDeltaRequest request,
        IServerStreamWriter<GetMetadataDeltaResponse> responseStream,
        ServerCallContext context
    ) => StreamAsync(context, call => new SnapshotRanges(call).ListChangedAsync(request, responseStream.WriteAsync));

    private Task<bool> StreamAsync(ServerCallContext context, Func<ControllerCall, Task> work) =>
        runner.ReadAsync(context, async call =>
        {
            await work(call);
            return true;
        });
}
