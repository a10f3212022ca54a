using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.Api;
using Storage.Api.Hosting;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Daemons.Gateways;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Reactor.Metrics;
using Storage.Reactor.Native;
using Storage.Reactor.Sockets;
using Storage.Services;

namespace Storage.Daemons.Web;

/// <summary>The services of a gateway: the API that serves them on a port and on a Unix socket, and the runner of the
/// cluster's jobs.</summary>
internal sealed class GatewayApi : IAsyncDisposable
{
    // A runner that is not done by then is replaced as a dead one is.
    private static readonly TimeSpan s_lastRecords = TimeSpan.FromSeconds(2);

    private readonly CancellationTokenSource _ending = new();
    private readonly Task _jobs;
    private readonly DaemonContext _context;
    private readonly ClientSession _session;
    private readonly MapAdmin _admin;
    private readonly ClusterServices _services;
    private readonly CallRecorder _recorder;
    private readonly OnDemandServer? _server;

    /// <summary>Takes the sockets, and begins to serve.</summary>
    /// <param name="context">The gateway's process.</param>
    /// <param name="session">Its client.</param>
    /// <param name="role"><c>nbd</c> or <c>s3</c>.</param>
    /// <param name="own">Where it serves its own protocol.</param>
    /// <param name="store">Its volumes, if it has a store of them already.</param>
    /// <param name="keys">Its passphrases of volumes; null for none.</param>
    /// <param name="vhost">Its vhost-user sockets; null for none.</param>
    /// <exception cref="OperatorException">A port or socket that the operator has named cannot be had.</exception>
    public GatewayApi(
        DaemonContext context,
        ClientSession session,
        string role,
        NodeAddress own,
        VolumeStore? store = null,
        IVolumeKeys? keys = null,
        IVhostSockets? vhost = null
    )
    {
        _context = context;
        _session = session;
        _admin = new MapAdmin(session.Inner, context.Home.Identity);
        _recorder = new CallRecorder(context.Log) { Audit = context.Audit.Add };
        _services = session.NewServices(
            $"{role} gateway at {context.Label.Host}, {own}",
            () => _admin.Client,
            store: store,
            keys: keys
        );
        _services.Context.VhostSockets = vhost;

        // Without identities everybody who reaches the API may do everything, so it does not follow the gateway's own
        // port onto the network.
        NodeAddress usual = context.Home.Identity.Current is null ? own with { Host = "127.0.0.1" } : own;
        Socket[] sockets =
        [
            .. ((Socket?[])[WebPort.OpenApi(context, usual)?.Socket, OpenSocket(role)]).OfType<Socket>(),
        ];
        _server = sockets.Length == 0 ? null : new OnDemandServer(sockets, () => Build(sockets), context.Warn);
        _jobs = Task.WhenAll(RunJobsAsync(), role == "nbd" ? CheckKeysAsync() : Task.CompletedTask);
    }

    /// <summary>What keeps failing in the search for jobs and schedules; on the loop.</summary>
    public IReadOnlyList<string> FailingChores => _services.Runner.Failing;

    private bool AllowsPlain => _context.Home.Identity.AllowsPlain && _session.Inner.Map?.Security.IsEnforced != true;

    /// <summary>Adds the figures of calls and jobs; on the loop.</summary>
    public void WriteMetrics(MetricPage page)
    {
        _recorder.WriteMetrics(page);
        _services.Runner.WriteMetrics(page);
    }

    /// <summary>Ends the calls that are under way, and leaves this gateway's jobs to others.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_server is not null)
        {
            await _server.DisposeAsync();
        }

        await _session.Thread.InvokeAsync(_ending.Cancel);
        if (await Task.WhenAny(_jobs, Task.Delay(s_lastRecords)) != _jobs)
        {
            _context.Warn(
                "the cluster has not noted that this gateway's jobs are free; others take them a little later"
            );
        }

        _admin.Dispose();
        _ending.Dispose();
    }

    private async Task RunJobsAsync()
    {
        CancellationToken ending = _ending.Token;
        try
        {
            await _session.Thread.InvokeAsync(() =>
                _services.Runner.RunAsync(line => _context.Log.LogInformation("{Line}", line), ending)
            );
        }
        catch (Exception e) when (!ending.IsCancellationRequested)
        {
            // Guests' disks matter more than this gateway's share of the jobs.
            _context.Log.LogError(e, "this gateway runs no more jobs until it is started again");
        }
    }

    private Task CheckKeysAsync()
    {
        CancellationToken ending = _ending.Token;
        string user = LocalUsers.FindName(LocalUsers.Own) ?? LocalUsers.Own.ToString(CultureInfo.InvariantCulture);
        return _session.Thread.InvokeAsync(() =>
            new FailoverKeys(_services.Context, user, _context.Warn).RunAsync(() => _context.NameInCluster, ending)
        );
    }

    private WebApplication Build(Socket[] sockets)
    {
        return ApiServer.Build(
            new ApiOptions
            {
                Services = _services,
                OnLoop = _session.Thread.InvokeAsync,
                Sockets = sockets,
                Recognize = Recognize,
                // Plain text is let in, so that its sender can be told why he is refused.
                Secure = listen => DaemonWeb.TlsOf(_context, "api").Guard(listen, static () => true),
                Logging = _context.Logging,
            },
            _recorder
        );
    }

    private Principal? Recognize(HttpContext call)
    {
        if (call.Request.IsHttps)
        {
            return DaemonWeb.CallerOf(call);
        }

        // Who may open the Unix socket may do what the gateway may, as at its NBD socket.
        return call.Connection.RemoteIpAddress is not { } remote
                ? _context.Home.Identity.Current?.Own.Principal ?? Principal.Anybody
            : AllowsPlain && (IPAddress.IsLoopback(remote) || _context.Home.ApiListen is not null) ? Principal.Anybody
            : null;
    }

    private Socket? OpenSocket(string role)
    {
        DaemonHome home = _context.Home;
        string? path = home.ApiSocket
            ?? (_context.Folder is { } folder ? ApiAddresses.SocketOf(role, folder, home.SocketFolder) : null);
        if (path is null or WebPort.Off)
        {
            return null;
        }

        try
        {
            return SocketFile.Listen(path);
        }
        catch (OperatorException e) when (home.ApiSocket is null)
        {
            _context.Warn($"the API has no Unix socket (--api-socket names one): {e.Message}");
            return null;
        }
    }
}
