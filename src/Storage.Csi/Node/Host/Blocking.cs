namespace Storage.Csi.Node;

/// <summary>Gives a thread of its own to work that waits for a device. While the cluster is away such work does not
/// end, and on the thread pool it would keep the calls for other volumes waiting.</summary>
internal static class Blocking
{
    public static Task RunAsync(Action work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    public static Task<T> RunAsync<T>(Func<T> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
}
