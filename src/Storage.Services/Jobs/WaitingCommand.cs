using Google.Protobuf;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Brings jobs to their ends for a command that waits for them. It runs a job itself whenever nobody else
/// does, so it needs no gateway.</summary>
/// <param name="services">The command's services.</param>
/// <param name="caller">Gets the progress and the warnings.</param>
internal sealed class WaitingCommand(ClusterServices services, Caller caller)
{
    private ServiceContext Context => services.Context;

    /// <summary>Submits a request, and waits until its job has succeeded.</summary>
    public async Task<Job> RunAsync(JobKind kind, IMessage request, CancellationToken cancellation)
    {
        while (true)
        {
            JobSubmission submission = await JobSubmission.CheckAsync(Context, kind, request, caller, cancellation);
            (StoredJob job, JobLease? lease) = await submission.SubmitAsync(
                waits: true,
                inGateway: false,
                static () => { },
                cancellation
            );
            if (lease is not null)
            {
                var attempt = new JobAttempt(Context, kind, lease, (request, caller), caller);
                if (await attempt.BeginAsync(cancellation) && await attempt.RunAsync(cancellation) is { } ended)
                {
                    // The original exception lets a command explain more than the record does.
                    if (ended.State == JobStates.Failed || cancellation.IsCancellationRequested)
                    {
                        attempt.Failure?.Throw();
                    }

                    return ended.ThrowUnlessSucceeded();
                }

                if ((await Context.Client.ConfirmMapAsync(cancellation)).FindPool(job.Pool) is null)
                {
                    throw new ServiceException(ErrorCode.NotFound, $"pool {job.Job.Pool} was removed meanwhile");
                }

                caller.Warn($"this command seemed dead, so another runner has taken over job {job.Id}");
                return (await FollowAsync(job, cancellation)).Job.ThrowUnlessSucceeded();
            }

            if (job.Job.Done)
            {
                return job.Job.ThrowUnlessSucceeded();
            }

            caller.Warn($"job {job.Id} does this already; waiting for it");
            StoredJob followed = await FollowAsync(job, cancellation);

            // A job that had lost its runner may be about a past that this request did not mean.
            bool isOutdated =
                job.Job.Attempts > 1
                && job.Record.RequestKeys.Count == 0
                && (followed.Record.WasFoundDone || followed.Job.State == JobStates.Failed);
            if (!isOutdated)
            {
                return followed.Job.ThrowUnlessSucceeded();
            }
        }
    }

    /// <summary>Waits until a job has ended, and takes it over if it has no living runner.</summary>
    public async Task<StoredJob> FollowAsync(StoredJob job, CancellationToken cancellation)
    {
        TimeSpan interval = Context.Jobs.Renewal / 4;
        var watch = new RunnerWatch(Context.Time, interval);
        var table = new JobTable(Context.Client, job.Pool);
        while (true)
        {
            job = await table.ReadAsync(job.Id, cancellation) ?? throw JobService.NoSuchJob(job.Id);
            if (job.Job.Done)
            {
                return job;
            }

            caller.Progress(job.Job.Progress);
            watch.Note(job);
            if (
                (!job.HasRunner || watch.Silence >= Context.Jobs.CommandPatience)
                && services.FindJobKind(job.Job.Kind) is { } kind
                && await JobLease.TryTakeAsync(Context, job, cancellation) is { } lease
            )
            {
                await new JobAttempt(Context, kind, lease, null, caller).RunAsync(cancellation);
                cancellation.ThrowIfCancellationRequested();
                continue;
            }

            await Task.Delay(interval, Context.Time, cancellation);
        }
    }

    /// <summary>Does the work without a record, where the cluster or the identity allows none.</summary>
    public async Task<Job> RunDirectlyAsync(JobKind kind, IMessage request, CancellationToken cancellation)
    {
        await kind.AuthorizeAsync(request, caller, cancellation);
        IMessage state = await kind.PrepareAsync(request, caller, cancellation);
        var run = new JobRun { Store = Context.Store, Caller = caller };
        try
        {
            await kind.BeginAsync(request, state, run, cancellation);
            Job job = await kind.RunAsync(request, state, run, cancellation);
            (job.Kind, job.State, job.Done, job.Progress) = (kind.Name, JobStates.Succeeded, true, 1);
            return job;
        }
        catch (Exception failure) when (failure is not ObjectDisposedException)
        {
            try
            {
                await kind.CleanUpAsync(request, state, run, default);
            }
            catch (IOException second)
            {
                caller.Warn($"what this command has left was not removed: {second.Message}");
            }

            throw;
        }
    }
}
