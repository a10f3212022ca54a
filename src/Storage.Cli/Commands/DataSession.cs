using Storage.Client;
using Storage.Cluster;

namespace Storage.Cli.Commands;

/// <summary>Runs a command that works on data, with a client of its own.</summary>
internal static class DataSession
{
    /// <summary>How long to look for a monitor before giving up.</summary>
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);

#pragma warning disable CA1068 // a function reads best as the last argument
    /// <summary>Runs a function with a client that has a map.</summary>
    public static async Task RunAsync(
        Invocation run,
        CancellationToken cancellation,
        Func<IObjectClient, Task> function
    )
    {
        ClientSession session = await OpenAsync(run, cancellation).ConfigureAwait(false);
        await using (session.ConfigureAwait(false))
        {
            await function(session.Client).ConfigureAwait(false);
        }
    }
#pragma warning restore CA1068

    /// <summary>Opens a client that has a map.</summary>
    public static async Task<ClientSession> OpenAsync(Invocation run, CancellationToken cancellation)
    {
        var refused = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        ClientSession session = await ClientSession
            .OpenAsync(run.Cluster, Ended, why => refused.TrySetResult(why))
            .ConfigureAwait(false);
        run.Session = session;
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
                    : "no monitor sent a cluster map within 30 s. Is the cluster running (storage daemons)? A "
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
