using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor;
using Storage.Monitor.Core;
using Storage.Simulation.Checking;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using AdminRequest = Storage.Rpc.Admin.AdminRequest;

namespace Storage.Simulation.Clusters;

/// <summary>A monitor with its log.</summary>
#pragma warning disable CA1001 // the disk is memory, outlives every process, and its Dispose does nothing
internal sealed class MonitorNode : SimulatedNode
#pragma warning restore CA1001
{
    private readonly IReadOnlyList<MonitorInfo> _first;
    private MemoryRaftStorage _disk = new();
    private NodeLoop? _loop;
    private bool _isRetired;

    /// <param name="cluster">The run.</param>
    /// <param name="info">What the map says, or will say, of it.</param>
    /// <param name="first">The members that its folder was made with.</param>
    public MonitorNode(SimulatedCluster cluster, MonitorInfo info, IReadOnlyList<MonitorInfo> first)
        : base(cluster, EntityKind.Monitor, info.Id, "mon." + info.Name, info.Address.Host)
    {
        Info = info;
        _first = first;
        MonitorStore.BootstrapRaft(_disk, Options());
    }

    public MonitorInfo Info { get; }

    /// <summary>The daemon; null while it does not run.</summary>
    public MonitorDaemon? Daemon { get; private set; }

    /// <summary>Its Raft log, as it is durable.</summary>
    public MemoryRaftStorage Disk => _disk;

    /// <summary>How its disk behaves; this outlives its processes.</summary>
    public MonitorDiskState DiskState { get; set; }

    /// <summary>Raft messages that reached it, in all its lives.</summary>
    public long Heard { get; private set; }

    /// <summary>Puts an older copy in the place of its log, while it does not run.</summary>
    public void Restore(MemoryRaftStorage copy)
    {
        Note($"goes back to a log that ends at {copy.DurableIndex}");
        _disk = copy;
    }

    /// <summary>Asks the daemon as the command line does.</summary>
    /// <param name="request">The request.</param>
    /// <param name="within">How long to wait.</param>
    /// <param name="clock">Whose time that is.</param>
    /// <returns>The reply.</returns>
    /// <exception cref="RefusedException">It does not run (Unavailable), or refuses.</exception>
    /// <exception cref="TimeoutException">No answer: also where it died just before it would have answered.</exception>
    public async Task<ReadOnlyMemory<byte>> AskAsync(AdminRequest request, TimeSpan within, TimeProvider clock)
    {
        (MonitorDaemon? daemon, NodeLoop? loop) = (Daemon, _loop);
        if (daemon is null)
        {
            throw new RefusedException(RefusalReason.Unavailable, $"{Name} does not run");
        }

        ReadOnlyMemory<byte> reply = await daemon
            .HandleAdminAsync(request, Principal.Anybody, CancellationToken.None)
            .AsTask()
            .WaitAsync(within, clock);
        return loop!.IsAlive ? reply : throw new TimeoutException($"{Name} died before its answer left");
    }

    protected override IMessageWatch CreateWatch() => new RaftMessageWatch(this, (peer, type, body) =>
        {
            Heard += type == MessageType.Raft ? 1 : 0;
            Cluster.Downs.OnReceiving(this, peer, type, body);
        });

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        _loop = loop;
        var storage = new NodeRaftStorage(loop, _disk, Cluster.Coverage, () => DiskState);
        Daemon = new MonitorDaemon(
            loop,
            transport,
            storage,
            Options() with
            {
                DiskWorker = storage,
            },
            Cluster.NextRandom(),
            loop.TimeProvider,
            logger
        )
        {
            Failed = OnFailed,
        };
        try
        {
            Daemon.Start();
        }
        catch (InvalidOperationException e) when (!Cluster.IsMember(this))
        {
            OnFailed(e);
        }
    }

    protected override bool MayStart => !_isRetired;

    // The cluster has removed it, and it knows. The process ends, and nobody starts it again.
    private void OnFailed(Exception reason)
    {
        if (Cluster.IsMember(this))
        {
            throw new SimulationFailedException($"{Name} ends though it is a member: {reason.Message}");
        }

        Note("learns that it was removed");
        Cluster.Coverage.Count("mon.learned_of_removal");
        _isRetired = true;
        Cluster.Loop.Post(_ => Crash(), null);
    }

    protected override void OnDead()
    {
        Daemon = null;
        _disk.Crash(Cluster.NextRandom());
    }

    private MonitorOptions Options() =>
        new()
        {
            Fsid = Cluster.Fsid,
            Id = Info.Id,
            Monitors = _first,
            Level = Level,
            SnapshotEntries = 60,
            RetainedEntries = 10,
            RaftAppendBytes = Cluster.Scenario.RaftAppendBytes,
            SnapshotPartBytes = 1000,
            FoundingSettings = GrowthStage.SettingsOf(Cluster.Scenario),
            Policy = GrowthStage.Fit(
                new MonitorPolicy
                {
                    DownOutInterval = TimeSpan.FromSeconds(7),
                    // The seed makes some disks of the one class more than four times as slow as others.
                    SlowDiskLatency =
                        TimeSpan.FromMilliseconds(15)
                        + (3 * Cluster.Scenario.CommitLatency)
                        + Cluster.Scenario.ReadLatency,
                    BarrierVolumes = 1 << (Cluster.Fsid.ToByteArray()[0] % 4),
                },
                Cluster.Scenario
            ),
        };
}
