using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Vhost;
using Storage.Volumes;

namespace Storage.Daemons.Gateways;

/// <summary>Keeps a block gateway's portals and the cluster map in step. It starts the servers when the monitors have
/// given the gateway its portal id, reports where they listen, and tells them of the other gateways' portals. It also
/// reports what is wrong with shares. Lives on the gateway's loop.</summary>
internal sealed class PortalKeeper : IDisposable
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_betweenTries = TimeSpan.FromSeconds(1);

    private readonly DaemonContext _context;
    private readonly ClientSession _session;
    private readonly PortalPlan _plan;
    private readonly GatewayBeacon _beacon;
    private readonly VhostServer? _vhost;
    private readonly DroppedClients _dropped;
    private readonly MapPortals _portals = new();
    private readonly TargetGateway _targets;
    private readonly string _name;
    private readonly string _openerName;
    private readonly ShareKeeper? _shares;
    private TargetServers? _servers;
    private GatewayRecord? _own;
    private object? _settingsSeen;
    private TimeSpan _nextTry;
    private ILoopTimer? _timer;

    /// <summary>Starts the servers at once if the map knows the gateway from an earlier run. The beacon's first report
    /// then repeats what the map says, and hosts see no portal come and go.</summary>
    public PortalKeeper(
        DaemonContext context,
        ClientSession session,
        GatewayCore core,
        PortalPlan plan,
        string name,
        GatewayBeacon beacon,
        VhostServer? vhost,
        DroppedClients dropped,
        Func<ShareKeeper> serveShares
    )
    {
        (_context, _session, _plan, _name, _beacon, _vhost) = (context, session, plan, name, beacon, vhost);
        _dropped = dropped;
        _openerName = core.Options.Name;
        _targets = new TargetGateway(core, new StoredTargetDirectory(core.Store, context.Warn), _portals);
        if (core.Options.ClientIdentity?.IsTenantIn(session.Inner.Map!) == true)
        {
            context.Warn("iSCSI, NVMe/TCP and NFS stay off: they need the identity of a node or of an administrator");
            return;
        }

        _shares = serveShares();
        beacon.Announce(new GatewayPortals());
        Poll();
    }

    private ReactorLoop Loop => _session.Thread.Loop;

    public async Task WriteMetricsAsync(MetricPage page)
    {
        await _targets.WriteMetricsAsync(page);
        await (_servers?.WriteMetricsAsync(page) ?? Task.CompletedTask);
        foreach (
            (TargetProtocol protocol, string label) in new[]
            {
                (TargetProtocol.Iscsi, "iscsi"),
                (TargetProtocol.Nvme, "nvme"),
            }
        )
        {
            IReadOnlyList<TargetPortal> all = _portals.All(protocol);
            page.Gauge("storage_target_portals", "Paths that hosts are told").Add(all.Count, ("protocol", label));
            page.Gauge("storage_target_portals_up", "Those whose gateways are up")
                .Add(all.Count(portal => portal.IsUp), ("protocol", label));
        }
    }

    /// <summary>Closes the ports and all connections. Hosts go on through other paths, or connect again.</summary>
    public void Dispose()
    {
        _timer?.Cancel();
        _servers?.Dispose();
        _targets.Dispose();
    }

    private void Poll()
    {
        _timer = Loop.Schedule(s_poll, static keeper => ((PortalKeeper)keeper!).Poll(), this);
        string contended = _targets.Contended.Summary;
        (string damaged, string unserved) = _shares!.Poll();
        bool mayTryAgain =
            _own?.Portals is { } told
            && (
                told.Problem.Length > 0
                || told.SharePorts != _shares.Listening
                || (told.Contended, told.DamagedShares, told.UnservedShares) != (contended, damaged, unserved)
            )
            && Loop.Now >= _nextTry;
        if (_session.Inner.Map is not { } map || (ReferenceEquals(map.Configuration, _settingsSeen) && !mayTryAgain))
        {
            return;
        }

        (_settingsSeen, _nextTry) = (map.Configuration, Loop.Now + s_betweenTries);
        GatewayRecord[] gateways = [.. GatewayRecord.AllOf(map)];

        // The id changes only if the monitors have forgotten this gateway while it was cut off. Another gateway may
        // have the old id by now, so hosts must not go on under it.
        if (Array.Find(gateways, one => one.Name == _name) is { PortalId: > 0 } own && own.PortalId != _own?.PortalId)
        {
            _servers?.Dispose();
            _own = own with { Portals = null };
            _portals.Update(gateways, own with { Portals = _plan.Announced });
            _servers = new TargetServers(_context, Loop, _targets, _plan, _dropped);
        }

        if (_own is null)
        {
            return;
        }

        GatewayPortals served = _servers!.Listen(_vhost?.Problem) with
        {
            OpenerName = _openerName,
            Contended = contended,
            DamagedShares = damaged,
            UnservedShares = unserved,
            SharePorts = _shares.Listening,
        };
        if (served != _own.Portals)
        {
            _own = _own with { Portals = served };
            _beacon.Announce(served);
        }

        _portals.Update(gateways, _own);
    }
}
