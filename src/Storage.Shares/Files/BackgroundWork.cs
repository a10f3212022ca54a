using Storage.Reactor;

namespace Storage.Files;

/// <summary>Runs what a file system does by itself, and stops the file system when any of that fails.</summary>
internal sealed class BackgroundWork
{
    /// <summary>Raised once, when the file system stops.</summary>
    public event Action<ShareStoppedException>? Stopping;

    /// <summary>Why the file system has stopped; null while it runs.</summary>
    public ShareStoppedException? Stopped { get; private set; }

    public void ThrowIfStopped()
    {
        if (Stopped is { } reason)
        {
            throw new ShareStoppedException(reason.Message, reason.InnerException) { IsOutOfRoom = reason.IsOutOfRoom };
        }
    }

    public void Stop(Exception reason)
    {
        if (Stopped is null)
        {
            Stopped = reason as ShareStoppedException ?? new ShareStoppedException(reason.Message, reason);
            Stopping?.Invoke(Stopped);
        }
    }

    /// <summary>Starts some work that nobody waits for.</summary>
    public void Run(Func<Task> work) => RunAsync(work).Watch();

    /// <summary>Starts some work. The task never fails: whoever waits for it asks <see cref="ThrowIfStopped"/>.
    /// </summary>
    public async Task RunAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
#pragma warning disable CA1031 // whoever has mounted the file system hears of it
        catch (Exception e)
        {
            Stop(e);
        }
#pragma warning restore CA1031
    }
}
