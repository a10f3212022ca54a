namespace Storage.Volumes;

/// <summary>Lets a gateway's calls to each other gateway take turns. Each call is a connection, and when a gateway
/// fails, all of its volumes want to call it at once. Used on the client's loop.</summary>
internal sealed class PeerCalls
{
    private const int MostAtOnce = 8;

    private readonly Dictionary<string, Line> _lines = [];

    /// <summary>Runs a call when fewer than eight to the same gateway are under way.</summary>
    public async Task RunAsync(string gateway, Func<Task> call)
    {
        if (!_lines.TryGetValue(gateway, out Line? line))
        {
            _lines.Add(gateway, line = new Line());
        }

        if (++line.Calls > MostAtOnce)
        {
            // Many calls in a row may end at once, because they are no longer needed. That must not deepen the stack.
            var turn = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            line.Waiting.Enqueue(turn);
            await turn.Task;
        }

        try
        {
            await call();
        }
        finally
        {
            if (--line.Calls == 0)
            {
                _lines.Remove(gateway);
            }
            else if (line.Waiting.TryDequeue(out TaskCompletionSource? next))
            {
                next.SetResult();
            }
        }
    }

    private sealed class Line
    {
        /// <summary>The calls that run or wait.</summary>
        public int Calls { get; set; }

        public Queue<TaskCompletionSource> Waiting { get; } = [];
    }
}
