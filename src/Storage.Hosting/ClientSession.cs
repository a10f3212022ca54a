using System.Security.Cryptography;
using Google.Protobuf;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Hosting.Flight;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using Storage.Security;
using Storage.Services;
using Storage.Shares;
using Storage.Volumes;

namespace Storage.Hosting;

/// <summary>An object client on a loop of its own, for commands and gateways.</summary>
public sealed class ClientSession : IAsyncDisposable
{
    private readonly bool _ownsThread;
    private readonly List<Task<ClientSession>> _further = []; // locked while it is used
    private readonly CancellationTokenSource _ending = new();
    private Task _auditing = Task.CompletedTask;
    private LoopLoad? _load;
    private bool _isDisposed;

    private ClientSession(LoopThread thread, ObjectClient inner, bool ownsThread)
    {
        Thread = thread;
        _ownsThread = ownsThread;
        Inner = inner;
        Client = new LoopObjectClient(thread.Loop, inner);
    }

    /// <summary>The thread of the client's event loop. Other threads reach the client through it.</summary>
    public LoopThread Thread { get; }

    /// <summary>Where faults get in; null where they may not.</summary>
    public FaultPoints? Faults { get; private init; }

    /// <summary>The client itself; used on the loop only.</summary>
    public ObjectClient Inner { get; }

    /// <summary>The client for any thread.</summary>
    public LoopObjectClient Client { get; private init; }

    /// <summary>Keeps its identity valid; null for a command that has none.</summary>
    public IdentityKeeper? Keeper { get; private init; }

    // Null for a command that has none.
    private IdentityFolder? Identity { get; init; }

    // Makes a daemon's session for the loop of a number; null for a command.
    private Func<int, Task<ClientSession>>? StartFurther { get; set; }

    private ClientSession[] Further
    {
        get
        {
            lock (_further)
            {
                return [.. _further.Where(start => start.IsCompletedSuccessfully).Select(start => start.Result)];
            }
        }
    }

    /// <summary>Whom a command proves to be; null if it has no identity.</summary>
    public Principal? Principal { get; private init; }

    /// <summary>Starts the loop and the client of a command, which looks for a monitor in the background.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="failed">Told of a failure that ended the loop.</param>
    /// <param name="refused">Told why a daemon does not take its identity, or the other way round; may be null.</param>
    public static async Task<ClientSession> OpenAsync(
        ClusterFile cluster,
        Action<Exception> failed,
        Action<string>? refused = null
    )
    {
        IdentityFolder? identity = cluster.OpenIdentity();
        var thread = new LoopThread("client", failed);
        ObjectClient inner = await StartAsync(thread, cluster.MonitorAddresses, null, self =>
            {
                var transport = new TcpTransport(
                    thread.Loop,
                    self,
                    cluster.Fsid,
                    new TcpTransportOptions { Identity = identity }
                );
                transport.Refused += refused;
                return transport;
            })
            .ConfigureAwait(false);
        var session = new ClientSession(thread, inner, ownsThread: true)
        {
            Identity = identity,
            Keeper = identity is null ? null : cluster.KeeperOf(identity),
            Principal = identity?.Current?.Own.Principal,
        };
        session.Keeper?.Map = () => inner.Map;
        session.Keeper?.Start();
        return session;
    }

    /// <summary>Starts the client of a daemon, and waits until it has a map, for a few seconds at most.</summary>
    /// <exception cref="Coding.OperatorException">The monitors belong to another cluster.</exception>
    public static async Task<ClientSession> OpenAsync(
        DaemonContext context,
        DaemonFile file,
        bool withFaults,
        bool isExposed
    )
    {
        var joining = new StartupAdmission(context, file.Fsid);
        LoopThread thread = context.Shared?.Thread ?? new LoopThread("client", context.Fail, context.Warn);
        FaultPoints? faults = withFaults ? new FaultPoints(thread.Loop) : null;
        ObjectClient inner = await StartAsync(
                thread,
                context.Home.MonitorsOf(file),
                context.Shared,
                self => context.NewTransport(thread.Loop, self, joining, faults, isExposed),
                context.Label.Host
            )
            .ConfigureAwait(false);
        var session = new ClientSession(thread, inner, context.Shared is null)
        {
            Faults = faults,
            Identity = context.Home.Identity,
            Keeper = context.NewKeeper(() => inner.Map),
        };
        session.StartFurther = async number =>
        {
            var its = new LoopThread($"client {number}", context.Fail, context.Warn);
            FaultPoints? followed = faults is null ? null : new FaultPoints(its.Loop);
            ObjectClient client = await StartAsync(
                    its,
                    context.Home.MonitorsOf(file),
                    null,
                    self => context.NewTransport(its.Loop, self, joining, followed, isExposed: false),
                    context.Label.Host,
                    inner.Map
                )
                .ConfigureAwait(false);
            await its.InvokeAsync(new GatewaySampler(context.Recorder, its.Loop, client).Start).ConfigureAwait(false);
            await thread.InvokeAsync(() => faults?.Lead(followed!)).ConfigureAwait(false);
            return new ClientSession(its, client, ownsThread: true);
        };
        session.Keeper.Start();
        session._auditing = context.RunAuditAsync(
            report => session.ReportAsync(report, TimeSpan.FromSeconds(2)),
            session._ending.Token
        );
        await thread.InvokeAsync(new GatewaySampler(context.Recorder, thread.Loop, inner).Start).ConfigureAwait(false);
        await joining.AwaitAsync(thread, () => inner.Map is not null).ConfigureAwait(false);
        return session;
    }

    /// <summary>A client in a daemon that is none, under the daemon's identity.</summary>
    /// <param name="context">The daemon.</param>
    /// <param name="cluster">The cluster.</param>
    /// <param name="failed">Told of a failure that ended the client's loop. All calls then fail with an
    /// <see cref="IOException"/>. Without it, such a failure ends the daemon.</param>
    public static async Task<ClientSession> OpenInsideAsync(
        DaemonContext context,
        ClusterFile cluster,
        Action<Exception>? failed = null
    )
    {
        var thread = new LoopThread("client", failed ?? context.Fail);
        ObjectClient inner = await StartAsync(thread, cluster.MonitorAddresses, null, self => new TcpTransport(
            thread.Loop,
            self,
            cluster.Fsid,
            new TcpTransportOptions { Identity = context.Home.Identity }
        ));
        return new ClientSession(thread, inner, ownsThread: true)
        {
            Identity = context.Home.Identity,
            Client = failed is null ? new(thread.Loop, inner) : new(thread.Calls, inner),
        };
    }

    /// <summary>Starts one more loop of a daemon, with a client of its own. It ends with this session. For any thread.
    /// </summary>
    /// <param name="number">The loop's number, from 1.</param>
    /// <exception cref="ObjectDisposedException">This session has ended.</exception>
    public Task<ClientSession> StartFurtherAsync(int number)
    {
        lock (_further)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            _further.Add(Task.Run(() => StartFurther!(number)));
            return _further[^1];
        }
    }

    /// <summary>Makes a client of the admin API for a process that lives long: it connects again when the certificate
    /// has been renewed, and follows the monitors. It can be used once there is a map.</summary>
    public MapAdmin NewAdmin() => new(Inner, Identity);

    /// <summary>Makes the services of this client; they are used on its loop.</summary>
    /// <param name="name">How others see the process.</param>
    /// <param name="admin">Gives the monitors' admin API, on any thread.</param>
    /// <param name="waiting">Told whom an operation waits for; may be null.</param>
    /// <param name="store">The volumes, where the process has a store of them already.</param>
    /// <param name="keys">Passphrases of volumes; null for none.</param>
    public ClusterServices NewServices(
        string name,
        Func<AdminClient> admin,
        Action<string>? waiting = null,
        VolumeStore? store = null,
        IVolumeKeys? keys = null
    ) =>
        new(
            new ServiceContext
            {
                Store = store
                    ?? new VolumeStore(Inner, Thread.Loop.TimeProvider, NewRandom(), new AdminVolumeAuthority(admin))
                    {
                        Waiting = waiting,
                    },
                SharedClient = Client,
                Admin = admin,
                Monitors = MonitorCalls.Of(Inner),
                Name = name,
                Identity = Principal,
                Keys = keys,
                CallShareServer = CallShareServerAsync,
                RootCertificate = () => Identity?.Current?.Trust.Roots ?? [],
            }
        );

    /// <summary>Gives the monitors entries for the audit log, from any thread.</summary>
    /// <returns>False if they have not confirmed that in time.</returns>
    public Task<bool> ReportAsync(AuditReportRequest report, TimeSpan patience) =>
        Thread.InvokeAsync(async () =>
            Inner.Map?.Level < FormatLevel.Audit // there is no audit log yet
            || await MonitorCalls.Of(Inner).TryCallAsync("AuditReport", report.ToByteArray(), patience) is not null
        );

    /// <summary>Adds how a gateway fares with the OSDs, on all its loops together.</summary>
    public async Task WriteMetricsAsync(MetricPage page)
    {
        ClientSession[] all = [this, .. Further];
        (int Pending, TimeSpan Longest, TimeSpan Worked)[] each = await Task.WhenAll(
            all.Select(one =>
                one.Thread.InvokeAsync(() =>
                    Task.FromResult((one.Inner.OperationsPending, one.Inner.LongestWait, one.ReadWork()))
                )
            )
        );
        for (int loop = 0; loop < each.Length; loop++)
        {
            LoadMetrics.WriteLoop(page, loop, each[loop].Worked);
        }

        page.Gauge("storage_gateway_loops_running", "Loops that have started").Add(all.Length);
        page.Gauge("storage_gateway_queue_operations", "Operations that wait for an OSD")
            .Add(each.Sum(one => one.Pending));
        page.Gauge("storage_gateway_longest_wait_seconds", "Of any operation, within about the last half minute")
            .Add(each.Max(one => one.Longest).TotalSeconds);
    }

    /// <summary>Completes when each further loop has had a turn. For any thread.</summary>
    public Task VisitFurtherLoopsAsync() =>
        Task.WhenAll(Further.Select(one => one.Thread.InvokeAsync(static () => { })));

    /// <summary>The CPU time that the client's loop has used; called on that loop.</summary>
    public TimeSpan ReadWork() => (_load ??= new LoopLoad(Thread.Loop)).Worked;

    private async Task<byte[]> CallShareServerAsync(
        string holder,
        RelayRequest request,
        byte[] call,
        CancellationToken cancellation
    )
    {
        using NbdGuard? guard = Identity is { AllowsPlain: false } ? new NbdGuard(Identity, () => Inner.Map) : null;
        return await SingleCall.RunAsync(
            handler => NbdShareCall.ConnectAsync(Thread.Loop, Inner.Map!, holder, request, guard?.Context, handler),
            call,
            cancellation
        );
    }

    private static async Task<ObjectClient> StartAsync(
        LoopThread thread,
        IReadOnlyList<NodeAddress> monitors,
        SharedLoop? shared,
        Func<PeerIdentity, TcpTransport> connect,
        string? host = null,
        ClusterMap? map = null
    )
    {
        try
        {
            return await thread
                .InvokeAsync(() =>
                {
                    TcpTransport transport = connect(new PeerIdentity(EntityKind.Client, RandomId(), RandomId()));
                    var options = new ClientOptions
                    {
                        MonitorAddresses = monitors,
                        ClientId = transport.Self.Id,
                        Location = Environment.GetEnvironmentVariable("STORAGE_SITE") ?? host,
                    };
                    var client = new ObjectClient(
                        thread.Loop,
                        shared?.Join(transport) ?? transport,
                        options,
                        NewRandom()
                    );
                    transport.Map = () => client.Map;
                    if (map is not null)
                    {
                        client.Seed(map);
                    }

                    return Task.FromResult(client);
                })
                .ConfigureAwait(false);
        }
        catch when (shared is null)
        {
            thread.Dispose();
            throw;
        }
    }

    /// <summary>A number that no other process draws.</summary>
    public static ulong RandomId() => BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)) | 1;

    /// <summary>A source of jitter.</summary>
    public static Random NewRandom() => new(BitConverter.ToInt32(RandomNumberGenerator.GetBytes(4)));

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        lock (_further)
        {
            _isDisposed = true;
        }

        await _ending.CancelAsync().ConfigureAwait(false);
        await _auditing.ConfigureAwait(false);

        // Whoever has asked for a loop is told if it could not start.
        await ((Task)Task.WhenAll(_further)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        foreach (ClientSession further in Further)
        {
            await further.DisposeAsync().ConfigureAwait(false);
        }

        if (Keeper is not null)
        {
            await Keeper.DisposeAsync().ConfigureAwait(false);
        }

        await Thread.InvokeAsync(Inner.Dispose).ConfigureAwait(false);
        if (_ownsThread)
        {
            Thread.Dispose();
        }
    }
}
