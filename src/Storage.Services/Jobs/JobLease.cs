using Google.Protobuf;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>
/// One runner's hold on a job. The record names the lease's owner, a random number that all operations of the attempt
/// carry. Whoever takes the job puts that number on the blocklist first and then replaces it. So a runner that was only
/// paused can neither write data nor change the record when it wakes.
/// </summary>
internal sealed class JobLease
{
    private readonly ServiceContext _context;
    private readonly JobTable _table;

    private JobLease(ServiceContext context, StoredJob job)
    {
        _context = context;
        _table = new JobTable(context.Client, job.Pool);
        Stored = job;
        Owner = job.Record.Owner;
    }

    /// <summary>The record as this runner saw it last.</summary>
    public StoredJob Stored { get; private set; }

    /// <summary>The number that the attempt's operations name.</summary>
    public ulong Owner { get; private set; }

    /// <summary>Another runner has the job, or its pool is gone.</summary>
    public bool IsLost { get; private set; }

    /// <summary>Records a new job that this process holds; null if its subject or its request id has a job.</summary>
    public static async Task<JobLease?> TryAddAsync(
        ServiceContext context,
        StoredJob job,
        CancellationToken cancellation
    )
    {
        job = job.With(record => Claim(context, record));
        return await TryHoldAsync(context, job, table => table.TryAddAsync(job, cancellation), cancellation);
    }

    /// <summary>Takes a job that waits, or whose runner seems dead; null if somebody else was faster.</summary>
    public static async Task<JobLease?> TryTakeAsync(
        ServiceContext context,
        StoredJob seen,
        CancellationToken cancellation,
        Action<JobRecord>? change = null
    )
    {
        await FenceAsync(context, seen.Record.Owner, cancellation);
        var table = new JobTable(context.Client, seen.Pool);

        // The old runner is fenced now, so it loses the job even if it has renewed its lease since.
        for (
            StoredJob? now = seen;
            now is { Job.Done: false }
                && now.Job.Attempts == seen.Job.Attempts
                && now.Record.Owner == seen.Record.Owner;
            now = await table.ReadAsync(seen.Id, cancellation)
        )
        {
            StoredJob before = now;
            StoredJob taken = before.With(record =>
            {
                record.Failures += before.HasRunner ? 1 : 0;
                Claim(context, record);
                change?.Invoke(record);
            });
            if (
                await TryHoldAsync(
                    context,
                    taken,
                    _ => table.TryReplaceAsync(before, taken, cancellation),
                    cancellation
                ) is
                { } lease
            )
            {
                return lease;
            }
        }

        return null;
    }

    /// <summary>Puts an owner on the blocklist, and waits until this client knows; 0 stands for nobody.</summary>
    public static async Task FenceAsync(ServiceContext context, ulong owner, CancellationToken cancellation)
    {
        if (owner != 0)
        {
            await context.Client.WaitForMapAsync(
                await context.Store.Authority.FenceAsync(owner, cancellation),
                cancellation
            );
        }
    }

    /// <summary>Changes the record. The function is called again if somebody else has changed it meanwhile.</summary>
    /// <exception cref="OperationCanceledException">The lease is lost.</exception>
    public async Task ChangeAsync(Action<JobRecord> change, CancellationToken cancellation, bool alarms = false)
    {
        // An operation that was sent twice finds its own change, which may have ended the job.
        while (!Stored.Job.Done)
        {
            StoredJob before = Stored;
            StoredJob after = before.With(change);
            if (await _table.TryReplaceAsync(before, after, cancellation, alarms))
            {
                Stored = after;
                return;
            }

            await RereadAsync(after.Record.Owner, cancellation);
        }
    }

    /// <summary>Makes sure that nothing which this runner has sent takes effect any more, and goes on under a new
    /// number. No other change may be under way.</summary>
    /// <exception cref="OperationCanceledException">The lease is lost.</exception>
    public async Task FenceSelfAsync(CancellationToken cancellation)
    {
        await FenceAsync(_context, Owner, cancellation);
        ulong next = _context.Store.NewNumber();
        await ChangeAsync(record => record.Owner = next, cancellation);
        Owner = next;
    }

    /// <summary>Ends the job, and removes the oldest ended jobs of its namespace.</summary>
    /// <param name="outcome">Sets the result or the error.</param>
    /// <param name="alarms">Health is to report the job.</param>
    /// <exception cref="OperationCanceledException">The lease is lost.</exception>
    public async Task EndAsync(Action<JobRecord> outcome, bool alarms = false)
    {
        DateTimeOffset now = _context.Time.GetUtcNow();
        await ChangeAsync(
            record =>
            {
                outcome(record);
                record.Job.Done = true;
                record.Job.Ended = Times.Text(now);
                record.Job.ClearSecondsLeft();
                record.EndedUnixMilliseconds = now.ToUnixTimeMilliseconds();
                record.State = ByteString.Empty;
                if (!record.HasBegun)
                {
                    record.RequestKeys.Clear(); // Its submitter never got an answer, and may ask again.
                }
            },
            default,
            alarms
        );
        await _table.TrimAsync(Stored.Tenant, now, _context.Jobs, default);
    }

    /// <summary>Removes the record of a request that was refused.</summary>
    /// <exception cref="OperationCanceledException">The lease is lost.</exception>
    public async Task RemoveAsync(CancellationToken cancellation)
    {
        while (!await _table.TryRemoveAsync(Stored, cancellation))
        {
            await RereadAsync(Owner, cancellation);
        }
    }

    private static void Claim(ServiceContext context, JobRecord record)
    {
        record.Owner = context.Store.NewNumber();
        record.Job.Runner = context.Name;
        record.Process = context.Client.ClientId;
        record.Job.Attempts++;
    }

    private static async Task<JobLease?> TryHoldAsync(
        ServiceContext context,
        StoredJob job,
        Func<JobTable, ValueTask<bool>> write,
        CancellationToken cancellation
    )
    {
        var table = new JobTable(context.Client, job.Pool);

        // An operation that was sent twice finds its own change in the way.
        StoredJob? there = await write(table) ? job : await table.ReadAsync(job.Id, cancellation);
        return there?.Record.Owner == job.Record.Owner ? new JobLease(context, there) : null;
    }

    private async Task RereadAsync(ulong nextOwner, CancellationToken cancellation)
    {
        StoredJob? now = await _table.ReadAsync(Stored.Id, cancellation);
        if (now is null || (now.Record.Owner != Owner && (now.Record.Owner != nextOwner || nextOwner == 0)))
        {
            IsLost = true;
            throw new OperationCanceledException($"another runner has taken job {Stored.Id}");
        }

        Stored = now;
    }
}
