using Storage.Services;

namespace Storage.Cli.Commands;

/// <summary>How a command calls the services: in its own process, under its own identity.</summary>
internal static class ServiceCalls
{
    /// <summary>Connects to the cluster, and runs a function on the client's loop.</summary>
    public static Task<T> CallAsync<T>(
        this Invocation run,
        Func<ClusterServices, Caller, Task<T>> call,
        CancellationToken cancellation
    ) => run.CallAsync(null, call, cancellation);

    /// <summary>The same for a function without a result.</summary>
    public static Task DoAsync(
        this Invocation run,
        Func<ClusterServices, Caller, Task> call,
        CancellationToken cancellation
    ) =>
        run.CallAsync(
            async (services, caller) =>
            {
                await call(services, caller);
                return true;
            },
            cancellation
        );

    /// <summary>The same for long work, whose progress a terminal shows behind a label such as <c>removing vm1</c>.
    /// </summary>
    public static async Task<T> CallAsync<T>(
        this Invocation run,
        string? label,
        Func<ClusterServices, Caller, Task<T>> call,
        CancellationToken cancellation
    )
    {
        await using ClientSession session = await DataSession.OpenAsync(run, cancellation);
        using Progress? progress = label is null ? null : new Progress(label);
        Caller caller = Caller.Self with
        {
            Warn = Warn,
            Announce = outage => run.Outages.AnnounceAsync(outage, cancellation),
            Progress = done => progress?.Report(done),
        };
        ClusterServices services = session.NewServices(
            $"a command at {Environment.MachineName}, process {Environment.ProcessId}",
            () => run.Admin,
            Warn
        );
        return await session.Thread.InvokeAsync(() => call(services, caller));
    }

    /// <summary>Connects once, and gathers the entries of all pages of a list.</summary>
    public static async Task<List<T>> ListAllAsync<TPage, T>(
        this Invocation run,
        Func<ClusterServices, Caller, string, Task<TPage>> fetch,
        Func<TPage, IEnumerable<T>> entries,
        Func<TPage, string> nextToken,
        CancellationToken cancellation
    )
    {
        List<TPage> pages = await run.CallAsync(
            (services, caller) => Pages.AllAsync(token => fetch(services, caller, token), nextToken),
            cancellation
        );
        return [.. pages.SelectMany(entries)];
    }

    /// <summary>Tells the user of something that does not stop the command.</summary>
    public static void Warn(string text) => Console.Error.WriteLine($"storage: {text}");
}
