using System.Globalization;
using System.Net;
using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Gateways;
using Storage.Simulation.Processes;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>A block gateway that serves targets with the real core, directory, paths and reservations.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="portal">Its portal's id, from 1.</param>
/// <param name="all">All gateways, this one included.</param>
/// <param name="failed">Told of what no host expects.</param>
internal sealed class TargetNode(
    SimulatedCluster cluster,
    ushort portal,
    IReadOnlyList<TargetNode> all,
    Action<Exception> failed
)
    : SimulatedNode(
        cluster,
        EntityKind.Client,
        1400UL + portal,
        string.Create(CultureInfo.InvariantCulture, $"block.{portal}"),
        string.Create(CultureInfo.InvariantCulture, $"block{portal}")
    ),
        IPortals
{
    // Short, so that a gateway which stands still for less than two seconds is taken for dead.
    private static readonly VolumeLockTimes s_times = new()
    {
        Renewal = TimeSpan.FromSeconds(0.4),
        Poll = TimeSpan.FromSeconds(0.2),
        Beat = TimeSpan.FromSeconds(0.25),
        PathSilence = TimeSpan.FromSeconds(1.5),
        Patience = TimeSpan.FromSeconds(2.5),
        Courtesy = TimeSpan.FromSeconds(0.5),
        Absence = TimeSpan.FromSeconds(2),
    };

    private GatewayCore? _core;

    // The portals never change here, not even when a gateway dies: hosts have to get by with what gateways tell them.
    event Action? IPortals.Changed
    {
        add { }
        remove { }
    }

    public ushort Portal => portal;

    public Action<Exception> Failed => failed;

    /// <summary>What its present life serves; null while it is dead.</summary>
    public TargetGateway? Targets { get; private set; }

    /// <summary>The volumes as one process sees them.</summary>
    /// <param name="node">The process.</param>
    /// <param name="call">How it calls gateways; null if it cannot.</param>
    public static VolumeStore NewStore(SimulatedNode node, GatewayCall? call = null)
    {
        var client = new DyingCommand(node.Cluster, node.Cluster.ObjectClients[node], int.MaxValue);
        return new VolumeStore(client, node.Loop!.TimeProvider, node.Cluster.NextRandom(), client)
        {
            LockTimes = s_times,
            CallGateway = call,
        };
    }

    /// <summary>A core for one life of a process.</summary>
    public static GatewayCore NewCore(SimulatedNode node, GatewayCall? call = null) =>
        new(
            HelperLoops.AddTo(NewStore(node, call), node),
            new GatewayOptions(node.Name)
            {
                Address = node.Name,
                Keys = new TinyContainer(),
                Cpu = CpuWorker.Inline,
                Warn = text => node.Cluster.Trace.Add(TraceKind.Complete, node.Name, node.Cluster.Loop.Now, text),
            }
        );

    TargetPortal IPortals.Own(TargetProtocol protocol) => new(portal, Name, IPAddress.Loopback, portal, IsUp: true);

    IReadOnlyList<TargetPortal> IPortals.All(TargetProtocol protocol) =>
        [.. all.Select(IPortals (gateway) => gateway).Select(gateway => gateway.Own(protocol))];

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        Cluster.ObjectClients[this] = new ObjectClient(
            loop,
            transport,
            ClientOptionsFor(instance),
            Cluster.NextRandom()
        );
        _core = NewCore(this, (address, volume, _) => CallAsync(loop, address, volume));
        Targets = new TargetGateway(_core, new StoredTargetDirectory(_core.Store, _core.Options.Warn), this);
        Workload.Watch(_core.ResumeAsync(), failed);
    }

    protected override void OnDead()
    {
        (_core, Targets) = (null, null);
        Cluster.ObjectClients.Remove(this);
    }

    // A gateway that runs inspects the volume, which makes it look at the lock. Only a dead one refuses the call.
    private async ValueTask<bool> CallAsync(NodeLoop own, string address, VolumeName volume)
    {
        TargetNode called = all.First(gateway => gateway.Name == address);
        GatewayCore? core = called._core;
        called.Loop!.Post(
            _ => Workload.Watch(core!.InspectAsync(volume.ToString(), new(Name, []), default).AsTask(), failed),
            null
        );
        await Task.Delay(TimeSpan.FromMilliseconds(called.IsPaused ? 500 : 2), own.TimeProvider);
        return core is not null;
    }
}
