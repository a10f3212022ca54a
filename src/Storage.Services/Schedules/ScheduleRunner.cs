using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Services;

/// <summary>A gateway's part in the schedules of one pool: it acts on those that are due, several at a time.</summary>
/// <param name="services">The gateway's services.</param>
/// <param name="log">Takes a line for the gateway's log.</param>
/// <param name="count">Told of each run that has succeeded (true) and of each try that has failed (false).</param>
internal sealed class ScheduleRunner(ClusterServices services, Action<string> log, Action<bool> count)
{
    private readonly Dictionary<string, Task> _running = [];
    private (long FirstDue, long Latest, ObjectWatch? Watch) _known;
    private bool _hasTrouble;

    private ServiceContext Context => services.Context;

    // A schedule that was written after this time is brought back from the future. A gateway of release 1.5 with a
    // wrong clock would put it off again at once, and the two would take snapshots without a pause.
    private DateTimeOffset? Horizon =>
        Context.Client.Map!.Level >= FormatLevel.SchedulesReturn && Context.Time.Judge() is (var now, Doubt: null)
            ? now + Context.Schedules.Grace
            : null;

    /// <summary>Acts until nothing is due. If nothing is, this costs two reads, or none while the watch is quiet.
    /// </summary>
    public async Task CatchUpAsync(PoolInfo pool, CancellationToken cancellation)
    {
        var table = new ScheduleTable(Context.Client, pool.Id);
        if (_known.Watch is not { IsQuiet: true })
        {
            var watch = new ObjectWatch();
            long first = await table.ReadFirstDueAsync(watch, cancellation);
            _known = (first, first == long.MaxValue ? 0 : await table.ReadLatestAsync(cancellation), watch);
        }

        bool isAnyAhead = _known.Latest > Horizon?.ToUnixTimeMilliseconds();
        if (!isAnyAhead && Context.Time.GetUtcNow().ToUnixTimeMilliseconds() < _known.FirstDue)
        {
            return;
        }

        int most = Context.Schedules.MostRunning;
        for (_hasTrouble = false; !_hasTrouble; )
        {
            StoredSchedule[] due = [.. await table.ReadDueAsync(Context.Time.GetUtcNow(), 4 * most, cancellation)];
            if (due.Length == 0 && isAnyAhead && Horizon is { } horizon)
            {
                due = [.. await table.ReadAheadAsync(horizon, 4 * most, cancellation)];
            }

            if (due.Length == 0)
            {
                return;
            }

            // In another order at each gateway, so that they seldom want the same schedule.
            Context.Store.Random.Shuffle(due);
            foreach (StoredSchedule schedule in due)
            {
                while (CountRunning() >= most || _running.ContainsKey(schedule.Key))
                {
                    await Task.WhenAny(_running.Values);
                }

                cancellation.ThrowIfCancellationRequested();
                _running[schedule.Key] = RunAsync(pool, schedule, cancellation);
                _running[schedule.Key].Watch();
            }
        }
    }

    private int CountRunning()
    {
        foreach (string ended in _running.Where(entry => entry.Value.IsCompleted).Select(entry => entry.Key).ToArray())
        {
            _running.Remove(ended);
        }

        return _running.Count;
    }

    private async Task RunAsync(PoolInfo pool, StoredSchedule schedule, CancellationToken cancellation)
    {
        var run = new ScheduleRun(services, pool, schedule);
        Exception? failure;
        try
        {
            if (await run.RunAsync(cancellation))
            {
                count(true);
            }

            // A failure that goes on is logged once.
            failure = schedule.Record.Tries == 0 ? run.Failure : null;
        }
#pragma warning disable CA1031 // the schedule comes up again, and the others go on
        catch (Exception e) when (e is not InvariantException)
#pragma warning restore CA1031
        {
            // The record was not written, so the schedule may still be due. It waits for the next poll.
            (failure, _hasTrouble) = (cancellation.IsCancellationRequested ? null : e, true);
        }

        if ((failure ?? run.Failure) is not null)
        {
            count(false);
        }

        if (failure is not null)
        {
            string why = ServiceException.CodeOf(failure) == ErrorCode.Internal ? $"{failure}" : failure.Message;
            log($"a run of schedule {schedule.NameIn(pool.Name)} has failed: {why}");
        }
    }
}
