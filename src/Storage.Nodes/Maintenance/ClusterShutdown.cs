using Storage.Cluster;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Maintenance;

/// <summary><c>cluster shutdown</c>: stops all daemons, each while what it needs is there. It sets no flag that would
/// have to be taken back: the monitors' clock stands while they do, so no OSD is marked out for that time.</summary>
public static class ClusterShutdown
{
    /// <summary>Stops the cluster. It can be repeated for as long as the monitors have a quorum. After its
    /// checks it calls <c>confirm</c>, which may call it off by throwing.</summary>
    /// <returns>The names of the daemons that were down before.</returns>
    /// <exception cref="Coding.OperatorException">Guests use the cluster, or a daemon does not stop.</exception>
    public static async Task<string[]> RunAsync(
        ClusterFile cluster,
        AdminClient admin,
        GuestCheck guests,
        Func<Task> confirm,
        Action<string> report,
        CancellationToken cancellation
    )
    {
        DaemonStopper.RefuseSingleProcess(cluster);
        ClusterMap map = await StateExport.ReadMapAsync(admin, cancellation);
        var all = HostDaemons.AllOf(map);
        if (all.Osds.Any(osd => osd.IsUp))
        {
            await guests.RequireNoGuestsAsync(map, cancellation);
        }

        await confirm();
        MonStatusReply monitors = await admin.MonStatusAsync(new(), cancellationToken: cancellation);
        await admin.ShutdownBeginAsync(new(), cancellationToken: cancellation);
        using var stopper = new DaemonStopper(cluster, admin, report, cancellation);
        await stopper.StopGatewaysAsync(all.Gateways);
        report("the gateways have stopped");
        await stopper.StopOsdsAsync(all.Osds);
        report("the OSDs have stopped");
        await stopper.StopMonitorsAsync(map, all.Monitors);
        return
        [
            .. all.Monitors.Select(monitor => monitor.Name).Except(monitors.Quorum).Select(name => "mon." + name),
            .. all.Osds.Where(osd => osd is { IsUp: false, IsIn: true, HasStopped: false }).Select(osd => $"{osd.Id}"),
            .. all.Gateways.Where(gateway => gateway.State == GatewayState.Down).Select(gateway => gateway.Name),
        ];
    }
}
