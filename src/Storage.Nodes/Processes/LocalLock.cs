using Storage.Reactor;

namespace Storage.Nodes.Processes;

/// <summary>Lets one process at a time change a local cluster, or start one of its daemons. Free again when the process
/// ends, however it ends.</summary>
public static class LocalLock
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(20);

    /// <summary>For what changes the cluster as a whole.</summary>
    /// <param name="folder">The cluster's data folder.</param>
    /// <param name="waits">Called once if another process has it.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public static Task<IDisposable> OfClusterAsync(string folder, Action waits, CancellationToken cancellation)
    {
        string path = Path.Combine(folder, "run", "cluster.lock");
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        return TakeAsync(path, waits, cancellation);
    }

    /// <summary>Waits until no other process has a lock file, and takes it.</summary>
    /// <param name="path">The file, whose folder exists.</param>
    /// <param name="waits">Called once if another process has it.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public static async Task<IDisposable> TakeAsync(string path, Action? waits, CancellationToken cancellation)
    {
        FileStream? held = TryTake(path);
        if (held is null)
        {
            waits?.Invoke();
        }

        while (held is null)
        {
            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
            held = TryTake(path);
        }

        return held;
    }

    /// <summary>For the moments in which a daemon's pid file and its process come or go. Blocking.</summary>
    /// <param name="pidFile">The pid file, whose folder exists.</param>
    internal static IDisposable OfDaemon(string pidFile)
    {
        while (true)
        {
            if (TryTake(pidFile + ".lock") is { } held)
            {
                return held;
            }

            Thread.Sleep(s_poll);
        }
    }

    private static FileStream? TryTake(string path)
    {
        try
        {
            // Takes the file's lock, too.
            return new FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException e) when (e.HResult == IoError.TryAgain)
        {
            return null;
        }
    }
}
