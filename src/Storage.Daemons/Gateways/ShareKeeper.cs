using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Nbd;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;
using Storage.Shares;

namespace Storage.Daemons.Gateways;

/// <summary>Gives a block gateway's server of shares what it needs of the process: the map, the log, and connections to
/// the other gateways. Lives on the gateway's first loop.</summary>
internal sealed class ShareKeeper
{
    private const string RpcbindSocket = "/run/rpcbind.sock";

    private readonly DaemonContext _context;
    private readonly ClientSession _session;
    private readonly NbdGuard _guard;
    private readonly PortmapKeeper _portmap;
    private readonly bool _isOnLoopback;
    private readonly ShareServer _server;
    private readonly string _name;
    private readonly ConcurrentDictionary<ShareLoop, NbdGuard> _guards = [];
    private object? _settingsSeen;
    private bool _hasNeighbour;

    public ShareKeeper(
        DaemonContext context,
        ClientSession session,
        GatewayLoop first,
        NbdServer nbd,
        NbdGuard guard,
        NodeAddress address,
        string name,
        DroppedClients dropped
    )
    {
        (_context, _session, _guard, _name) = (context, session, guard, name);
        var own = IPAddress.Parse(address.Host);
        _isOnLoopback = IPAddress.IsLoopback(own);
        _portmap = new PortmapKeeper(
            new IPEndPoint(own, ShareListening.PortmapperPort),
            RpcbindSocket,
            TimeProvider.System,
            context.Warn,
            context.WarnOfConnection
        );
        nbd.Shares = _server = new ShareServer(
            first,
            new ShareServerOptions(own, DialAsync)
            {
                Machine = context.Label.Host,
                ConnectionFailed = (host, problem) =>
                    context.WarnOfConnection($"NFS connection from {host}: {problem}"),
                Log = text => context.Log.LogInformation("{Text}", text),
                ProtocolViolated = dropped.Add,
                Refused = (host, why) => context.Audit.AddRefusedLogin("nfs", "", host, why),
            }
        );
    }

    /// <summary>The text for <see cref="GatewayPortals.SharePorts"/>, as of the last <see cref="Poll"/>.</summary>
    public string Listening { get; private set; } = "";

    /// <inheritdoc cref="ShareServer.Follow"/>
    public (string Damaged, string Unserved) Poll()
    {
        if (_session.Inner.Map is not { } map)
        {
            return ("", "");
        }

        if (!ReferenceEquals(map.Configuration, _settingsSeen))
        {
            _settingsSeen = map.Configuration;
            _hasNeighbour = GatewayRecord
                .AllOf(map)
                .Any(other =>
                    other is { ServesShares: true, State: GatewayState.Up }
                    && other.Name != _name
                    && other.Host == _context.Label.Host
                );
        }

        (string, string) problems = _server.Follow(map, _hasNeighbour);
        if (map.Level >= FormatLevel.CommonSharePort && _portmap.Follow(PortToName(map)) is { } portmap)
        {
            // A neighbour has the ports that this gateway lacks. The lowest come first, since they concern all shares.
            int[] closed = [.. _hasNeighbour ? [] : _server.ClosedPorts];
            closed = portmap == PortmapState.Failed ? [.. closed, ShareListening.PortmapperPort] : closed;
            Listening = new ShareListening(SharePortHistory.LastChangeIn(map), [.. closed.Order()]).Encode();
        }

        return problems;
    }

    public Task WriteMetricsAsync(MetricPage page)
    {
        _portmap.WriteMetrics(page);
        return _server.WriteMetricsAsync(page);
    }

    public async Task CloseAsync(TimeSpan patience)
    {
        await Task.WhenAll(_server.CloseAsync(patience), _portmap.CloseAsync());
        _guards.Values.ToList().ForEach(guard => guard.Dispose());
    }

    // A share that has the usual port for itself is named too, because its clients cannot name a port either.
    private int? PortToName(ClusterMap map) =>
        KnownSettings.SharePortmapper.In(map) is var choice
        && (choice == "on" || (choice == "auto" && !_isOnLoopback))
        && KnownSettings.SharePort.In(map) is var port
        && _server.ListensAt(port)
            ? port
            : null;

    // A tenant can write any holder into its volume's lock, so the address comes from the map.
    private Task DialAsync(ShareLoop loop, string holder, RelayRequest request, IStreamHandler relay) =>
        NbdShareCall.ConnectAsync(
            loop.Loop,
            GatewayRecord
                .AllOf(loop.Core.Store.Client.Map!)
                .FirstOrDefault(other => other.ServesShares && other.Portals!.OpenerName == holder)
                ?? throw new IOException("the cluster map knows no such gateway"),
            request,
            _context.Home.Identity.AllowsPlain ? null : _guards.GetOrAdd(loop, _ => _guard.Copy()).Context,
            relay
        );
}
