using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.MappedVolumes;

/// <summary>How a mapper calls the services of the cluster that a map belongs to.</summary>
internal interface IMapCluster
{
    /// <summary>Runs a function on the services' loop.</summary>
    /// <param name="folder">The folder with the cluster's description and this machine's identity.</param>
    /// <param name="call">The function.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="MapException">No monitor answers.</exception>
    Task<T> CallAsync<T>(string folder, Func<ClusterServices, Task<T>> call, CancellationToken cancellation);
}

/// <summary>Connects for each call, since maps are made rarely and may belong to several clusters.</summary>
internal sealed class MapCluster(Action<string> warn) : IMapCluster
{
    public async Task<T> CallAsync<T>(
        string folder,
        Func<ClusterServices, Task<T>> call,
        CancellationToken cancellation
    )
    {
        var cluster = ClusterFile.Find(folder);
        await using ClientSession session = await ConnectAsync(cluster, cancellation);
        var admin = new Lazy<AdminClient>(() => cluster.ConnectAdmin());
        try
        {
            string name = $"a mapper at {Environment.MachineName}, process {Environment.ProcessId}";
            ClusterServices services = session.NewServices(name, () => admin.Value, warn);
            return await session.Thread.InvokeAsync(() => call(services));
        }
        catch (Exception e) when (Failures.NameRights(e, session.Principal, session.Inner.Map) is [_, ..] rights)
        {
            throw new UnauthorizedAccessException(Failures.Describe(e) + rights);
        }
        finally
        {
            if (admin.IsValueCreated)
            {
                admin.Value.Dispose();
            }
        }
    }

    private static async Task<ClientSession> ConnectAsync(ClusterFile cluster, CancellationToken cancellation)
    {
        try
        {
            return await CommandSession.OpenAsync(cluster, cancellation);
        }
        catch (OperatorException e)
        {
            throw new MapException(MapProblem.Unreachable, e.Message);
        }
    }
}
