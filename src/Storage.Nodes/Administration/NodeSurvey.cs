using Storage.Hosting.Configuration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Sorts a cluster's daemons by the machines that they run on.</summary>
public static class NodeSurvey
{
    /// <summary>Asks the monitors, and lists the nodes in the order of their names.</summary>
    /// <returns>The nodes, and a line for each monitor that has not said who is connected to it.</returns>
    public static async Task<(ListedNode[] Nodes, IReadOnlyList<string> Silent)> TakeAsync(
        ClusterFile cluster,
        AdminClient admin,
        CancellationToken cancellation
    )
    {
        StatusReply status = await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
        ConnectedDaemons all = await ConnectedDaemons.AskAsync(cluster, onlyTls: false, cancellation);
        return (
            List(
                all.Monitors,
                all.Osds,
                status.Gateways?.Daemons ?? [],
                all.Sessions,
                status.Maintenance,
                status.Drains
            ),
            all.Silent
        );
    }

    /// <summary>Asks the monitors for the daemons of one host; there are none if they do not know it.</summary>
    public static async Task<Cluster.HostDaemons> FindDaemonsAsync(
        AdminClient admin,
        string host,
        CancellationToken cancellation
    ) => Cluster.HostDaemons.Of(await StateExport.ReadMapAsync(admin, cancellation), host);

    /// <summary>Lists the nodes in the order of their names.</summary>
    /// <param name="monitors">All monitors.</param>
    /// <param name="osds">All OSDs. An OSD's node is its host in the CRUSH map.</param>
    /// <param name="gateways">All gateways.</param>
    /// <param name="sessions">Tell the builds of monitors and OSDs, and the machines of monitors; may lack any.</param>
    /// <param name="maintenance">The hosts in maintenance; null for none.</param>
    /// <param name="drains">The hosts that are being drained; null for none.</param>
    public static ListedNode[] List(
        IEnumerable<MonitorInfo> monitors,
        IEnumerable<OsdInfo> osds,
        IEnumerable<GatewayInfo> gateways,
        IEnumerable<SessionInfo> sessions,
        IEnumerable<HostInMaintenance>? maintenance = null,
        IEnumerable<HostInDrain>? drains = null
    )
    {
        Dictionary<string, SessionInfo> told = sessions
            .Where(session => session.Build.Length > 0)
            .DistinctBy(session => session.Name)
            .ToDictionary(session => session.Name);
        var nodes = new SortedDictionary<string, ListedNode>(StringComparer.Ordinal);
        foreach (var host in osds.GroupBy(osd => osd.Location.GetValueOrDefault("host", "")))
        {
            foreach (OsdInfo osd in host)
            {
                Enter(host.Key, $"osd.{osd.Id}", osd.Address, osd.Up, null);
            }

            AddDisks(nodes[host.Key], [.. host]);
        }

        // A machine may have another name in the CRUSH map than the one that its daemons tell.
        ILookup<string, string> hostsAt = nodes.Values.ToLookup(node => node.Address, node => node.Name);
        foreach (GatewayInfo gateway in gateways)
        {
            string host = NodeOf(gateway.Host, gateway.Address);
            Enter(host, gateway.Name, gateway.Address, gateway.State == "up", gateway.Build);
        }

        // A node's monitor has the node's name. Others are found by what they have said of their machine.
        foreach (MonitorInfo monitor in monitors)
        {
            string name = $"mon.{monitor.Name}";
            string host = nodes.ContainsKey(monitor.Name)
                ? monitor.Name
                : NodeOf(told.GetValueOrDefault(name)?.Host ?? monitor.Name, monitor.Address);
            Enter(host, name, monitor.Address, monitor.State != MonitorState.Down, null);
        }

        foreach (HostInMaintenance host in maintenance ?? [])
        {
            nodes.TryAdd(host.Name, new ListedNode { Name = host.Name });
            nodes[host.Name].MaintenanceSinceUnixMs = host.SinceUnixMs;
        }

        foreach (HostInDrain host in drains ?? [])
        {
            nodes.TryAdd(host.Name, new ListedNode { Name = host.Name });
            (nodes[host.Name].DrainingSinceUnixMs, nodes[host.Name].PgsToDrain) = (host.SinceUnixMs, host.PgsLeft);
        }

        return [.. nodes.Values];

        string NodeOf(string host, string address) =>
            !nodes.ContainsKey(host) && IpOf(address) is { Length: > 0 } ip && hostsAt[ip].ToArray() is [var only]
                ? only
                : host;

        void Enter(string host, string daemon, string address, bool isUp, string? build)
        {
            ListedNode node = nodes[host] = nodes.GetValueOrDefault(host) ?? new ListedNode { Name = host };
            node.Daemons.Add(daemon);
            if (!isUp)
            {
                node.Down.Add(daemon);
            }

            if (node.Address.Length == 0)
            {
                node.Address = IpOf(address);
            }

            if ((build ?? told.GetValueOrDefault(daemon)?.Build) is { Length: > 0 } own && !node.Builds.Contains(own))
            {
                node.Builds.Add(own);
            }
        }
    }

    private static string IpOf(string address) => address.LastIndexOf(':') is > 0 and int colon ? address[..colon] : "";

    private static void AddDisks(ListedNode node, OsdInfo[] osds)
    {
        var place = osds[0].Location;
        node.Rack = $"{place.GetValueOrDefault("datacenter")} {place.GetValueOrDefault("rack")}".Trim();
        node.UsedBytes = osds.Sum(osd => (long)osd.UsedBytes);
        node.TotalBytes = osds.Sum(osd => (long)osd.TotalBytes);
        node.DatabaseRoomBytes = osds.Min(osd => (long?)osd.Database?.AvailableBytes);

        // The list of empty disks is minutes old, so it may name a disk that has become an OSD since.
        HashSet<string> taken = [.. osds.SelectMany(osd => osd.Disks).Select(disk => disk.Device)];
        node.EmptyDisks.Add(
            from disk in osds.SelectMany(osd => osd.EmptyDisks)
            where !taken.Contains(disk.Device)
            select new SpareDisk
            {
                Device = disk.Device,
                Bytes = (long)disk.Bytes,
                Label = disk.Label,
            }
        );
    }
}
