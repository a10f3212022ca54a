namespace Storage.Cluster;

/// <summary>The daemons that the map has on one host.</summary>
/// <param name="Osds">Those below the host's bucket in the CRUSH map.</param>
/// <param name="Monitors">The one that has the host's name, or that alone shares an address with its OSDs.</param>
/// <param name="Gateways">Found in the same way.</param>
public sealed record HostDaemons(
    IReadOnlyList<OsdInfo> Osds,
    IReadOnlyList<MonitorInfo> Monitors,
    IReadOnlyList<GatewayRecord> Gateways
)
{
    /// <summary>The daemons of all hosts.</summary>
    public static HostDaemons AllOf(ClusterMap map) => new([.. map.Osds], map.Monitors, [.. GatewayRecord.AllOf(map)]);

    /// <summary>Finds the daemons of a host; there are none if the map does not know it.</summary>
    public static HostDaemons Of(ClusterMap map, string host)
    {
        ILookup<bool, OsdInfo> isHere = map.Osds.ToLookup(osd =>
            map.Crush.GetFailureDomain(osd.Id.Value, "host") == host
        );

        // Daemons that were set up by hand may call their machine otherwise than the CRUSH map does.
        HashSet<string?> addresses = [.. AddressesOf(isHere[true]).Except(AddressesOf(isHere[false]))];
        return new HostDaemons(
            [.. isHere[true]],
            [.. map.Monitors.Where(monitor => monitor.Name == host || addresses.Contains(monitor.Address.Host))],
            [
                .. GatewayRecord
                    .AllOf(map)
                    .Where(gateway =>
                        gateway.Host == host
                        || (NodeAddress.TryParse(gateway.Address, out NodeAddress at) && addresses.Contains(at.Host))
                    ),
            ]
        );

        static IEnumerable<string> AddressesOf(IEnumerable<OsdInfo> osds) =>
            osds.Where(osd => osd.IsUp || osd.IsIn).Select(osd => osd.Address.Host).Where(ip => ip?.Length > 0);
    }

    /// <summary>The names of all hosts of the CRUSH map and of all nodes, in order.</summary>
    public static IEnumerable<string> HostsOf(ClusterMap map) =>
        map
            .Crush.Buckets.Where(bucket => bucket.Type == map.Crush.FindType("host") && !map.Crush.IsShadow(bucket.Id))
            .Select(bucket => map.Crush.GetItemName(bucket.Id))
            .OfType<string>()
            .Union(
                from entity in map.Security.Entities.Values
                where entity.Rights.IsNode
                select entity.Name[Entity.NodePrefix.Length..]
            )
            .Order(StringComparer.Ordinal);

    /// <summary>Their names, as in <c>osd.3</c>, <c>mon.a</c> and <c>nbd.host1:10809</c>.</summary>
    public IEnumerable<string> Names =>
        Osds.Select(osd => osd.Id.ToString())
            .Concat(Monitors.Select(monitor => "mon." + monitor.Name))
            .Concat(Gateways.Select(gateway => gateway.Name));
}
