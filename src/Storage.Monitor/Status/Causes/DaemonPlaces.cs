using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Core;

namespace Storage.Monitor.Status;

/// <summary>A daemon that health expects to run.</summary>
/// <param name="Name">As in <c>osd.1</c>, <c>mon.a</c> or <c>nbd.host1:10809</c>.</param>
/// <param name="Host">Its CRUSH host, or else a gateway's machine; null if neither is known.</param>
/// <param name="Absence">The check that is raised for it; null while it serves.</param>
internal sealed record PlacedDaemon(string Name, string? Host, HealthCode? Absence)
{
    /// <summary>Null for a monitor or a gateway.</summary>
    public OsdInfo? Osd { get; init; }

    /// <summary>Since when it is absent, in milliseconds since 1970 UTC; 0 if that is not known.</summary>
    public long Since { get; init; }

    /// <summary>Whether it shows that its host runs. An OSD that was set aside does so too.</summary>
    public bool IsAlive { get; init; } = Absence is null;
}

/// <summary>Finds out which daemons share a host, and which hosts and racks show no sign of life.</summary>
internal sealed class DaemonPlaces
{
    private readonly FailureDomains _domains;
    private readonly ILookup<string?, PlacedDaemon> _byHost;
    private readonly ILookup<string?, OsdInfo> _osdsByHost; // also those that an operator has marked out
    private readonly Dictionary<int, (int Hosts, bool IsAlive)> _buckets = [];

    public DaemonPlaces(ClusterMap map, MapState state, ClusterStatistics statistics, QuorumView quorum, TimeSpan now)
    {
        _domains = new FailureDomains(map.Crush);
        _osdsByHost = map.Osds.ToLookup(osd => HostOf(osd.Id));
        PlacedDaemon[] osds =
        [
            .. from osd in map.Osds
            where osd.IsUp || osd.IsIn || (osd.AutoOut && osd.UpFrom > Epoch.None)
            let absence = osd.IsUp ? null
            : osd.IsIn ? HealthCodes.OsdDown
            : HealthCodes.OsdOut
            select new PlacedDaemon(osd.Id.ToString(), HostOf(osd.Id), absence)
            {
                Osd = osd,
                Since = SinceOf(osd, state, quorum),
                IsAlive = osd.IsUp || (statistics.Sick.Find(osd.Id) is not null && statistics.IsReporting(osd.Id, now)),
            },
        ];

        // In a cluster on one machine all hosts have one address, which then tells nothing.
        ILookup<string?, string?> hostsAt = map
            .Osds.Where(osd => !osd.Address.IsNone)
            .Select(osd => (Address: (string?)osd.Address.Host, Host: HostOf(osd.Id)))
            .Distinct()
            .ToLookup(one => one.Address, one => one.Host);
        All =
        [
            .. osds,
            .. from name in quorum.Monitors
            let address = map.Monitors.FirstOrDefault(monitor => monitor.Name == name)?.Address.Host
            select new PlacedDaemon(
                "mon." + name,
                IsHost(name) ? name : HostAt(address),
                quorum.InQuorum.Contains(name) ? null : HealthCodes.MonDown
            ),
            .. from gateway in GatewayRecord.AllOf(map)
            where gateway.State != GatewayState.Stopped
            let address = gateway.Address[..Math.Max(0, gateway.Address.LastIndexOf(':'))].Trim('[', ']')
            select new PlacedDaemon(
                gateway.Name,
                IsHost(gateway.Host) ? gateway.Host : HostAt(address) ?? gateway.Host,
                gateway.State == GatewayState.Up ? null : HealthCodes.GatewayDown
            )
            {
                Since = gateway.SinceUnixMilliseconds,
            },
        ];
        _byHost = All.ToLookup(daemon => daemon.Host);
        foreach (string host in All.Select(daemon => daemon.Host).OfType<string>().Distinct())
        {
            bool isAlive = IsAlive(host);
            foreach (CrushBucket bucket in _osdsByHost[host].Take(1).SelectMany(Above))
            {
                (int hosts, bool wasAlive) = _buckets.GetValueOrDefault(bucket.Id);
                _buckets[bucket.Id] = (hosts + 1, wasAlive || isAlive);
            }
        }

        // A name is surer than an address: OSDs that have not run since a move of all nodes have their old ones.
        bool IsHost(string name) =>
            _osdsByHost.Contains(name)
            || (map.Security.Entities.ContainsKey(Entity.NodePrefix + name) && !IsCalledOtherwise(name));

        bool IsCalledOtherwise(string node) =>
            map.Security.Entities[Entity.NodePrefix + node].Addresses.Any(address => hostsAt[address].Any());

        string? HostAt(string? address) => hostsAt[address].ToArray() is [var only] ? only : null;
    }

    /// <summary>The OSDs, then the monitors, then the gateways.</summary>
    public IReadOnlyList<PlacedDaemon> All { get; }

    public string? HostOf(OsdId osd) => _domains.HostOf(osd);

    /// <summary>The largest rack or site around a daemon whose hosts are all silent, or else its host if that has
    /// several daemons and all are absent. One daemon alone says nothing of its host.</summary>
    /// <returns>The place's CRUSH type and name; null if the daemon is down by itself.</returns>
    public (string Type, string Name)? FindDeadPlace(PlacedDaemon daemon)
    {
        if (daemon.Host is not { } host || IsAlive(host))
        {
            return null;
        }

        if (_osdsByHost[host].FirstOrDefault() is not { } osd)
        {
            // The gateways of a machine are one cause anyway, and their remedy is another.
            bool hasMonitor = _byHost[host].Any(one => one.Absence == HealthCodes.MonDown);
            return hasMonitor && _byHost[host].Count() > 1 ? ("host", host) : null;
        }

        (string Type, string Name)? place =
            _osdsByHost[host].Count() + _byHost[host].Count(one => one.Osd is null) > 1 ? ("host", host) : null;
        int covered = 1;
        foreach ((CrushBucket bucket, (string, string) name) in Above(osd).Zip(_domains.LocationOf(osd.Id)))
        {
            if (_buckets[bucket.Id] is (int hosts, false) && hosts > covered)
            {
                (place, covered) = (name, hosts);
            }
        }

        return place;
    }

    // The common clock stands still while no monitor runs, so by it alone a time before a shutdown would be late.
    private static long SinceOf(OsdInfo osd, MapState state, QuorumView quorum) =>
        quorum.UnixMilliseconds - (quorum.ClockMilliseconds - state.DownSince(osd.Id)) is { } latest
            ? Math.Min(latest, state.TimeOf(osd.DownAt) ?? latest)
            : 0;

    private bool IsAlive(string host) => _byHost[host].Any(daemon => daemon.IsAlive);

    private IEnumerable<CrushBucket> Above(OsdInfo osd)
    {
        for (CrushBucket? at = _domains.ParentOf(osd.Id.Value); at is not null; at = _domains.ParentOf(at.Id))
        {
            yield return at;
        }
    }
}
