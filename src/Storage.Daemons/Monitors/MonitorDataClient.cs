using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Daemons.Monitors;

/// <summary>A monitor's client of its own cluster, with the services. It has its own event loop. A failure that ends
/// this loop, such as a broken invariant, fails the calls that are under way and leaves the monitor running.</summary>
public sealed class MonitorDataClient : IAsyncDisposable
{
    private readonly ClientSession _session;
    private readonly MapAdmin _admin;
    private readonly ClusterServices _services;
    private readonly Task _ended;

    private MonitorDataClient(DaemonContext context, ClientSession session, Task ended)
    {
        (_session, _ended) = (session, ended);
        _admin = new MapAdmin(session.Client, context.Home.Identity);
        _services = session.NewServices($"the dashboard of {context.Name}", () => Admin);
        Data = new ClusterData(session.Client, context.Log);
    }

    /// <summary>The client for any thread.</summary>
    internal IObjectClient Objects => _session.Client;

    /// <summary>The admin API of all monitors, once the client has a map.</summary>
    public AdminClient Admin => _admin.Client;

    /// <summary>The census, and the records of usage.</summary>
    internal ClusterData Data { get; }

    /// <summary>Whether the loop has failed, so that another client is needed.</summary>
    internal bool HasFailed => _ended.IsCompleted;

    /// <summary>Starts the client, which looks for a monitor in the background.</summary>
    internal static async Task<MonitorDataClient> OpenAsync(DaemonContext context, ClusterFile cluster)
    {
        var ended = new TaskCompletionSource();
        ClientSession session = await ClientSession.OpenInsideAsync(context, cluster, failure =>
        {
            ended.TrySetResult();
            context.Log.LogError(
                failure,
                "the client for the dashboard and the census has failed; it is started again"
            );
        });
        return new MonitorDataClient(context, session, ended.Task);
    }

    /// <summary>Calls the services on the client's loop, from any thread.</summary>
    /// <exception cref="IOException">The loop has failed.</exception>
    public Task<T> CallAsync<T>(Func<ClusterServices, Task<T>> call) =>
        _session.Thread.InvokeAsync(() => call(_services));

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (HasFailed)
        {
            _session.Thread.Dispose(); // nothing runs on that loop any more
        }
        else
        {
            await _session.DisposeAsync();
        }

        _admin.Dispose();
    }
}
