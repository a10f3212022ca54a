using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>schedules.proto</c>.</summary>
internal sealed class ScheduleFace(ApiCalls calls) : ScheduleApi.ScheduleApiBase
{
    public override Task<Schedule> CreateSchedule(CreateScheduleRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateScheduleRequest, Schedule>(request, context, services => services.Schedules.CreateAsync);

    public override Task<Schedule> GetSchedule(GetScheduleRequest request, ServerCallContext context) =>
        calls.RunAsync<GetScheduleRequest, Schedule>(request, context, services => services.Schedules.GetAsync);

    public override Task<ListSchedulesReply> ListSchedules(ListSchedulesRequest request, ServerCallContext context) =>
        calls.RunAsync<ListSchedulesRequest, ListSchedulesReply>(request, context, services =>
            services.Schedules.ListAsync
        );

    public override Task<RemoveScheduleReply> RemoveSchedule(
        RemoveScheduleRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveScheduleRequest, RemoveScheduleReply>(request, context, services =>
            services.Schedules.RemoveAsync
        );
}
