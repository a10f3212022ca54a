using System.CommandLine;
using Google.Protobuf;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Jobs;

/// <summary>How a command starts a job: it waits for the job, unless it is told to detach.</summary>
internal static class JobCalls
{
    public static Option<bool> Detach { get; } =
        new("--detach") { Description = "Leave the work to a gateway, and print the job; see 'storage job'." };

    /// <summary>Runs a job to its end. With <see cref="Detach"/> it only starts the job, and prints it.</summary>
    /// <param name="run">The command.</param>
    /// <param name="label">Stands before the progress, as in <c>copying vm1</c>.</param>
    /// <param name="kind">Picks the kind.</param>
    /// <param name="request">The request.</param>
    /// <param name="cancellation">Cancels the job.</param>
    /// <returns>The job, which has succeeded; null if it was detached.</returns>
    public static Task<Job?> RunJobAsync<TRequest, TState>(
        this Invocation run,
        string label,
        Func<ClusterServices, JobKind<TRequest, TState>> kind,
        TRequest request,
        CancellationToken cancellation
    )
        where TRequest : class, IMessage<TRequest>, new()
        where TState : class, IMessage<TState>, new() =>
        run.CallAsync(
            label,
            async (services, caller) =>
            {
                if (!run.Get(Detach))
                {
                    return await services.Jobs.RunAsync(kind(services), request, caller, cancellation);
                }

                Job job = await services.Jobs.StartAsync(kind(services), request, caller, cancellation);
                run.Print(job, $"job {job.Id}: {job.Kind} {job.Description}");
                if (!GatewayRecord.AllOf(services.Context.Client.Map!).Any(one => one.State == GatewayState.Up))
                {
                    caller.Warn("no gateway runs, so the job waits; the same command without --detach runs it");
                }

                return (Job?)null;
            },
            cancellation
        );
}
