using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Messaging;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Clusters;

/// <summary>A gateway with a guest that has a volume open, and an operator at it who removes and shrinks that
/// volume.</summary>
internal sealed class GuestNode(SimulatedCluster cluster, int number, Action<Exception> failed)
    : SimulatedNode(
        cluster,
        EntityKind.Client,
        (ulong)number + 700,
        string.Create(CultureInfo.InvariantCulture, $"guest.{number}"),
        string.Create(CultureInfo.InvariantCulture, $"guest{number}")
    )
{
    public GuestWorkload? Workload { get; private set; }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var client = new ObjectClient(loop, transport, ClientOptionsFor(instance), Cluster.NextRandom());
        Cluster.ObjectClients[this] = client;
        Workload = new GuestWorkload(Cluster, Name, loop, client, Cluster.NextRandom());
        Workload.Start(failed);
    }

    protected override void OnDead()
    {
        Workload = null;
        Cluster.ObjectClients.Remove(this);
    }
}
