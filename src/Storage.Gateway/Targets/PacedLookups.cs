using Storage.Reactor;

namespace Storage.Gateway;

/// <summary>
/// Bounds the load that hosts can put on the cluster before they have logged in. At most eight lookups run at once, and
/// each keeps its place for at least 25 ms, which makes 320 a second. Callers that wait for the same key share one
/// lookup. An answer is never older than its question, so a login sees every change that was finished before it.
/// </summary>
/// <param name="time">The loop's clock.</param>
/// <param name="lookUp">Asks the cluster.</param>
internal sealed class PacedLookups<TKey, TResult>(
    TimeProvider time,
    Func<TKey, CancellationToken, Task<TResult>> lookUp
)
    where TKey : notnull
{
    private const int MostRunning = 8;
    private const int MostWaiting = 4096;
    private static readonly TimeSpan s_shortestTurn = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan s_longestTurn = TimeSpan.FromSeconds(10);

    private readonly Dictionary<TKey, TaskCompletionSource<TResult>> _waiting = [];
    private readonly List<TKey> _order = [];
    private readonly HashSet<TKey> _running = [];

    /// <summary>Waits for a lookup that begins after this call.</summary>
    /// <exception cref="IOException">Too many are waiting, or the lookup has failed or taken ten seconds.</exception>
    public Task<TResult> GetAsync(TKey key, CancellationToken cancellation)
    {
        if (!_waiting.TryGetValue(key, out TaskCompletionSource<TResult>? answer))
        {
            if (_waiting.Count == MostWaiting)
            {
                throw new IOException("too many hosts are asking for targets");
            }

            _waiting[key] = answer = new();
            _order.Add(key);
            StartNext();
        }

        return answer.Task.WaitAsync(cancellation);
    }

    private void StartNext()
    {
        if (_running.Count < MostRunning && _order.FindIndex(key => !_running.Contains(key)) is >= 0 and var next)
        {
            TKey key = _order[next];
            _order.RemoveAt(next);
            _waiting.Remove(key, out TaskCompletionSource<TResult>? answer);
            _running.Add(key);
            RunAsync(key, answer!).Watch();
        }
    }

    private async Task RunAsync(TKey key, TaskCompletionSource<TResult> answer)
    {
        var turn = Task.Delay(s_shortestTurn, time);
        using var patience = new CancellationTokenSource(s_longestTurn, time);
        try
        {
            answer.SetResult(await lookUp(key, patience.Token));
        }
#pragma warning disable CA1031 // The callers get it; it must not end the loop or keep the place.
        catch (Exception e)
#pragma warning restore CA1031
        {
            string why = e is OperationCanceledException ? "the cluster does not answer" : e.Message;
            answer.SetException(new IOException($"cannot look up the targets of {key}: {why}", e));
        }

        await turn;
        _running.Remove(key);
        StartNext();
    }
}
