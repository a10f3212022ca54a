namespace Storage.Mirror;

/// <summary>Lets so many pieces of work run at a time, in the order in which they came. On one loop.</summary>
public sealed class Places(int count)
{
    private readonly Queue<TaskCompletionSource> _waiting = new();
    private int _free = count;

    internal bool AreWanted => _free < 0;

    /// <summary>Runs a piece of work as soon as it is its turn.</summary>
    public async Task RunAsync(Func<Task> work)
    {
        if (--_free < 0)
        {
            var place = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiting.Enqueue(place);
            await place.Task;
        }

        try
        {
            await work();
        }
        finally
        {
            if (_free++ < 0)
            {
                _waiting.Dequeue().SetResult();
            }
        }
    }
}
