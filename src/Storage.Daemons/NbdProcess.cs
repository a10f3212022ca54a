using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Daemons.Gateways;
using Storage.Daemons.Web;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Vhost;
using Storage.Volumes;

namespace Storage.Daemons;

/// <summary>A block gateway as a process. It serves NBD, vhost-user, iSCSI, NVMe/TCP and NFS on its loops.</summary>
/// <param name="context">The process.</param>
/// <param name="file">What the folder says.</param>
/// <param name="faultFolder">Where to be told of faults to play; null for none.</param>
/// <param name="settings">What its command line says.</param>
public sealed class NbdProcess(DaemonContext context, DaemonFile file, string? faultFolder, NbdSettings settings)
    : IHandsOver
{
    private static readonly TimeSpan s_lastWrites = TimeSpan.FromSeconds(3);

    private readonly GatewayMemory _memory = GatewayMemory.Of(context);
    private readonly ConcurrentBag<NbdGuard> _callGuards = [];
    private readonly DroppedClients _dropped = new(TimeProvider.System);
    private FaultSocket? _faults;
    private DaemonWeb? _web;
    private GatewayApi? _api;
    private ClientSession? _session;
    private NbdServer? _server;
    private VhostServer? _vhost;
    private PortalKeeper? _portals;
    private ShareKeeper? _shares;
    private GatewayLoops? _loops;
    private GatewayCore? _core;
    private GatewayChores? _chores;
    private MapAdmin? _admin;
    private NbdGuard? _guard;
    private GatewayRegistration? _registration;

    /// <inheritdoc/>
    public async Task StartAsync(CancellationToken cancellation)
    {
        DaemonHome home = context.Home;
        NodeAddress address = AddressRules.Parse(file.Listen);
        var plan = PortalPlan.Of(context, file, settings.Portals);
        await ListenAddresses.AwaitAsync(context, [address.Host], cancellation).ConfigureAwait(false);
        bool isPlain = home.ServesPlain(address);
        context.Web = WebPort.Open(context, address, null);
        _session = await ClientSession
            .OpenAsync(context, file, faultFolder is not null, isPlain && !AddressRules.IsLoopback(address))
            .ConfigureAwait(false);
        _session.Keeper!.Chore = ending => Task.Run(() => home.FollowMonitors(_session.Inner.Map), ending);
        _guard = new NbdGuard(home.Identity, () => _session.Inner.Map)
        {
            AllowsPlain = isPlain,
            SharedKeys = new SharedKeyFile(home.OperatorsFile(SharedKeyFile.Name), context.WarnOfConnection).Find,
        };
        await _session
            .Thread.InvokeAsync(() =>
            {
                _admin = new MapAdmin(_session.Inner, home.Identity);
                VolumeStore store = StoreOf(_session);
                var endPoint = new IPEndPoint(IPAddress.Parse(address.Host), address.Port);
                _loops = new GatewayLoops(
                    _session.Thread,
                    store,
                    OptionsFor(address, endPoint),
                    settings.Loops,
                    StartLoopAsync
                );
                _core = _loops.First.Core;
                _server = NbdSockets.Serve(context, _session.Thread.Loop, _core, _guard, endPoint, settings.Socket);
                _vhost = ServeVhost();
                _api = new GatewayApi(context, _session, "nbd", address, store, _core.Options.Keys, _vhost);
                _chores = new GatewayChores(_core, text => context.Log.LogInformation("{Done}", text));
                _chores.Start();
                _server.LoginRefused += (who, remote, why) =>
                    context.Audit.AddRefusedLogin("nbd", who, Rpc.Admin.AuditText.AddressOf(remote), why);
                _server.ProtocolViolated += _dropped.Add;
                _server.ConnectionFailed += (remote, problem) =>
                    context.WarnOfConnection(remote is null ? $"{problem}" : $"connection from {remote}: {problem}");
            })
            .ConfigureAwait(false);
        _web = new DaemonWeb(context, () => _session.Inner.Map)
        {
            Metrics = (page, _) => _session.Thread.InvokeAsync(() => WriteMetricsAsync(page)),
            CephMetrics = (page, _) => _session.Thread.InvokeAsync(() => _core!.Meters.WriteAsCeph(page)),
        }.Start();
        _faults = faultFolder is null
            ? null
            : FaultSocket.TryStart(context, _session.Thread, _session.Faults!, faultFolder);
        _registration = await GatewayRegistration
            .StartAsync(context, _session, "nbd", address, (name, beacon) => Announce(plan, name, beacon))
            .ConfigureAwait(false);
        context.Log.LogInformation("{Daemon} listens on {Address}", context.Name, address);
    }

    /// <inheritdoc/>
    public async Task<byte[]> HandOverAsync()
    {
        await _api!.DisposeAsync();
        _api = null;
        return await _session!.Thread.InvokeAsync(async () =>
        {
            _core!.Stop();
            _portals?.Dispose();
            Task guests = Task.WhenAll(_vhost?.CloseAsync(s_lastWrites) ?? Task.CompletedTask, CloseSharesAsync());
            NbdHandOver sockets = await _server!.HandOverAsync(s_lastWrites);
            await guests;
            await _chores!.FinishAsync(s_lastWrites);
            return NbdSockets.Encode(sockets);
        });
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (_registration is not null)
        {
            await _registration.DisposeAsync().ConfigureAwait(false);
        }

        if (_api is not null)
        {
            await _api.DisposeAsync().ConfigureAwait(false);
        }

        if (_web is not null)
        {
            await _web.DisposeAsync().ConfigureAwait(false);
        }

        if (_faults is not null)
        {
            await _faults.DisposeAsync().ConfigureAwait(false);
        }

        if (_session is not null)
        {
            if (_server is not null)
            {
                await _session.Thread.InvokeAsync(CloseAsync).ConfigureAwait(false);
            }

            await _session.DisposeAsync().ConfigureAwait(false);
            _admin?.Dispose();
            _guard?.Dispose();
            _callGuards.ToList().ForEach(guard => guard.Dispose());
        }
    }

    private void Announce(PortalPlan? plan, string name, GatewayBeacon beacon)
    {
        beacon.DroppedClients = _dropped.Describe;
        beacon.UnfinishedVolumes = () => _chores!.UnfinishedVolumes;
        beacon.FullShares = () => _shares?.Full ?? [];
        beacon.FailingChores = () => [.. _chores!.Failing, .. _api?.FailingChores ?? [], .. _shares?.Failing ?? []];
        if (plan is null)
        {
            _vhost?.AnnounceProblemTo(beacon.Announce);
        }
        else
        {
            _portals = new PortalKeeper(context, _session!, _core!, plan, name, beacon, _vhost, _dropped, () =>
                _shares = new(
                    context,
                    _session!,
                    _loops!.First,
                    _server!,
                    _guard!,
                    AddressRules.Parse(file.Listen),
                    name,
                    _dropped
                )
            );
        }
    }

    // All nodes use one path, whether their daemons have their own users or not, so that guests can migrate.
    private VhostServer? ServeVhost()
    {
        string? folder = settings.VhostFolder
            ?? (
                context.Home is { Node: not null, Own: not null } home
                    ? Path.Combine(home.Folder, DaemonUser.SocketFolder)
                    : context.Folder
            );
        return folder is null
            ? null
            : new VhostServer(
                _session!.Thread.Loop,
                _core!,
                new(Path.GetFullPath(folder))
                {
                    HostNames = MachineNames.Of(context),
                    Warn = context.WarnOfConnection,
                    ProtocolViolated = _dropped.Add,
                }
            );
    }

    private async Task<(LoopThread, VolumeStore)> StartLoopAsync(int number)
    {
        ClientSession session = await _session!.StartFurtherAsync(number).ConfigureAwait(false);
        return (session.Thread, StoreOf(session));
    }

    private VolumeStore StoreOf(ClientSession session)
    {
        NbdGuard guard = _guard!.Copy();
        _callGuards.Add(guard);
        ReactorLoop loop = session.Thread.Loop;
        var authority = new AdminVolumeAuthority(() => _admin!.Client);
        return new VolumeStore(session.Inner, loop.TimeProvider, ClientSession.NewRandom(), authority)
        {
            CallGateway = (other, volume, _) =>
                NbdCall.AskAsync(
                    loop,
                    other,
                    volume.ToString(),
                    context.Home.Identity.AllowsPlain ? null : guard.Context
                ),
        };
    }

    private GatewayOptions OptionsFor(NodeAddress address, IPEndPoint endPoint) =>
        new($"{context.Name} at {context.Label.Host}, {address}")
        {
            Address =
                context.Home.Node is { } node && node.Bind == address.Host
                    ? (address with { Host = node.Address }).ToString()
                    : GatewayAddress.Find(endPoint, file.MonitorAddresses()),
            ClientIdentity = context.Home.Identity.Current?.Own.Principal is { Role: EntityRole.Client } own
                ? own
                : null,
            Keys =
                settings.KeyFolder is null && settings.KeyCommand is null
                    ? null
                    : new VolumeKeys(settings.KeyFolder, settings.KeyCommand),
            RequestMemoryBytes = settings.RequestMemory ?? _memory.RequestBytes,
            CacheBytes = _memory.CacheBytes,
            Warn = context.Warn,
        };

    private async Task CloseAsync()
    {
        _core!.Stop();
        _portals?.Dispose();
        _server!.Dispose();
        await Task.WhenAll(_vhost?.CloseAsync(s_lastWrites) ?? Task.CompletedTask, CloseSharesAsync());
        await _chores!.FinishAsync(s_lastWrites);
    }

    private Task CloseSharesAsync() => _shares?.CloseAsync(s_lastWrites) ?? Task.CompletedTask;

    private async Task WriteMetricsAsync(MetricPage page)
    {
        await _session!.WriteMetricsAsync(page);
        _api?.WriteMetrics(page);
        _registration?.WriteMetrics(page);
        _dropped.WriteMetrics(page);
        await _loops!.WriteMetricsAsync(page);
        await _server!.WriteMetricsAsync(page);
        await (_vhost?.WriteMetricsAsync(page) ?? Task.CompletedTask);
        await (_portals?.WriteMetricsAsync(page) ?? Task.CompletedTask);
        await (_shares?.WriteMetricsAsync(page) ?? Task.CompletedTask);
        page.AddUp();
    }
}
