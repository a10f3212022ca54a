using System.Runtime.CompilerServices;

namespace Storage.Backup.Tests;

/// <summary>
/// A process whose requests to a shared bucket wait until the test lets them pass, so the test decides how several
/// processes interleave. Requests that a process sends side by side count as one step, which keeps runs repeatable.
/// </summary>
/// <param name="bucket">The bucket that all processes share.</param>
/// <param name="body">What the process does with its view of the bucket. It begins with the first step.</param>
internal sealed class SteppedProcess(IBucket bucket, Func<IBucket, Task> body) : IBucket
{
    private readonly Lock _lock = new();
    private TaskCompletionSource _blocked = NewSignal();
    private TaskCompletionSource _released = NewSignal();
    private string? _currentStep;
    private Task? _running;

    public bool HasEnded => _running is { IsCompleted: true };

    /// <summary>The step that the process waits to take, as in <c>remove chunks/</c>.</summary>
    public string? NextStep { get; private set; }

    /// <summary>Lets the process take one step, and waits until it wants another one or has ended.</summary>
    public async Task StepAsync()
    {
        TaskCompletionSource released;
        lock (_lock)
        {
            (released, _released, _blocked) = (_released, NewSignal(), NewSignal());
            _currentStep = NextStep;
        }

        released.SetResult();
        _running ??= body(this);
        await await Task.WhenAny(_running, _blocked.Task);
    }

    public async Task<byte[]?> TryReadAsync(string name, CancellationToken cancellation)
    {
        await WaitAsync("read", name);
        return await bucket.TryReadAsync(name, cancellation);
    }

    public async Task WriteAsync(string name, byte[] content, CancellationToken cancellation)
    {
        await WaitAsync("write", name);
        await bucket.WriteAsync(name, content, cancellation);
    }

    public Task<bool> TryCreateAsync(string name, byte[] content, CancellationToken cancellation) =>
        bucket.TryCreateAsync(name, content, cancellation);

    public async Task RemoveAsync(string name, CancellationToken cancellation)
    {
        await WaitAsync("remove", name);
        await bucket.RemoveAsync(name, cancellation);
    }

    public async IAsyncEnumerable<string> ListAsync(
        string prefix,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await WaitAsync("list", prefix);
        await foreach (string name in bucket.ListAsync(prefix, cancellation))
        {
            yield return name;
        }
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private Task WaitAsync(string verb, string name)
    {
        string step = $"{verb} {name[..(name.IndexOf('/', StringComparison.Ordinal) + 1)]}";
        lock (_lock)
        {
            if (step == _currentStep || name == RepositorySettings.Key)
            {
                return Task.CompletedTask;
            }

            NextStep = step;
            _blocked.TrySetResult();
            return _released.Task;
        }
    }
}
