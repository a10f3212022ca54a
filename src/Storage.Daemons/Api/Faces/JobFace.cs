using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>jobs.proto</c>.</summary>
internal sealed class JobFace(ApiCalls calls) : JobApi.JobApiBase
{
    public override Task<Job> FlattenVolume(FlattenVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<FlattenVolumeRequest, Job>(request, context, services =>
            services.Jobs.Starter(services.Flatten)
        );

    public override Task<Job> MoveVolume(MoveVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<MoveVolumeRequest, Job>(request, context, services => services.Jobs.Starter(services.Move));

    public override Task<Job> CopyVolume(CopyVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<CopyVolumeRequest, Job>(request, context, services => services.Jobs.Starter(services.Copy));

    public override Task<Job> RollBackVolume(RollBackVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<RollBackVolumeRequest, Job>(request, context, services =>
            services.Jobs.Starter(services.Rollback)
        );

    public override Task<Job> GetJob(GetJobRequest request, ServerCallContext context) =>
        calls.RunAsync<GetJobRequest, Job>(request, context, services => services.Jobs.GetAsync);

    public override Task<ListJobsReply> ListJobs(ListJobsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListJobsRequest, ListJobsReply>(request, context, services => services.Jobs.ListAsync);

    public override Task WatchJob(
        GetJobRequest request,
        IServerStreamWriter<Job> responseStream,
        ServerCallContext context
    ) => calls.StreamAsync(request, responseStream, context, services => services.Jobs.WatchAsync);

    public override Task<Job> CancelJob(CancelJobRequest request, ServerCallContext context) =>
        calls.RunAsync<CancelJobRequest, Job>(request, context, services => services.Jobs.CancelAsync);
}
