using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Gateways;

/// <summary>A block gateway with the real core, and its guests. The guests end with it.</summary>
internal sealed class GatewayNode(SimulatedCluster cluster, int number, DiskModel model, Action<Exception> failed)
    : SimulatedNode(
        cluster,
        EntityKind.Client,
        (ulong)number + 1300,
        string.Create(CultureInfo.InvariantCulture, $"block.{number}"),
        string.Create(CultureInfo.InvariantCulture, $"block{number}")
    )
{
    // Short, so that a gateway which stands still for a second is taken for dead.
    private static readonly VolumeLockTimes s_times = new()
    {
        Renewal = TimeSpan.FromSeconds(0.5),
        Poll = TimeSpan.FromSeconds(0.2),
        Patience = TimeSpan.FromSeconds(1.2),
        Courtesy = TimeSpan.FromSeconds(0.5),
        ContendedPoll = TimeSpan.FromSeconds(0.2),
        Absence = TimeSpan.FromSeconds(2),
    };

    public GatewayGuests? Guests { get; private set; }

    /// <summary>The volumes as one process sees them; it tells the model whom it fences.</summary>
    /// <param name="node">The process.</param>
    /// <param name="model">The model.</param>
    /// <param name="steps">The store dies after so many operations.</param>
    public static VolumeStore NewStore(SimulatedNode node, DiskModel model, int steps = int.MaxValue)
    {
        var client = new DyingCommand(node.Cluster, node.Cluster.ObjectClients[node], steps)
        {
            Fencing = owner => model.FencedOwners.Add(owner),
        };
        return new VolumeStore(client, node.Loop!.TimeProvider, node.Cluster.NextRandom(), client)
        {
            LockTimes = s_times,
        };
    }

    /// <summary>A core for one life of a process.</summary>
    public static GatewayCore NewCore(SimulatedNode node, DiskModel model) =>
        new(
            HelperLoops.AddTo(NewStore(node, model), node),
            new GatewayOptions(node.Name) { Keys = new TinyContainer(), Cpu = CpuWorker.Inline }
        );

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        Cluster.ObjectClients[this] = new ObjectClient(
            loop,
            transport,
            ClientOptionsFor(instance),
            Cluster.NextRandom()
        );
        GatewayCore core = NewCore(this, model);
        Workload.Watch(core.ResumeAsync(), failed);
        Guests = new GatewayGuests(this, core, model);
        Guests.Start(failed);
    }

    protected override void OnDead()
    {
        Guests = null;
        Cluster.ObjectClients.Remove(this);
    }
}
