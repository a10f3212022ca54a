using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Consensus;
using Storage.Daemons.Flight;
using Storage.Daemons.Monitors;
using Storage.Daemons.Web;
using Storage.Hosting;
using Storage.Hosting.Faults;
using Storage.Hosting.Folders;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.MirrorTransport;
using Storage.Monitor;
using Storage.Monitor.Admin;
using Storage.Reactor;
using Storage.Reactor.Files;
using Storage.Security;

namespace Storage.Daemons;

/// <summary>A monitor as a process: its loop, its Raft log, its messenger and its admin API.</summary>
public sealed class MonitorProcess(
    DaemonContext context,
    string folder,
    MonitorOptions options,
    DaemonLogging logging,
    string? faultFolder,
    Func<ClusterObserver, RequestDelegate> dashboard
) : IDaemon
{
    private readonly Dismissal _dismissal = new(folder, TimeProvider.System, context.Warn);
    private volatile bool _hasStarted;
    private FaultSocket? _faults;
    private DaemonWeb? _web;
    private ClusterObserver? _view;
    private MirrorService? _mirrors;
    private IdentityKeeper? _keeper;
    private LoopThread? _thread;
    private IRaftStorage? _storage;
    private DiskThread? _disk;
    private MonitorDaemon? _daemon;
    private MonitorAdminServer? _admin;

    /// <inheritdoc/>
    public async Task StartAsync(CancellationToken cancellation)
    {
        _dismissal.RequireMember();
        string[] hosts = options.BindHost is { } bind
            ? [bind]
            : [options.Self.Address.Host, options.Self.AdminAddress.Host];
        await ListenAddresses.AwaitAsync(context, hosts, cancellation).ConfigureAwait(false);
        var joining = new StartupAdmission(context, options.Fsid);
        _thread = new LoopThread(context.Name, context.Fail, context.Warn);
        _storage = MonitorStore.OpenRaft(folder, options);
        _disk = new DiskThread(_thread.Loop);
        context.Web = WebPort.Open(
            context,
            options.Self.AdminAddress,
            options.BindHost,
            PortLayout.WebAddressOf(options.Self.Address, options.Self.AdminAddress)
        );
        FaultPoints? points = faultFolder is null ? null : new FaultPoints(_thread.Loop) { IsMonitor = true };
        _daemon = await _thread
            .InvokeAsync(() =>
            {
                var self = new PeerIdentity(EntityKind.Monitor, options.Id, ClientSession.RandomId());
                TcpTransport transport = context.NewTransport(_thread.Loop, self, joining, points);
                var daemon = new MonitorDaemon(
                    _thread.Loop,
                    transport,
                    _storage,
                    options with
                    {
                        Instance = self.Instance,
                        Label = context.Label,
                        IsOnInstalledNode = context.Home.Node is not null && DaemonUser.AreUsedIn(context.Home.Folder),
                        Place =
                            $"host {context.Label.Host}, folder {folder}"
                            + (Machine.Disks.Disk.Holding(folder) is { } disk ? $", device {disk.Description}" : ""),
                        Reserve = new ReserveFile(folder, 4 * FileRaftStorage.DefaultSegmentBytes),
                        CheckOtherFiles = findings =>
                            FolderCheck.Run(
                                folder,
                                context.Home,
                                () =>
                                    MonitorStore.Read(folder) is var now
                                    && (now.Fsid, now.Id) == (options.Fsid, options.Id),
                                findings
                            ),
                        DiskWorker = points is null ? _disk : new FaultyDiskWorker(_disk, points, _thread.Loop),
                    },
                    ClientSession.NewRandom(),
                    TimeProvider.System,
                    context.Log
                )
                {
                    Failed = failure => OnFailed(failure, joining),
                    Mirrors = Monitor.Status.MirrorHealth.Unchecked,
                };
                transport.Map = () => daemon.Map;
                transport.Disowned += (_, why) => _dismissal.OnRefused(why);
                Start(daemon);
                new MonitorSampler(context.Recorder, _thread.Loop, daemon).Start();
                return Task.FromResult(daemon);
            })
            .ConfigureAwait(false);
        DaemonHome home = context.Home;
        _keeper = context.NewKeeper(() => _daemon.Map);
        _keeper.Chore = ending => home.HoldAuthorityAsync(_keeper, ending);
        _keeper.Start();
        _view = new ClusterObserver(context, folder, _daemon) { TakesFaults = faultFolder is not null };
        _daemon.LoginRefused = (who, from, why) => context.Audit.AddRefusedLogin("admin", who, from, why);
        _daemon.PoolGuard = new DependentsGuard(_view);
        _admin = await MonitorAdminServer
            .StartAsync(
                _daemon,
                options.BindHost is { } host
                    ? options.Self.AdminAddress with
                    {
                        Host = host,
                    }
                    : options.Self.AdminAddress,
                _daemon.Clock,
                logging.Apply,
                new AdminTls(home.Identity, home.Certificate is { } pem ? new ServerCertificate(pem, pem) : null)
                {
                    Refused = _daemon.LoginRefused,
                },
                CancellationToken.None
            )
            .ConfigureAwait(false);
        ServeWeb(_daemon, _thread, _view);
        _faults = points is null ? null : FaultSocket.TryStart(context, _thread, points, faultFolder!);
        await joining.AwaitAsync(_thread, () => _daemon.LeaderId != 0).ConfigureAwait(false);
        _hasStarted = true;
        context.Log.LogInformation(
            "{Daemon} listens on {Address}, admin API on {Admin}",
            context.Name,
            options.Self.Address,
            options.Self.AdminAddress
        );
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (_mirrors is not null)
        {
            await _mirrors.DisposeAsync().ConfigureAwait(false);
        }

        if (_web is not null)
        {
            await _web.DisposeAsync().ConfigureAwait(false);
        }

        if (_view is not null)
        {
            await _view.DisposeAsync().ConfigureAwait(false);
        }

        if (_keeper is not null)
        {
            await _keeper.DisposeAsync().ConfigureAwait(false);
        }

        if (_faults is not null)
        {
            await _faults.DisposeAsync().ConfigureAwait(false);
        }

        if (_admin is not null)
        {
            await _admin.DisposeAsync().ConfigureAwait(false);
        }

        if (_daemon is not null)
        {
            await _thread!.InvokeAsync(_daemon.StopAsync).ConfigureAwait(false);
        }

        _disk?.Dispose();
        _thread?.Dispose();
        (_storage as IDisposable)?.Dispose();
    }

    private void Start(MonitorDaemon daemon)
    {
        try
        {
            daemon.Start();
        }
        catch (MonitorRemovedException e)
        {
            _dismissal.OnRemoved(e);
            throw;
        }
        catch (RaftStorageCorruptException e)
        {
            throw new OperatorException(
                $"{e.Message} If the other monitors have a quorum, run 'storage mon rm {daemon.Name}' and add a new "
                    + "monitor. Otherwise stop them, and run 'storage mon rebuild --from-osds'.",
                e
            );
        }
    }

    // A removal is no failure: the process ends in order, so that systemd does not start it again.
    private void OnFailed(Exception failure, StartupAdmission joining)
    {
        if (failure is MonitorRemovedException removal)
        {
            _dismissal.OnRemoved(removal);
            if (_hasStarted && context.AskToStop is not null)
            {
                return;
            }
        }

        joining.Fail(failure);
    }

    private void ServeWeb(MonitorDaemon daemon, LoopThread thread, ClusterObserver view)
    {
        view.Start(_dismissal);
        _mirrors = new MirrorService(view, daemon);
        _mirrors.Start();
        var metrics = new MonitorMetrics(view, daemon, thread, _mirrors);
        RequestDelegate pages = dashboard(view); // at once, since it records graphs before anybody looks
        _web = new DaemonWeb(context, () => daemon.Map)
        {
            Metrics = metrics.WriteAsync,
            CephMetrics = metrics.WriteAsCephAsync,
            FindTargets = async () =>
            {
                await view.FindTargetsAsync(CancellationToken.None);
                return view.Targets.All;
            },
            Rest = call =>
                call.Request.Path == "/metrics/targets" ? metrics.ListTargetsAsync(call)
                : call.Request.Path.StartsWithSegments(PeerLink.Route) ? _mirrors.ServeAsync(call)
                : pages(call),
        }.Start();
    }
}
