using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Lets a request deal with an earlier job that is in its way, and whose runner may be dead.</summary>
internal static class OrphanedJobs
{
    /// <summary>Finds the unfinished job with a subject, if the cluster and the own identity allow jobs.</summary>
    public static async Task<(bool IsAllowed, StoredJob? Job)> FindActiveAsync(
        ServiceContext context,
        VolumeName home,
        string subject,
        CancellationToken cancellation
    )
    {
        PoolInfo pool = await context.Store.Directory.FindPoolAsync(home, cancellation);
        if (context.Client.Map!.Level < FormatLevel.OperatorObjects)
        {
            return (false, null);
        }

        try
        {
            var table = new JobTable(context.Client, pool.Id);
            return (true, await table.FindActiveAsync(home.Namespace ?? "", subject, cancellation));
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            return (false, null);
        }
    }

    /// <summary>Reads a job until it is clear whether its runner is dead.</summary>
    /// <returns>No job if it has ended meanwhile.</returns>
    public static async Task<(StoredJob? Job, bool IsDead)> AwaitVerdictAsync(
        ServiceContext context,
        StoredJob seen,
        CancellationToken cancellation
    )
    {
        TimeSpan interval = context.Jobs.Renewal / 4;
        var watch = new RunnerWatch(context.Time, interval);
        var table = new JobTable(context.Client, seen.Pool);
        for (StoredJob? job = seen; job is { Job.Done: false }; job = await table.ReadAsync(seen.Id, cancellation))
        {
            watch.Note(job);
            if (watch.Silence >= context.Jobs.CommandPatience || (!job.HasRunner && job.Record.IsCancelled))
            {
                return (job, true);
            }

            // A first step may still be refused, and then the job is gone.
            if (!job.HasRunner || (watch.HasSeenLife && job.Record.HasBegun))
            {
                return (job, false);
            }

            await Task.Delay(interval, context.Time, cancellation);
        }

        return (null, false);
    }

    /// <summary>Ends a job whose runner is dead. The caller deals with what the job has left.</summary>
    public static async Task ReplaceAsync(ServiceContext context, StoredJob job, CancellationToken cancellation)
    {
        if (await JobLease.TryTakeAsync(context, job, cancellation) is not { } lease)
        {
            return;
        }

        string why = $"job {job.Id} had no runner, and another request has taken its place";
        try
        {
            await lease.EndAsync(record => record.Job.Error = JobStates.ErrorOf(ErrorCode.Cancelled, why));
        }
        catch (OperationCanceledException) when (lease.IsLost)
        {
            // This process was paused, and a runner has the job again.
        }
    }

    /// <summary>Ends the job that fills an unfinished volume, unless its runner is alive. Call it before that volume is
    /// removed. Otherwise a gateway would take the job, and the volume's lock with it, while the caller still waits for
    /// the dead runner's lock.</summary>
    public static async Task AbandonFillingAsync(
        ServiceContext context,
        VolumeName volume,
        CancellationToken cancellation
    )
    {
        if (
            await context.Store.GetAsync(volume, cancellation).OrNullAsync() is { IsImporting: true }
            && (await FindActiveAsync(context, volume, JobScope.Making(volume), cancellation)).Job is { } seen
            && await AwaitVerdictAsync(context, seen, cancellation) is ({ } job, bool isDead)
            && (isDead || !job.HasRunner)
        )
        {
            await ReplaceAsync(context, job, cancellation);
        }
    }
}
