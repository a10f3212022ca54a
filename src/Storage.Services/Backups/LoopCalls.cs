namespace Storage.Services;

/// <summary>Takes calls from the thread pool back to the event loop on which it was created. Backups compress, encrypt
/// and talk HTTP on the pool, but volumes may be used only on their loop.</summary>
internal sealed class LoopCalls
{
    private readonly TaskFactory _loop = new(
        CancellationToken.None,
        TaskCreationOptions.HideScheduler,
        TaskContinuationOptions.None,
        TaskScheduler.FromCurrentSynchronizationContext()
    );

    /// <summary>Runs a function on the loop.</summary>
    public Task<T> RunAsync<T>(Func<ValueTask<T>> call) => _loop.StartNew(() => call().AsTask()).Unwrap();

    /// <summary>Runs a function without a result on the loop.</summary>
    public Task RunAsync(Func<ValueTask> call) => _loop.StartNew(() => call().AsTask()).Unwrap();
}
