using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Invariants;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Services;

/// <summary>A gateway's part in jobs: it runs those that it is asked for, those that wait, and those whose runner has
/// died. While no job is unfinished and no schedule is due, it reads a pool's two tables only when their
/// <see cref="ObjectWatch"/> has ended.</summary>
/// <param name="services">The gateway's services.</param>
public sealed class JobRunner(ClusterServices services)
{
    // A gateway can only end a job that needs its submitter, so it gives a paused one more time.
    private const int PinnedPatienceFactor = 6;
    private static readonly TimeSpan s_betweenExpiries = TimeSpan.FromHours(1);

    private readonly SortedDictionary<long, PoolJobs> _pools = [];
    private readonly Dictionary<string, Slot> _slots = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, long> _ended = new(StringComparer.Ordinal);
    private Action<string> _log = static _ => { };
    private TaskCompletionSource _wake = new();
    private long _starts;
    private long _takeovers;
    private long _scheduleRuns;
    private long _scheduleFailures;

    /// <summary>Whether <see cref="RunAsync"/> is under way, and not being stopped.</summary>
    internal bool IsRunning { get; private set; }

    /// <summary>Stops the jobs of this gateway.</summary>
    internal CancellationToken Stopping { get; private set; }

    /// <inheritdoc cref="ChoreRunner.Failing"/>
    public IReadOnlyList<string> Failing => Chores.Failing;

    private ServiceContext Context => services.Context;

    private ChoreRunner Chores =>
        field ??= new(Context.Time, (line, failure) =>
            _log(ServiceException.CodeOf(failure) == ErrorCode.Internal ? $"{line}: {failure}" : line)
        );

    /// <summary>Runs jobs and schedules until it is cancelled, and then hands its jobs on. Call it once, on the loop.
    /// The process's <see cref="ServiceContext.Name"/> must stay the same after a restart, and be no other
    /// gateway's.</summary>
    /// <param name="log">Takes a line for the gateway's log.</param>
    /// <param name="cancellation">Stops. The task ends when the records are written, so a host whose cluster does not
    /// answer should not wait for it without a limit.</param>
    public async Task RunAsync(Action<string> log, CancellationToken cancellation)
    {
        (_log, Stopping, IsRunning) = (log, cancellation, true);

        // A cancelled delay would complete WhenAny on the thread pool, outside of the loop's order.
        using CancellationTokenRegistration waking = cancellation.Register(() => _wake.TrySetResult());
        try
        {
            while (true)
            {
                _wake = new TaskCompletionSource();
                PollPools(await Context.Client.WaitForMapAsync(Epoch.None, cancellation));
                await Task.WhenAny(_wake.Task, Task.Delay(Context.Jobs.Poll, Context.Time, CancellationToken.None));
                cancellation.ThrowIfCancellationRequested();
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            IsRunning = false;
            await Task.WhenAll([.. _slots.Values.Select(slot => slot.Work)]);
        }
    }

    /// <summary>Adds this gateway's figures to a page of metrics; on the loop.</summary>
    public void WriteMetrics(MetricPage page)
    {
        page.Gauge("storage_gateway_jobs_running", "Jobs that this gateway runs.").Add(_slots.Count);
        page.Counter("storage_gateway_job_takeovers_total", "Jobs that this gateway took from a dead runner.")
            .Add(_takeovers);
        page.Counter("storage_gateway_schedule_runs_total", "Runs of schedules that ended at this gateway.")
            .Add(_scheduleRuns, ("state", JobStates.Succeeded))
            .Add(_scheduleFailures, ("state", JobStates.Failed));
        MetricFamily ended = page.Counter("storage_gateway_jobs_ended_total", "Jobs that ended at this gateway.");
        foreach (string state in (string[])[JobStates.Succeeded, JobStates.Failed, JobStates.Cancelled])
        {
            ended.Add(_ended.GetValueOrDefault(state), ("state", state));
        }
    }

    /// <summary>Whether this gateway may run another job of a namespace.</summary>
    internal bool HasRoom((long Pool, string Tenant) home) =>
        IsRunning
        && _slots.Values.Count(slot => !IsSilent(slot.Home.Pool)) < Context.Jobs.MostRunning
        && _slots.Values.Count(slot => slot.Home == home) < Context.Jobs.MostRunningPerTenant;

    /// <summary>Goes on with a job that this gateway has just begun.</summary>
    internal void Continue(JobAttempt attempt) => Occupy(attempt.Stored, () => Task.FromResult<JobAttempt?>(attempt));

    /// <summary>Acts on a cancellation now, not with the next renewal or poll.</summary>
    internal void NoticeCancel(string id)
    {
        _slots.GetValueOrDefault(id)?.Attempt?.Interrupt();
        _wake.TrySetResult();
    }

    // The jobs of a pool that is down only wait, and must not take the places of the other pools' jobs.
    private bool IsSilent(long pool) =>
        _pools.GetValueOrDefault(pool) is { Polling.IsCompleted: false } jobs
        && Context.Time.GetElapsedTime(jobs.PollBegan) > Context.Jobs.Patience;

    // Each pool has its own poll, so one that does not answer holds up no other.
    private void PollPools(ClusterMap map)
    {
        foreach (long gone in _pools.Keys.Where(id => map.FindPool(id) is null).ToArray())
        {
            _pools.Remove(gone);
        }

        if (map.Level < FormatLevel.OperatorObjects || Context.Client.Identity?.IsTenantIn(map) == true)
        {
            return; // there are no tables yet, or OSDs refuse them to this gateway, which is a tenant's
        }

        foreach (PoolInfo pool in map.VisiblePools)
        {
            PoolJobs jobs = _pools[pool.Id] = _pools.GetValueOrDefault(pool.Id)
                ?? new PoolJobs(
                    new ScheduleRunner(services, _log, succeeded =>
                        _ = succeeded ? _scheduleRuns++ : _scheduleFailures++
                    )
                );
            if (jobs.Polling.IsCompleted && jobs.WhileEmpty is not { IsQuiet: true })
            {
                jobs.PollBegan = Context.Time.GetTimestamp();
                jobs.Polling = Start($"the search for jobs in pool {pool.Name}", () => PollAsync(pool, jobs));
            }

            if (jobs.Scheduling.IsCompleted)
            {
                jobs.Scheduling = Start($"the running of the schedules of pool {pool.Name}", () =>
                    jobs.Schedules.CatchUpAsync(pool, Stopping)
                );
            }
        }
    }

    private async Task PollAsync(PoolInfo pool, PoolJobs jobs)
    {
        var table = new JobTable(Context.Client, pool.Id);
        var watch = new ObjectWatch();
        List<StoredJob> active = await table.ReadActiveAsync(Stopping, watch);
        jobs.WhileEmpty = active.Count == 0 ? watch : null;
        jobs.Note(active, Context);
        TakeJobs();
        if (jobs.LastExpiry is not { } last || Context.Time.GetElapsedTime(last) >= s_betweenExpiries)
        {
            jobs.LastExpiry = Context.Time.GetTimestamp();
            if (Context.Time.Judge() is (var now, Doubt: null))
            {
                await table.ExpireAsync(now, Context.Jobs.Retention, Stopping);
            }
        }
    }

    private Task Start(string what, Func<Task> poll)
    {
        Task polling = Chores.TryAsync(what, Stopping, poll);
        polling.Watch();
        return polling;
    }

    // The next job is the oldest one of the namespace that runs the fewest here, and was served longest ago.
    private void TakeJobs()
    {
        while (
            _pools
                .Values.SelectMany(pool => pool.Free.Select(job => (Pool: pool, Job: job)))
                .Where(free => !_slots.ContainsKey(free.Job.Id) && HasRoom((free.Job.Pool, free.Job.Tenant)))
                .OrderBy(free => _slots.Values.Count(slot => slot.Home == (free.Job.Pool, free.Job.Tenant)))
                .ThenBy(free => free.Pool.LastStarts.GetValueOrDefault(free.Job.Tenant))
                .ThenBy(free => free.Job.Id, StringComparer.Ordinal)
                .FirstOrDefault()
                is ({ } pool, { } job)
        )
        {
            pool.Free.Remove(job);
            if (services.FindJobKind(job.Job.Kind) is { } kind)
            {
                Occupy(job, () => TakeAsync(job, kind));
            }
        }
    }

    private async Task<JobAttempt?> TakeAsync(StoredJob job, JobKind kind)
    {
        if (await JobLease.TryTakeAsync(Context, job, Stopping) is not { } lease)
        {
            return null;
        }

        if (job.HasRunner)
        {
            _takeovers++;
            _log($"taking over job {job.Id} from {job.Job.Runner}");
        }

        return new JobAttempt(Context, kind, lease, null, null);
    }

    private void Occupy(StoredJob job, Func<Task<JobAttempt?>> take)
    {
        var slot = new Slot((job.Pool, job.Tenant));
        _slots[job.Id] = slot;
        _pools.GetValueOrDefault(job.Pool)?.LastStarts[job.Tenant] = ++_starts;
        slot.Work = WorkAsync(job, slot, take);
        slot.Work.Watch();
    }

    private async Task WorkAsync(StoredJob job, Slot slot, Func<Task<JobAttempt?>> take)
    {
        string name = $"job {job.Id} ({job.Job.Kind} {job.Job.Description})";
        try
        {
            if ((slot.Attempt = await take()) is not { } attempt)
            {
                return;
            }

            Job? ended = await attempt.RunAsync(Stopping);
            Exception? failure = attempt.Failure?.SourceException;
            string cause =
                failure is null or OperationCanceledException ? ""
                : ServiceException.CodeOf(failure) == ErrorCode.Internal ? $": {failure}"
                : $": {failure.Message}";
            _log($"{name} {ended?.State ?? "is left to the next runner"}{cause}");
            if (ended is not null)
            {
                _ended[ended.State] = _ended.GetValueOrDefault(ended.State) + 1;
                _wake.TrySetResult();
            }
        }
#pragma warning disable CA1031 // the lease is no longer renewed, so a gateway takes the job again
        catch (Exception failure) when (failure is not InvariantException)
#pragma warning restore CA1031
        {
            _log($"{name} was given up: {failure.Message}");
        }
        finally
        {
            if (_slots.GetValueOrDefault(job.Id) == slot)
            {
                _slots.Remove(job.Id);
            }
        }
    }

    private sealed class Slot((long Pool, string Tenant) home)
    {
        public (long Pool, string Tenant) Home => home;

        public JobAttempt? Attempt { get; set; }

        public Task Work { get; set; } = Task.CompletedTask;
    }

    /// <summary>What this gateway knows of one pool's unfinished jobs.</summary>
    private sealed class PoolJobs(ScheduleRunner schedules)
    {
        private Dictionary<string, RunnerWatch> _watches = [];

        /// <summary>The jobs that may be taken, as of the last poll.</summary>
        public List<StoredJob> Free { get; } = [];

        /// <summary>For each namespace, the number of its last start at this gateway.</summary>
        public Dictionary<string, long> LastStarts { get; } = [];

        public Task Polling { get; set; } = Task.CompletedTask;

        /// <summary>The last poll's watch, unless it has found jobs: a runner's death writes nothing.</summary>
        public ObjectWatch? WhileEmpty { get; set; }

        public long PollBegan { get; set; }

        public long? LastExpiry { get; set; }

        public ScheduleRunner Schedules => schedules;

        public Task Scheduling { get; set; } = Task.CompletedTask;

        public void Note(List<StoredJob> active, ServiceContext context)
        {
            JobOptions options = context.Jobs;
            _watches = active.ToDictionary(
                job => job.Id,
                job => _watches.GetValueOrDefault(job.Id) ?? new RunnerWatch(context.Time, options.Poll)
            );
            Free.Clear();
            foreach (StoredJob job in active)
            {
                RunnerWatch watch = _watches[job.Id];
                watch.Note(job);
                TimeSpan wait =
                    job.HasRunner ? options.Patience * (job.Record.IsPinned ? PinnedPatienceFactor : 1)
                    : job.Job.Error is null || job.Record.IsCancelled ? TimeSpan.Zero
                    : options.RetryDelay * (1 << Math.Clamp(job.Record.Failures - 1, 0, 5));
                bool isOfEarlierLife = job.Job.Runner == context.Name && job.Record.Process != context.Client.ClientId;
                if (watch.Silence >= wait || (isOfEarlierLife && LastExpiry is null))
                {
                    Free.Add(job);
                }
            }
        }
    }
}
