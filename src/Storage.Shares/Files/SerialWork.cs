namespace Storage.Files;

/// <summary>Work of which only one run is under way at a time. A failure stops the file system.</summary>
internal sealed class SerialWork(BackgroundWork background, Func<Task> work)
{
    private TaskCompletionSource? _ended;

    public bool IsRunning => _ended is not null;

    /// <summary>Completes when the present run has ended, however it has; at once if there is none.</summary>
    public Task Ended => _ended?.Task ?? Task.CompletedTask;

    /// <summary>Begins a run unless one is under way.</summary>
    public void Start()
    {
        if (_ended is null)
        {
            _ended = new TaskCompletionSource();
            background.Run(RunOnceAsync);
        }
    }

    /// <summary>Waits for the present run, or for a new one.</summary>
    public Task RunAsync()
    {
        Start();
        return Ended;
    }

    private async Task RunOnceAsync()
    {
        await background.RunAsync(work);
        (TaskCompletionSource ended, _ended) = (_ended!, null);
        ended.SetResult();
    }
}
