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
    private readonly DaemonContext _context;
    private readonly ClientSession _session;
    private readonly NbdGuard _guard;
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
        nbd.Shares = _server = new ShareServer(
            first,
            new ShareServerOptions(IPAddress.Parse(address.Host), DialAsync)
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

        return _server.Follow(map, _hasNeighbour);
    }

    public Task WriteMetricsAsync(MetricPage page) => _server.WriteMetricsAsync(page);

    public async Task CloseAsync(TimeSpan patience)
    {
        await _server.CloseAsync(patience);
        _guards.Values.ToList().ForEach(guard => guard.Dispose());
    }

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
