using System.Runtime.CompilerServices;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Starts, finds, watches and cancels jobs.</summary>
/// <param name="services">The process's services.</param>
public sealed class JobService(ClusterServices services)
{
    private static readonly TimeSpan s_firstPause = TimeSpan.FromMilliseconds(10);

    private ServiceContext Context => services.Context;

    /// <summary>Starts a job, or finds the one that the same request has started, and returns without waiting for its
    /// end. A gateway that has room runs the job at once; otherwise it waits for a gateway.</summary>
    /// <exception cref="ServiceException">The kind refuses the request; another job has its subject; the namespace has
    /// too many jobs; or the cluster or this process's identity allows no jobs.</exception>
    public async Task<Job> StartAsync<TRequest, TState>(
        JobKind<TRequest, TState> kind,
        TRequest request,
        Caller caller,
        CancellationToken cancellation
    )
        where TRequest : class, IMessage<TRequest>, new()
        where TState : class, IMessage<TState>, new()
    {
        JobSubmission submission = await JobSubmission.CheckAsync(Context, kind, request, caller, cancellation);
        await RequireLevelAsync(Context, "jobs", cancellation);
        JobRunner runner = services.Runner;
        (StoredJob job, JobLease? lease) = await submission.SubmitAsync(
            waits: false,
            runner.IsRunning,
            () => RefusePinnedWithoutRoom(submission),
            cancellation
        );
        if (lease is null)
        {
            return job.Job;
        }

        // The job no longer depends on the request: a caller that hangs up finds it with a repeat.
        var attempt = new JobAttempt(Context, kind, lease, (request, new Caller(caller.Principal)), null);
        if (await attempt.BeginAsync(runner.IsRunning ? runner.Stopping : cancellation))
        {
            if (submission.IsPinned || runner.HasRoom(submission.Home))
            {
                Job begun = attempt.Stored.Job;
                runner.Continue(attempt);
                return begun;
            }

            await attempt.ReleaseAsync();
        }

        return attempt.Stored.Job;
    }

    /// <summary><see cref="StartAsync"/> for one kind, in the shape of the other operations.</summary>
    public Func<TRequest, Caller, CancellationToken, Task<Job>> Starter<TRequest, TState>(
        JobKind<TRequest, TState> kind
    )
        where TRequest : class, IMessage<TRequest>, new()
        where TState : class, IMessage<TState>, new() =>
        (request, caller, cancellation) => StartAsync(kind, request, caller, cancellation);

    /// <summary>Runs a job in this process and waits for its end, as commands do. If the same request has a job with a
    /// living runner, it waits for that one. Where the cluster or the identity allows no jobs, it does the work without
    /// a record.</summary>
    /// <param name="kind">The kind.</param>
    /// <param name="request">The request.</param>
    /// <param name="caller">Gets the progress and the warnings.</param>
    /// <param name="cancellation">Cancels the job if this process runs it.</param>
    /// <returns>The job, which has succeeded. Otherwise its failure is thrown.</returns>
    public async Task<Job> RunAsync<TRequest, TState>(
        JobKind<TRequest, TState> kind,
        TRequest request,
        Caller caller,
        CancellationToken cancellation
    )
        where TRequest : class, IMessage<TRequest>, new()
        where TState : class, IMessage<TState>, new()
    {
        JobScope scope = await ((JobKind)kind).AuthorizeAsync(request, caller, cancellation);
        var command = new WaitingCommand(services, caller);
        return (await OrphanedJobs.FindActiveAsync(Context, scope.Home, scope.Subject, cancellation)).IsAllowed
            ? await command.RunAsync(kind, request, cancellation)
            : await command.RunDirectlyAsync(kind, request, cancellation);
    }

    /// <summary>Describes a job. The caller needs to read every namespace that the job names.</summary>
    /// <exception cref="ServiceException">There is no such job that the caller may see.</exception>
    public async Task<Job> GetAsync(GetJobRequest request, Caller caller, CancellationToken cancellation) =>
        (await FindAsync(request.Id, caller, cancellation)).Job;

    /// <summary>Lists a page of the jobs that the caller may see.</summary>
    public async Task<ListJobsReply> ListAsync(ListJobsRequest request, Caller caller, CancellationToken cancellation)
    {
        if (request is { Active: true, Failed: true })
        {
            throw new ServiceException(ErrorCode.Invalid, "a failed job has ended: ask for active or for failed ones");
        }

        TenantListing listing = await TenantListing.BeginAsync(
            Context,
            caller,
            (request.Pool, request.Namespace),
            (request.PageSize, request.PageToken),
            cancellation
        );
        var reply = new ListJobsReply();
        reply.NextPageToken = await listing.ReadPageAsync(
            OperatorObjects.Jobs,
            request.Active ? JobTable.ActiveKeys
                : request.Failed ? JobTable.FailedKeys
                : JobTable.TenantKeys,
            async (client, pool, prefix, after, most) =>
            {
                var table = new JobTable(client, pool);
                List<(string Key, string Id)> index = await table.ListIndexAsync(prefix, after, most, cancellation);
                List<StoredJob> jobs = await table.ReadAsync(index.Select(entry => entry.Id), cancellation);
                reply.Jobs.AddRange(jobs.Where(job => MaySee(listing.Rights, listing.Map, job)).Select(job => job.Job));
                return [.. index.Select(entry => entry.Key)];
            }
        );
        caller.Report(listing.Unread, reply.UnreadPools);
        return reply;
    }

    /// <summary>Gives a job at once and whenever it has changed, until it has ended.</summary>
    /// <exception cref="ServiceException">There is no such job that the caller may see.</exception>
    public async IAsyncEnumerable<Job> WatchAsync(
        GetJobRequest request,
        Caller caller,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        Job? last = null;
        for (TimeSpan pause = s_firstPause; ; pause = pause * 2 < Context.Jobs.Renewal ? pause * 2 : pause)
        {
            Job job = await GetAsync(request, caller, cancellation);
            if (!job.Equals(last))
            {
                yield return last = job;
            }

            if (job.Done)
            {
                yield break;
            }

            await Task.Delay(pause, Context.Time, cancellation);
        }
    }

    /// <summary>Asks a job to stop. A gateway returns at once. A command waits for the job's end, and removes what the
    /// job has left if no runner does. The caller needs to write in the job's namespace.</summary>
    /// <returns>The job. It may succeed nevertheless, if it was about to.</returns>
    /// <exception cref="ServiceException">There is no such job that the caller may see.</exception>
    public async Task<Job> CancelAsync(CancelJobRequest request, Caller caller, CancellationToken cancellation)
    {
        while (true)
        {
            StoredJob job = await FindAsync(request.Id, caller, cancellation);
            string pool = Context.Client.Map!.FindPool(job.Pool)?.Name ?? job.Job.Pool;
            await Context.Rights.RequireAsync(caller, pool, NamespaceOf(job.Tenant), Access.Write, cancellation);
            if (
                services.FindJobKind(job.Job.Kind) is { IsBeyondTenants: true }
                && Submitters.IsOperator(Context.Client.Map!, job.Job.Submitter)
            )
            {
                await Context.Rights.RequireOperatorForAsync(caller, $"job {job.Id}", cancellation);
            }

            var table = new JobTable(Context.Client, job.Pool);
            if (job.Job.Done)
            {
                await table.DismissAsync(job, cancellation);
                return job.Job;
            }

            StoredJob cancelled = job.With(record => record.IsCancelled = true);
            if (await table.TryReplaceAsync(job, cancelled, cancellation))
            {
                services.Runner.NoticeCancel(job.Id);
                return services.Runner.IsRunning
                    ? cancelled.Job
                    : (await new WaitingCommand(services, caller).FollowAsync(cancelled, cancellation)).Job;
            }
        }
    }

    /// <summary>Refuses what needs a format level, by default that at which OSDs protect jobs and schedules.</summary>
    internal static async Task RequireLevelAsync(
        ServiceContext context,
        string what,
        CancellationToken cancellation,
        byte level = FormatLevel.OperatorObjects
    )
    {
        if (
            (await context.Client.WaitForMapAsync(Epoch.None, cancellation)).Level < level
            && (await context.Client.ConfirmMapAsync(cancellation)).Level < level
        )
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"{what} need format level {level}: end the upgrade first, with 'storage upgrade finish'"
            );
        }
    }

    internal static ServiceException NoSuchJob(string id) =>
        new(ErrorCode.NotFound, $"no job {id}; 'storage job ls' lists the jobs that are kept");

    private static string? NamespaceOf(string tenant) => tenant.Length == 0 ? null : tenant;

    private static bool MaySee(Capabilities rights, ClusterMap map, StoredJob job) =>
        CallerRights.IsOperator(rights)
        || job.Record.AlsoNames.Select(place => (Pool: place.PoolId, Tenant: place.Namespace))
            .Append((job.Pool, job.Tenant))
            .All(place =>
                map.FindPool(place.Pool) is { } pool
                && rights.OnVolumes(pool, NamespaceOf(place.Tenant)).HasFlag(Access.Read)
            );

    private void RefusePinnedWithoutRoom(JobSubmission submission)
    {
        if (submission.IsPinned && !services.Runner.HasRoom(submission.Home))
        {
            const string Why =
                "this job needs a secret or a file that is never stored, so it cannot wait for a gateway";
            throw services.Runner.IsRunning
                ? new ServiceException(ErrorCode.Busy, $"{Why}, and this one runs all the jobs that it may: try later")
                : new ServiceException(ErrorCode.Invalid, $"{Why}: leave out --detach");
        }
    }

    // A job that the caller may not see looks like one that does not exist.
    private async Task<StoredJob> FindAsync(string id, Caller caller, CancellationToken cancellation)
    {
        await Context.Rights.RequireAsync(caller, static (_, _) => true, "an identity", cancellation);
        long pool = StoredJob.PoolOf(id)
            ?? throw new ServiceException(ErrorCode.Invalid, "that is no id of a job; 'storage job ls' lists them");
        ClusterMap map = Context.Client.Map!;
        return
            map.Level >= FormatLevel.OperatorObjects
            && await new JobTable(Context.Client, pool).ReadAsync(id, cancellation) is { } job
            && caller.Principal.RightsIn(map) is { } rights
            && MaySee(rights, map, job)
            ? job
            : throw NoSuchJob(id);
    }
}
