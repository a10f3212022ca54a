using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;

namespace Storage.Hosting;

/// <summary>Connects a process that is no daemon of the cluster. A failure of the client's loop ends the process.
/// </summary>
public static class CommandSession
{
    /// <summary>How long to look for a monitor before giving up.</summary>
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);

    /// <summary>Opens a client that has a map.</summary>
    /// <exception cref="OperatorException">No monitor has sent one.</exception>
    public static async Task<ClientSession> OpenAsync(ClusterFile cluster, CancellationToken cancellation)
    {
        var refused = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        ClientSession session = await ClientSession
            .OpenAsync(cluster, Ended, why => refused.TrySetResult(why))
            .ConfigureAwait(false);
        try
        {
            await WaitForMapAsync(session.Client, refused.Task, cancellation).ConfigureAwait(false);
            return session;
        }
        catch
        {
            await session.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    private static async Task WaitForMapAsync(
        LoopObjectClient client,
        Task<string> refused,
        CancellationToken cancellation
    )
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_patience);
        try
        {
            Task map = client.WaitForMapAsync(Epoch.None, patience.Token).AsTask();
            if (await Task.WhenAny(map, refused).ConfigureAwait(false) == refused)
            {
                patience.CancelAfter(TimeSpan.FromSeconds(2)); // another monitor may see it otherwise
            }

            await map.ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new OperatorException(
                refused.IsCompleted
                    ? refused.Result
                    : "no monitor sent a cluster map within 30 s. Is the cluster running (storage daemon ls)? A "
                        + "secure one answers nobody without an identity."
            );
        }
    }

    private static void Ended(Exception failure)
    {
        Console.Error.WriteLine($"storage: the event loop ended: {failure}");
        Environment.Exit(DaemonHost.ExitFailed);
    }
}
