using System.Diagnostics.CodeAnalysis;
using Storage.Coding;
using Storage.Invariants;

namespace Storage.Reactor;

/// <summary>
/// Runs periodic work that nobody waits for, with one policy for failures:
/// <list type="bullet">
/// <item>A failure is reported, and the next round tries again. A reason that repeats is reported once.</item>
/// <item>A round wraps each of its pools, buckets or volumes in <see cref="TryAsync"/>, and so survives any one.</item>
/// <item>Only cancellation ends a chore quietly. A failed assertion ends it with its exception.</item>
/// <item>Work that keeps failing is listed in <see cref="Failing"/>, which daemons pass on to health.</item>
/// </list>
/// It may be used from any thread, and stays in its caller's context.
/// </summary>
/// <param name="time">Measures the pauses. Its date is not used.</param>
/// <param name="report">Takes a line for the log, and the failure that it tells of.</param>
public sealed class ChoreRunner(TimeProvider time, Action<string, Exception> report)
{
    private const int FailuresUntilNamed = 3;
    private const int MostRemembered = 1000;

    // Longer than a failover or a restart, which health names by themselves.
    private static readonly TimeSpan s_untilNamed = TimeSpan.FromMinutes(5);

    // Longer than the pause of any chore.
    private static readonly TimeSpan s_longestPause = TimeSpan.FromHours(2);

    // By the name of the work; also the lock.
    private readonly SortedDictionary<string, Streak> _streaks = new(StringComparer.Ordinal);
    private readonly List<string> _ended = [];

    /// <summary>Gives the reason for a failure in one line. It is asked about every failure.</summary>
    public Func<Exception, string> Describe { get; init; } = static failure => failure.Message;

    /// <summary>A sentence for each piece of work that has failed at least three times in a row and for five minutes,
    /// and for each chore that an assertion has ended.</summary>
    public IReadOnlyList<string> Failing
    {
        get
        {
            lock (_streaks)
            {
                ForgetVanished();
                return
                [
                    .. _ended,
                    .. from pair in _streaks
                    let streak = pair.Value
                    let length = time.GetElapsedTime(streak.First, streak.Last)
                    where streak.Count >= FailuresUntilNamed && length >= s_untilNamed
                    select $"{pair.Key} has failed {streak.Count} times in {Durations.Rough(length)}: {streak.Reason}",
                ];
            }
        }
    }

    /// <summary>Pauses and runs a round, again and again.</summary>
    /// <param name="what">Names the work as the subject of a sentence, such as <c>the census</c>.</param>
    /// <param name="pause">From the end of a round to the start of the next; at most an hour.</param>
    /// <param name="round">The work.</param>
    /// <param name="cancellation">Ends the task, which then completes normally.</param>
    /// <param name="beginsAtOnce">No pause comes before the first round.</param>
    /// <exception cref="InvariantException">An assertion has failed in a round.</exception>
    public Task RepeatAsync(
        string what,
        TimeSpan pause,
        Func<Task> round,
        CancellationToken cancellation,
        bool beginsAtOnce = false
    ) => RepeatAsync(what, () => pause, round, cancellation, beginsAtOnce);

    /// <summary>The same, with a pause that is chosen anew before each round.</summary>
    public async Task RepeatAsync(
        string what,
        Func<TimeSpan> pause,
        Func<Task> round,
        CancellationToken cancellation,
        bool beginsAtOnce = false
    )
    {
        try
        {
            for (bool waits = !beginsAtOnce; ; waits = true)
            {
                await Task.Delay(waits ? pause() : TimeSpan.Zero, time, cancellation);
                await AttemptAsync(what, pause, round, cancellation);
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // The chore's owner stops.
        }
        catch (Exception failure)
        {
            // An owner that waits for all of its chores sees the exception only when the others have ended.
            lock (_streaks)
            {
                _ended.Add($"{what} has ended until the daemon is restarted: {failure.Message}");
            }

            throw;
        }
    }

    /// <summary>Does one part of a round, whose failure shall not stop the other parts.</summary>
    /// <param name="what">Names the part. It is the same in each round, and no other work has it.</param>
    /// <param name="cancellation">Tells a stop from a failure.</param>
    /// <param name="work">The work.</param>
    /// <returns>False if it has failed.</returns>
    /// <exception cref="OperationCanceledException">It has failed after the cancellation.</exception>
    /// <exception cref="InvariantException">An assertion has failed.</exception>
    [SuppressMessage("Design", "CA1068", Justification = "A function reads best as the last argument.")]
    public Task<bool> TryAsync(string what, CancellationToken cancellation, Func<Task> work) =>
        AttemptAsync(what, null, work, cancellation);

    /// <summary>How often some work has failed since it last succeeded, and the last reason.</summary>
    public (int Count, string Reason) FailuresOf(string what)
    {
        lock (_streaks)
        {
            return _streaks.TryGetValue(what, out Streak streak) ? (streak.Count, streak.Reason) : (0, "");
        }
    }

    /// <summary>Drops the failures of work that is no longer needed.</summary>
    public void Forget(string what)
    {
        lock (_streaks)
        {
            _streaks.Remove(what);
        }
    }

    private static bool IsAssertion(Exception? failure) =>
        failure is AggregateException several
            ? several.InnerExceptions.Any(IsAssertion)
            : failure is InvariantException || (failure is not null && IsAssertion(failure.InnerException));

    [SuppressMessage("Design", "CA1031", Justification = "Nobody waits for a chore: log and health tell its failures.")]
    private async Task<bool> AttemptAsync(
        string what,
        Func<TimeSpan>? pause,
        Func<Task> work,
        CancellationToken cancellation
    )
    {
        try
        {
            await work();
            Forget(what);
            return true;
        }
        catch (Exception failure) when (!IsAssertion(failure))
        {
            cancellation.ThrowIfCancellationRequested();
            string reason = Describe(failure);
            if (Remember(what, reason))
            {
                string when = pause is null ? "the next round" : Durations.Rough(pause());
                report($"{what} has failed, and is tried again in {when}: {reason}", failure);
            }

            return false;
        }
    }

    // Returns whether the reason is news.
    private bool Remember(string what, string reason)
    {
        lock (_streaks)
        {
            long now = time.GetTimestamp();
            if (_streaks.TryGetValue(what, out Streak before))
            {
                TimeSpan patience = (3 * time.GetElapsedTime(before.Last, now)) + s_untilNamed;
                _streaks[what] = new Streak(before.Count + 1, reason, before.First, now, patience);
                return reason != before.Reason;
            }

            ForgetVanished();
            if (_streaks.Count < MostRemembered)
            {
                _streaks[what] = new Streak(1, reason, now, now, s_longestPause);
            }

            return true;
        }
    }

    // A bucket or pool that was removed is not tried again, so no success would end its streak.
    private void ForgetVanished()
    {
        foreach ((string what, _) in _streaks.Where(s => time.GetElapsedTime(s.Value.Last) > s.Value.Patience).ToList())
        {
            _streaks.Remove(what);
        }
    }

    // First and Last are timestamps. Patience is how long after Last the work counts as no longer tried.
    private readonly record struct Streak(int Count, string Reason, long First, long Last, TimeSpan Patience);
}
