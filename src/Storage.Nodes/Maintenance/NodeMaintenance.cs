using System.Diagnostics;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Nodes.Osds;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Maintenance;

/// <summary><c>node maintenance</c>: takes a host out of service without stopping clients, and back in. Both steps can
/// be repeated, on any node.</summary>
/// <param name="cluster">The folder of the machine that the command runs on.</param>
/// <param name="admin">The monitors, which decide.</param>
/// <param name="report">Told each step.</param>
/// <param name="cancellation">Gives up.</param>
public sealed class NodeMaintenance(
    ClusterFile cluster,
    AdminClient admin,
    Action<string> report,
    CancellationToken cancellation
)
{
    // A server may take minutes to boot.
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_reporting = TimeSpan.FromSeconds(10);

    /// <summary>Whether a host is the machine that has a folder.</summary>
    public static bool IsThisMachine(ClusterFile cluster, string host) =>
        NodeFile.TryRead(cluster.Folder)?.Name == host;

    /// <summary>Checks, holds back healing for the host, and stops its daemons.</summary>
    /// <exception cref="RpcException">Clients would wait; the message has the choices.</exception>
    /// <exception cref="OperatorException">Guests depend on the host, or a daemon does not stop.</exception>
    public async Task<ChangeReply> EnterAsync(MaintenanceEnterRequest request, GuestCheck guests)
    {
        DaemonStopper.RefuseSingleProcess(cluster);
        ClusterMap map = await StateExport.ReadMapAsync(admin, cancellation);
        await guests.RequireOtherPathsAsync(map, request.Name, cancellation);
        ChangeReply reply = await admin.MaintenanceEnterAsync(request, cancellationToken: cancellation);
        await StopAsync(map, request.Name);
        if (!request.LetClientsWait)
        {
            await AwaitReportsAsync();
        }

        return reply;
    }

    /// <summary>Starts the host's daemons if they are this folder's, waits until they have caught up, and lets the
    /// monitors heal again.</summary>
    /// <exception cref="OperatorException">The host does not come back.</exception>
    public async Task<ChangeReply> ExitAsync(MaintenanceExitRequest request)
    {
        if (!request.Now)
        {
            await StartAsync(request.Name);
        }

        return await EndAsync(request);
    }

    /// <summary>Does what <see cref="ExitAsync"/> does, but starts no daemon.</summary>
    /// <exception cref="OperatorException">The host does not come back.</exception>
    public async Task<ChangeReply> EndAsync(MaintenanceExitRequest request)
    {
        try
        {
            return await Polling.WhenAllowedAsync(
                () => admin.MaintenanceExitAsync(request, cancellationToken: cancellation),
                s_patience,
                text => report($"waiting: {text}"),
                cancellation
            );
        }
        catch (OperatorException e)
        {
            throw new OperatorException(
                $"{e.Message}. If it stays away, add --now, and the cluster heals without it.",
                e
            );
        }
    }

    // The monitor goes before the OSDs, so that their PGs do not have to peer during an election. It goes last if they
    // could not say goodbye without it.
    private async Task StopAsync(ClusterMap map, string host)
    {
        var daemons = HostDaemons.Of(map, host);
        MonStatusReply monitors = await admin.MonStatusAsync(new(), cancellationToken: cancellation);
        bool keepsQuorum =
            2 * monitors.Quorum.Except(daemons.Monitors.Select(monitor => monitor.Name)).Count() > map.Monitors.Count;
        NodeDaemons? here = IsThisMachine(cluster, host) ? new NodeDaemons(cluster.Folder, report) : null;
        using IDisposable? alone = here is null ? null : await here.HoldAsync(cancellation);
        using var stopper = new DaemonStopper(cluster, admin, report, cancellation);
        await (here?.StopAsync(cancellation, "s3", "nbd") ?? stopper.StopGatewaysAsync(daemons.Gateways));
        if (keepsQuorum && daemons.Monitors.Count > 0)
        {
            await StopMonitorsAsync();
            await AwaitOtherLeaderAsync();
        }

        await (here?.StopAsync(cancellation, "osd") ?? stopper.StopOsdsAsync(daemons.Osds));
        await StopMonitorsAsync();

        Task StopMonitorsAsync() =>
            here?.StopAsync(cancellation, "mon") ?? stopper.StopMonitorsAsync(map, daemons.Monitors);
    }

    // A leader that has all PGs' reports also has all OSDs connected to a monitor that stays.
    private Task AwaitOtherLeaderAsync() =>
        Polling.UntilAsync(
            async () =>
                await admin.StatusAsync(new(), cancellationToken: cancellation) is { Quorum.AgeMs: < 10_000 } status
                && status.PgStates.Any(state => state.State == "unknown")
                    ? "the OSDs have not reported to the new leader yet"
                    : null,
            s_patience,
            report,
            cancellation
        );

    // Until the new primaries have reported, health says that clients wait. A PG may also have other troubles.
    private Task AwaitReportsAsync()
    {
        var waited = Stopwatch.StartNew();
        return Polling.UntilAsync(
            async () =>
                waited.Elapsed < s_reporting
                && (await admin.StatusAsync(new(), cancellationToken: cancellation)).Checks.Any(check =>
                    check.Code == HealthCodes.PgAvailability.Name
                )
                    ? "not all PGs have reported that they serve"
                    : null,
            s_patience,
            report,
            cancellation
        );
    }

    private async Task StartAsync(string host)
    {
        if (IsThisMachine(cluster, host))
        {
            var daemons = new NodeDaemons(cluster.Folder, report);
            using IDisposable alone = await daemons.HoldAsync(cancellation);
            await OsdActivation.StartNodeAsync(daemons, report, cancellation);
        }
        else if (NodeFile.TryRead(cluster.Folder) is null)
        {
            // A cluster on one machine, or a rehearsal's hosts.
            string[] names =
            [
                .. cluster.Daemons.Where(one => (one.Host?.Name ?? host) == host).Select(one => one.Name),
            ];
            await new DaemonControl(cluster).StartAsync(names, report, cancellation);
        }
    }
}
