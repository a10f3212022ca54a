using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>The process of a <see cref="HypervisorAgent"/>.</summary>
public static class AgentProgram
{
    private static readonly TimeSpan s_stopping = TimeSpan.FromSeconds(10);

    /// <summary>Serves until a signal says to stop. It does not wait for the cluster first, because it may have to thaw
    /// a guest while that is down.</summary>
    /// <param name="cluster">The cluster, and the identity in it.</param>
    /// <param name="name">The agent's name.</param>
    /// <param name="uri">The libvirt to connect to.</param>
    /// <param name="log">Takes a line for the log.</param>
    public static async Task RunAsync(ClusterFile cluster, string name, string uri, Action<string> log)
    {
        using var signals = new StopSignals(s_stopping, log);
        await using ClientSession session = await ClientSession.OpenAsync(cluster, Fail, log);
        ClusterServices services = session.NewServices($"the libvirt agent at {name}", static () =>
            throw new InvalidOperationException("the libvirt agent needs no admin API")
        );
        var agent = new HypervisorAgent(services.Context, new LibvirtHypervisor(uri), name, log);
        await session.Thread.InvokeAsync(async () =>
        {
            await agent.RunAsync(signals.Stopping);
            return true;
        });

        void Fail(Exception failure)
        {
            log($"the event loop ended: {failure}");
            Environment.Exit(DaemonHost.ExitFailed);
        }
    }
}
