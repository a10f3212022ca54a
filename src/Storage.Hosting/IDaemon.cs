namespace Storage.Hosting;

/// <summary>A daemon as <see cref="DaemonHost"/> runs it. It opens its resources when it starts, and closes them in
/// order when it is disposed of. A kill loses nothing that was acknowledged, but makes the next start slower.</summary>
public interface IDaemon : IAsyncDisposable
{
    /// <summary>Opens files, listens and takes part. Throws if it cannot.</summary>
    /// <param name="cancellation">Ends the wait for the daemon's address, before anything is opened.</param>
    Task StartAsync(CancellationToken cancellation);
}
