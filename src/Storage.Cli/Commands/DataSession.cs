using Storage.Client;

namespace Storage.Cli.Commands;

/// <summary>Runs a command that works on data, with a client of its own.</summary>
internal static class DataSession
{
    // Longer than the failover of an OSD takes.
    private static readonly TimeSpan s_longWait = TimeSpan.FromSeconds(8);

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
        ClientSession session = await CommandSession.OpenAsync(run.Cluster, cancellation).ConfigureAwait(false);
        session.Thread.Loop.Post(_ => TellOfLongWait(session.Inner), null);
        return run.Session = session;
    }

    // Requests wait for as long as their PG cannot serve them, and a silent command would seem to hang.
    private static void TellOfLongWait(ObjectClient client)
    {
        if (client.LongestWait < s_longWait)
        {
            client.Loop.Schedule(TimeSpan.FromSeconds(1), _ => TellOfLongWait(client), null);
            return;
        }

        ServiceCalls.Warn(
            $"a request has waited for {s_longWait.TotalSeconds} s, and the command goes on waiting. "
                + "'storage health --detail' names the pools that take no reads or writes"
        );
    }
}
