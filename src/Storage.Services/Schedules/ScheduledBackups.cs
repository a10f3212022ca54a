using Storage.Block;
using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>Starts the backup job of one due time, and finds out how it has ended.</summary>
internal static class ScheduledBackups
{
    /// <summary>How the series of all schedules begin.</summary>
    public const string SeriesPrefix = "schedule-";

    /// <summary>What a schedule asks for, under the present name of what it covers.</summary>
    public static CreateBackupRequest RequestOf(ScheduleRecord record, VolumeName subject)
    {
        var request = new CreateBackupRequest
        {
            Target = record.Schedule.Target,
            Keep = record.Schedule.Keep,
            Series = SeriesPrefix + record.Tag,
            Freeze = record.Schedule.Freeze,
            RequireFreeze = record.Schedule.RequireFreeze,
        };
        if (record.HasAllIn)
        {
            request.All = subject.Tenant;
            request.DoneSince = record.FailedRounds > 0 ? Times.Text(record.Due) : "";
        }
        else if (record.Volume is null)
        {
            request.Group = subject.ToString();
        }
        else
        {
            request.Volumes.Add($"id:{record.VolumeUuid}");
        }

        return request;
    }

    /// <summary>Does the next step of a run.</summary>
    /// <returns>The job if it has succeeded or was cancelled; null while it waits for room, or has not ended.</returns>
    /// <exception cref="ServiceException">The job has failed or was refused.</exception>
    public static async Task<Job?> TryRunAsync(
        ClusterServices services,
        ScheduleRecord record,
        VolumeName subject,
        Caller caller,
        CancellationToken cancellation
    )
    {
        Job? job = null;
        if (record.Job.Length > 0 && StoredJob.PoolOf(record.Job) is { } pool)
        {
            job = (await new JobTable(services.Context.Client, pool).ReadAsync(record.Job, cancellation))?.Job;
        }

        try
        {
            // A gateway that repeats this step gets the same job. After a failure the last job is another one.
            CreateBackupRequest request = RequestOf(record, subject);
            request.RequestId = $"schedule {record.Tag} {record.Due} {record.Schedule.LastJob}";
            job ??= await services.Jobs.StartAsync(services.BackupJob, request, caller, cancellation);
        }
        catch (ServiceException e) when (e.Code is ErrorCode.Busy or ErrorCode.Exists or ErrorCode.InUse)
        {
            record.Schedule.Error = e.Message;
            return null;
        }

        (record.Schedule.LastJob, record.Job) = (job.Id, job.Done ? "" : job.Id);
        if (JobStates.ObstacleOf(job) is { } obstacle)
        {
            record.Schedule.Error = $"job {job.Id}: {obstacle}";
        }

        record.FailedRounds += record.HasAllIn && job.State == JobStates.Failed ? 1 : 0;
        return !job.Done ? null
            : job.State == JobStates.Cancelled ? job
            : job.ThrowUnlessSucceeded();
    }
}
