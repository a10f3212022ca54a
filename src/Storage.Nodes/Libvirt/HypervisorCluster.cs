using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Connects a hypervisor to the cluster of its setup.</summary>
public static class HypervisorCluster
{
    /// <summary>Makes the hook of this machine.</summary>
    /// <param name="setup">The hypervisor.</param>
    /// <param name="log">Takes what an operator may look for later.</param>
    public static LibvirtHook OpenHook(this LibvirtSetup setup, Action<string> log) =>
        new(setup, new LocalGuests(), setup.ConnectAsync, TimeProvider.System, log);

    /// <summary>Reads the setup's cluster.</summary>
    /// <param name="setup">The hypervisor.</param>
    /// <param name="named">The cluster that a command names; null for none.</param>
    /// <exception cref="OperatorException">That is another one.</exception>
    public static ClusterFile RequireCluster(this LibvirtSetup setup, ClusterFile? named) =>
        ClusterFile.TryRead(setup.Cluster) is { } own && (named is null || named.Fsid == own.Fsid)
            ? own
            : throw new OperatorException(
                $"this hypervisor is set up for the cluster in {setup.Cluster}, "
                    + (named is null ? "which is gone" : "which is another")
                    + $": run 'storage libvirt setup --data {(named is null ? "DIR" : ShellWord.Quote(named.Folder))}'."
            );

    /// <summary>A <see cref="WithVolumes"/> for this machine.</summary>
    public static Task ConnectAsync(
        this LibvirtSetup setup,
        Func<GuestVolumes, Task> work,
        CancellationToken cancellation
    ) =>
        // Renewing an identity blocks while the monitors are away, and the caller's limit has to hold then too.
        Task.Run(
            async () =>
            {
                ClusterFile cluster = setup.RequireCluster(null);
                await using ClientSession session = await OpenAsync(cluster, cancellation);
                using AdminClient admin = cluster.ConnectAdmin();
                ClusterServices services = session.NewServices($"libvirt's hook at {setup.Node}", () => admin);
                var volumes = new GuestVolumes(
                    setup,
                    new(),
                    services.GuestAttachments,
                    new DiskGateway(setup, cluster)
                );
                await session.Thread.InvokeAsync(() => work(volumes));
            },
            cancellation
        );

    private static async Task<ClientSession> OpenAsync(ClusterFile cluster, CancellationToken cancellation)
    {
        try
        {
            return await CommandSession.OpenAsync(cluster, cancellation);
        }
        catch (OperatorException e)
        {
            // Also a refusal may pass: after a power cut this machine's clock may be wrong for a while.
            throw new TimeoutException(e.Message, e);
        }
    }
}
