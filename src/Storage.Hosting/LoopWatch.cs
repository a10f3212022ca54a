namespace Storage.Hosting;

/// <summary>Notices that a further loop of a gateway hangs. The gateway reports from its first loop, so it would count
/// as well while its clients wait. For one thread.</summary>
/// <param name="visit">Completes when each further loop has had a turn.</param>
/// <param name="time">The clock.</param>
internal sealed class LoopWatch(Func<Task> visit, TimeProvider time)
{
    private static readonly TimeSpan s_longestTurn = TimeSpan.FromSeconds(30);

    private Task _visit = Task.CompletedTask;
    private long _begunAt;

    /// <summary>Says what is wrong, in at most one sentence. It has to be called every few seconds.</summary>
    public IEnumerable<string> Look()
    {
        if (_visit.IsCompleted)
        {
            (_visit, _begunAt) = (visit(), time.GetTimestamp());
        }

        return _visit.IsCompleted || time.GetElapsedTime(_begunAt) < s_longestTurn
            ? []
            : ["one of its event loops hangs, so some clients wait: restart the gateway, and report that as a bug"];
    }
}
