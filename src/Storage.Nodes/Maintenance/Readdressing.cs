using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Monitor.Admin;
using Storage.Nodes.Administration;
using Storage.Nodes.Osds;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Maintenance;

/// <summary><c>cluster readdress</c>: tells one machine where all nodes are now. The monitors find each other by that,
/// and the command that first meets a quorum has the map changed. So the machines may run it in any order, and again.
/// </summary>
/// <param name="cluster">The folder of a node or of a client.</param>
/// <param name="report">Told each step.</param>
/// <param name="cancellation">Gives up.</param>
public sealed class Readdressing(ClusterFile cluster, Action<string> report, CancellationToken cancellation)
{
    // Long enough for an election, and for the monitors that run already to dial this one again.
    private static readonly AdminClientOptions s_election = new() { Timeout = TimeSpan.FromSeconds(30) };

    private readonly NodeDaemons _daemons = new(cluster.Folder, report);

    /// <summary>Reads words of the form <c>NODE=ADDRESS</c>.</summary>
    /// <returns>The IP addresses by the nodes' names.</returns>
    /// <exception cref="OperatorException">A word has another form, or a node stands twice.</exception>
    public static Dictionary<string, string> Parse(IEnumerable<string> words)
    {
        var addresses = new Dictionary<string, string>();
        foreach (string word in words)
        {
            if (
                word.Split('=') is not [{ Length: > 0 } node, { Length: > 0 } address]
                || !addresses.TryAdd(node, NodeNetwork.Resolve(address).ToString())
            )
            {
                throw new OperatorException($"'{word}': write NODE=ADDRESS once for each node, as in host1=10.2.0.11.");
            }
        }

        return addresses;
    }

    /// <summary>Gives this machine the addresses, and starts its daemons if it is a node.</summary>
    /// <param name="addresses">Those of the nodes that have moved.</param>
    /// <param name="bind">Where this node listens, if not at its address; null to keep the kind that it has.</param>
    /// <returns>False if a node has found no quorum yet.</returns>
    public async Task<bool> RunAsync(Dictionary<string, string> addresses, string? bind)
    {
        if (NodeFile.TryRead(cluster.Folder) is not { } before)
        {
            NoteMonitors(addresses);
            return true;
        }

        if (
            bind is null
            && addresses.TryGetValue(before.Name, out string? own)
            && Hosting.ListenAddresses.IsMissing(own)
        )
        {
            throw new OperatorException(
                $"this machine does not have the address {own} yet ('ip address' lists them). Give it that first; "
                    + "behind NAT, give its inner address with --bind."
            );
        }

        bind ??= before.Bind is "0.0.0.0" or "::" ? before.Bind : null;
        NodeFile node = new NodeRequest(
            cluster.Folder,
            addresses.GetValueOrDefault(before.Name),
            bind,
            null,
            null,
            [],
            [],
            cluster.FaultInjection
        ).Plan(() => before.Address);
        using IDisposable alone = await _daemons.HoldAsync(cancellation);
        bool isServing = await RefuseRunningAsync(addresses);
        if (
            !isServing
            || (node.Address, node.Bind) != (before.Address, before.Bind)
            || !Move(cluster.Monitors, addresses).SequenceEqual(cluster.Monitors)
        )
        {
            await _daemons.StopAsync(cancellation);
            ConsultOwnMap(addresses);
        }

        NoteMonitors(addresses);
        node.Write(cluster.Folder);
        _daemons.Settle(node);
        await _daemons.StartAsync(cancellation, "mon");
        try
        {
            return await TryTellMonitorsAsync(node, addresses);
        }
        finally
        {
            // Also after the monitors' refusal, since clients may need this node's OSDs.
            await OsdActivation.StartNodeAsync(_daemons, report, cancellation);
        }
    }

    // Without a quorum nobody else would notice, and the operator would take the line to every node.
    private static void RefuseMistakes(ClusterSecurity security, Dictionary<string, string> addresses)
    {
        Dictionary<string, string> known = security
            .Entities.Values.Where(entity => entity is { Rights.IsNode: true, Addresses: [_, ..] })
            .ToDictionary(node => node.Name[Entity.NodePrefix.Length..], node => node.Addresses[0]);
        if (addresses.Keys.Except(known.Keys).FirstOrDefault() is { } stranger)
        {
            throw new OperatorException(
                $"there is no node '{stranger}' among {string.Join(", ", known.Keys)}. Correct the line. If that node "
                    + "has joined while this one was away, leave it out here."
            );
        }

        // Nodes with different ports may share a machine.
        if (
            addresses
                .GroupBy(one => one.Value, one => one.Key)
                .FirstOrDefault(nodes => nodes.DistinctBy(name => known[name]).Count() > 1) is
            { } twice
        )
        {
            throw new OperatorException($"{string.Join(" and ", twice)} cannot both have the address {twice.Key}.");
        }
    }

    private static IEnumerable<MonitorEntry> Move(
        IEnumerable<MonitorEntry> monitors,
        Dictionary<string, string> addresses
    ) =>
        monitors.Select(monitor =>
            addresses.TryGetValue(monitor.Name, out string? ip)
                ? monitor with
                {
                    Address = (AddressRules.Parse(monitor.Address) with { Host = ip }).ToString(),
                    AdminAddress = (AddressRules.Parse(monitor.AdminAddress) with { Host = ip }).ToString(),
                }
                : monitor
        );

    private void NoteMonitors(Dictionary<string, string> addresses) =>
        cluster.Change(file => file with { Monitors = [.. Move(file.Monitors, addresses)] });

    // The node's file may lack monitors that have joined later, and its monitor has to dial all of them.
    private void ConsultOwnMap(Dictionary<string, string> addresses)
    {
        foreach (var own in _daemons.All.Where(process => Monitor.MonitorStore.IsFormatted(process.Folder)))
        {
            ClusterMap map = Monitor.MonitorStore.ReadState(own.Folder).Map;
            RefuseMistakes(map.Security, addresses);
            IEnumerable<MonitorEntry> all = map.Monitors.Select(MonitorEntry.Of);
            cluster.Change(file => file with { Monitors = [.. file.Monitors.UnionBy(all, monitor => monitor.Id)] });
        }
    }

    // A typing error must not take a node of a working cluster away from it. Returns whether there is a quorum.
    private async Task<bool> RefuseRunningAsync(Dictionary<string, string> addresses)
    {
        // A slow answer on a busy machine must not be taken for a cluster that is off.
        string?[] silences = await Task.WhenAll(
            cluster.Monitors.Select(monitor =>
                PortProbe.TryAsync(AddressRules.Parse(monitor.AdminAddress), echoes: false, cancellation)
            )
        );
        if (!silences.Contains(null))
        {
            return false;
        }

        using AdminClient admin = cluster.ConnectAdmin(s_election);
        MonStatusReply status;
        try
        {
            status = await admin.MonStatusAsync(new(), cancellationToken: cancellation);
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
        {
            return false; // what listens at the old addresses is no monitor of this cluster
        }

        if (status.Leader.Length > 0)
        {
            RefuseMistakes((await StateExport.ReadMapAsync(admin, cancellation)).Security, addresses);
        }

        if (
            status.Monitors.FirstOrDefault(monitor =>
                status.Quorum.Contains(monitor.Name)
                && addresses.TryGetValue(monitor.Name, out string? ip)
                && AddressRules.Parse(monitor.Address).Host != ip
                // An earlier line that the monitors have refused may have moved it already.
                && !cluster.Monitors.Any(one => one.Name == monitor.Name && AddressRules.Parse(one.Address).Host == ip)
            ) is
            { } running
        )
        {
            throw new OperatorException(
                $"the cluster runs, with mon.{running.Name} at {running.Address}. Stop it with 'storage cluster "
                    + "shutdown' first; or move one node at a time, with 'storage join --address NEW'."
            );
        }

        return status.Leader.Length > 0;
    }

    private async Task<bool> TryTellMonitorsAsync(NodeFile node, Dictionary<string, string> addresses)
    {
        ClusterFile moved = _daemons.Cluster;
        using AdminClient admin = moved.ConnectAdmin(s_election);
        try
        {
            // Only a node with a monitor may speak for the others. The quorum cannot come about without one.
            if (new IdentityFolder(cluster.Folder).Current?.Own.Principal.Role == EntityRole.Monitor)
            {
                await admin.NodesReaddressAsync(new() { Addresses = { addresses } }, cancellationToken: cancellation);
            }

            await moved.RenewAsync(node.Addresses, cancellation);
            return true;
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
        {
            report($"the monitors have no quorum yet: {e.Status.Detail}");
            return false;
        }
    }
}
