using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.Monitor;
using Storage.Monitor.Admin;
using Storage.Reactor;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Monitor.Tests;

/// <summary>A monitor on a loop of its own that serves the admin API on a free loopback port.</summary>
internal sealed class LiveMonitor : IAsyncDisposable
{
    public static readonly Guid Fsid = new(9, 9, 9, 1, 2, 3, 4, 5, 6, 7, 8);
    private readonly ReactorLoop _loop = new();
    private readonly Thread _thread;
    private MemoryRaftStorage? _storage;
    private MonitorDaemon? _daemon;
    private MonitorAdminServer? _server;

    private LiveMonitor() => _thread = _loop.RunOnThread("monitor");

    public string Address => new Uri(_server!.Urls.Single()).Authority;

    public ClusterMap? Map => _daemon!.Map;

    /// <summary>Starts one of several monitors, whose others do not run.</summary>
    /// <param name="monitors">How many the cluster has.</param>
    /// <param name="after">One that has ended, whose Raft log it goes on with.</param>
    /// <param name="tls">Its identity; null for plain text.</param>
    public static async Task<LiveMonitor> StartAsync(int monitors = 1, LiveMonitor? after = null, AdminTls? tls = null)
    {
        var live = new LiveMonitor();
        var options = new MonitorOptions
        {
            Fsid = Fsid,
            Id = 1,
            AdminTimeout = TimeSpan.FromMinutes(5), // longer than clients need to start
            Monitors =
            [
                .. Enumerable
                    .Range(1, monitors)
                    .Select(id => new MonitorInfo((ulong)id, $"m{id}", new NodeAddress($"mon{id}", 6789), default)),
            ],
        };
        MemoryRaftStorage storage = live._storage = after?._storage ?? new MemoryRaftStorage();
        if (after is null)
        {
            MonitorStore.BootstrapRaft(storage, options);
        }

        var started = new TaskCompletionSource<MonitorDaemon>(TaskCreationOptions.RunContinuationsAsynchronously);
        live._loop.Post(
            static start => ((Action)start!)(),
            () =>
            {
                var network = new MemoryNetwork(live._loop, new Random(1));
                var self = new PeerIdentity(EntityKind.Monitor, options.Id, 1);
                var daemon = new MonitorDaemon(
                    live._loop,
                    network.CreateTransport(options.Self.Address.Host, self, Fsid),
                    storage,
                    options,
                    new Random(1),
                    tls is null ? null : TimeProvider.System
                );
                daemon.Start();
                started.SetResult(daemon);
            }
        );
        live._daemon = await started.Task;
        live._server = await MonitorAdminServer.StartAsync(live._daemon, new NodeAddress("localhost", 0), tls: tls);
        return live;
    }

    public async ValueTask DisposeAsync()
    {
        await _server!.DisposeAsync();
        var stopped = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _loop.Post(
            static stop => ((Action)stop!)(),
            () =>
            {
                _daemon!.Stop();
                stopped.SetResult();
            }
        );
        await stopped.Task;
        _loop.Stop();
        _thread.Join();
        _loop.Dispose();
    }
}
