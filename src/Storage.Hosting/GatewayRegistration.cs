using System.Net.Sockets;
using Storage.Client;
using Storage.Cluster;
using Storage.Machine;
using Storage.Messaging;
using Storage.Reactor.Metrics;

namespace Storage.Hosting;

/// <summary>Makes a gateway known to the monitors for as long as it serves. Disposing of it tells them that the gateway
/// stops on purpose; a process that ends in any other way is reported as down.</summary>
public sealed class GatewayRegistration : IAsyncDisposable
{
    private readonly DaemonContext _context;
    private readonly ClientSession _session;
    private readonly GatewayBeacon _beacon;
    private readonly string _name;
    private AddressCheck? _check;

    private GatewayRegistration(DaemonContext context, ClientSession session, GatewayReport self)
    {
        _context = context;
        _session = session;
        _name = self.Name;
        _beacon = new GatewayBeacon(session.Inner, self);
    }

    /// <param name="context">The gateway's process.</param>
    /// <param name="session">Its client.</param>
    /// <param name="kind"><c>nbd</c> or <c>s3</c>.</param>
    /// <param name="listen">Where it serves.</param>
    /// <param name="beforeFirstReport">Called on the client's loop with the gateway's name and its beacon.</param>
    public static async Task<GatewayRegistration> StartAsync(
        DaemonContext context,
        ClientSession session,
        string kind,
        NodeAddress listen,
        Action<string, GatewayBeacon>? beforeFirstReport = null
    )
    {
        DaemonLabel label = context.Label;

        // The name outlives a change of the node's address. Only gateways that share a port on one machine need
        // their addresses to be told apart.
        bool isUsual = listen.Host is "0.0.0.0" or "::" or "127.0.0.1" || listen.Host == context.Home.Node?.Bind;
        string place = isUsual ? $"{label.Host}:{listen.Port}" : $"{label.Host}:{listen.Host}:{listen.Port}";
        var registration = new GatewayRegistration(
            context,
            session,
            new GatewayReport(GatewayRecord.NameOf(kind, place), label.Host, listen.ToString(), label.Build)
        );
        context.NameInCluster = registration._name;
        registration.AnswerKeepalived(listen);
        await session
            .Thread.InvokeAsync(() =>
            {
                beforeFirstReport?.Invoke(registration._name, registration._beacon);
                registration.WatchLoops();
                registration._beacon.Start();
            })
            .ConfigureAwait(false);
        return registration;
    }

    /// <summary>Adds the figures of its shared addresses; called on the client's loop.</summary>
    public void WriteMetrics(MetricPage page) => _check?.WriteMetrics(page);

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (!await _session.Thread.InvokeAsync(_beacon.StopAsync).ConfigureAwait(false))
        {
            _context.Warn(
                "the monitors have not confirmed that this gateway stops on purpose. If health reports it as down, "
                    + $"start it again or run 'storage gateway rm {_name}'"
            );
        }

        if (_check is not null)
        {
            await _check.DisposeAsync().ConfigureAwait(false);
        }
    }

    private void WatchLoops()
    {
        var loops = new LoopWatch(_session.VisitFurtherLoopsAsync, TimeProvider.System);
        Func<IEnumerable<string>> others = _beacon.FailingChores;
        _beacon.FailingChores = () => [.. loops.Look(), .. others()];
    }

    // Only a gateway that listens at all addresses can serve one that comes and goes.
    private void AnswerKeepalived(NodeAddress listen)
    {
        if (_context.Home.Node is not { } node || listen.Host is not ("0.0.0.0" or "::"))
        {
            return;
        }

        int port = listen.Port + PortLayout.CheckAboveGateway;
        try
        {
            _check = new AddressCheck(
                port,
                node.Names,
                new MachineAddresses(_context.WarnOfConnection).Get,
                AskAsync,
                _context.WarnOfConnection
            );
            _beacon.SharedAddresses = _check.Describe;
        }
        catch (Exception e) when (e is SocketException or ArgumentOutOfRangeException)
        {
            _context.Warn(
                $"port {port} cannot be had for keepalived's check, so a shared address avoids this node: {e.Message}. "
                    + "End the program that has the port ('ss -ltnp' names it), and restart the gateway"
            );
        }

        async Task<string?> AskAsync()
        {
            await _session.VisitFurtherLoopsAsync().ConfigureAwait(false);
            return await _session.Thread.InvokeAsync(() => Task.FromResult(_beacon.WhyUnfit)).ConfigureAwait(false);
        }
    }
}
