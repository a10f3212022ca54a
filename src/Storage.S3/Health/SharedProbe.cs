namespace Storage.S3.Health;

/// <summary>Lets any number of callers share one check of the cluster. It runs only when somebody asks, and its result
/// counts for a second. Safe for concurrent use.</summary>
/// <param name="check">Returns what is wrong, or null.</param>
/// <param name="silence">What is wrong if the check does not end in time.</param>
/// <param name="time">The clock.</param>
internal sealed class SharedProbe(Func<CancellationToken, Task<string?>> check, string silence, TimeProvider time)
{
    private static readonly TimeSpan s_life = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private Task<string?>? _last;
    private long _ended;

    /// <summary>What is wrong, or null.</summary>
    internal Task<string?> FindFaultAsync()
    {
        lock (_lock)
        {
            if (_last is null || (_last.IsCompleted && time.GetElapsedTime(_ended) >= s_life))
            {
                _last = RunAsync();
            }

            return _last;
        }
    }

    private async Task<string?> RunAsync()
    {
        using var ending = new CancellationTokenSource();
        try
        {
            return await check(ending.Token).WaitAsync(s_patience, time);
        }
        catch (TimeoutException)
        {
            return silence;
        }
        finally
        {
            await ending.CancelAsync(); // else the requests of a gateway that is cut off would pile up
            _ended = time.GetTimestamp();
        }
    }
}
