using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>What a <see cref="SharedReading{T}"/> knows.</summary>
/// <param name="Value">The result of the last read that has succeeded; null if none has.</param>
/// <param name="Time">When that read ended.</param>
/// <param name="Problem">Why the last read has failed; null if it has not.</param>
internal sealed record Reading<T>(T? Value, DateTimeOffset Time, string? Problem)
    where T : class;

/// <summary>Something that is slow or costly to read. All open pages share one read, and none starts while nobody
/// asks. Safe for concurrent use.</summary>
/// <param name="read">Reads it.</param>
/// <param name="limit">Ends a read that takes longer.</param>
/// <param name="restAfter">Says for how long a result is used, from the time that its read took.</param>
/// <param name="log">Takes faults of the program.</param>
internal sealed class SharedReading<T>(
    Func<CancellationToken, Task<T>> read,
    TimeSpan limit,
    Func<TimeSpan, TimeSpan> restAfter,
    ILogger log
)
    where T : class
{
    private readonly Lock _lock = new();
    private Reading<T> _last = new(null, default, null);
    private Task _running = Task.CompletedTask;
    private long _endedAt;
    private TimeSpan _rest;

    /// <summary>Starts a read if the last result is too old, and waits for it, but no longer than a given time. The
    /// read goes on after that time, so that a later request gets its result.</summary>
    public async Task<Reading<T>> GetAsync(TimeSpan wait)
    {
        Task running;
        lock (_lock)
        {
            if (_running.IsCompleted && Stopwatch.GetElapsedTime(_endedAt) >= _rest)
            {
                _running = Task.Run(ReadAsync);
            }

            running = _running;
        }

        await running.WaitAsync(wait).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            return _last;
        }
    }

    /// <summary>Makes the next request read again, because something has changed.</summary>
    public void Expire()
    {
        lock (_lock)
        {
            _rest = TimeSpan.Zero;
        }
    }

    private async Task ReadAsync()
    {
        long began = Stopwatch.GetTimestamp();
        using var patience = new CancellationTokenSource(limit);
        Reading<T> result;
        try
        {
            result = new(await read(patience.Token), DateTimeOffset.UtcNow, null);
        }
        catch (Exception failure)
        {
            result = _last with { Problem = Explain(failure) };
        }

        lock (_lock)
        {
            (_last, _endedAt) = (result, Stopwatch.GetTimestamp());

            // A failure may have spent all its time waiting, which says nothing of what a read costs.
            _rest = restAfter(result.Problem is null ? Stopwatch.GetElapsedTime(began) : TimeSpan.Zero);
        }
    }

    private string Explain(Exception failure)
    {
        string? text = failure is OperationCanceledException ? "no answer came in time." : Failures.Describe(failure);
        if (text is not null)
        {
            return text;
        }

        log.LogError(failure, "a read for the dashboard has failed");
        return $"a fault of the program: {failure.Message}. The monitor's log has the details.";
    }
}
