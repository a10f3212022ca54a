using Storage.Client;

namespace Storage.Cli.Commands;

/// <summary>Runs a command that works on data, with a client of its own.</summary>
internal static class DataSession
{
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
    public static async Task<ClientSession> OpenAsync(Invocation run, CancellationToken cancellation) =>
        run.Session = await CommandSession.OpenAsync(run.Cluster, cancellation).ConfigureAwait(false);
}
