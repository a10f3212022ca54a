using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Messaging;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Clusters;

/// <summary>A gateway with one volume of a group, and an operator at it who takes snapshots of the group.</summary>
internal sealed class GroupNode(SimulatedCluster cluster, int number, DependentWrites writes, Action<Exception> failed)
    : SimulatedNode(
        cluster,
        EntityKind.Client,
        (ulong)number + 900,
        string.Create(CultureInfo.InvariantCulture, $"grouper.{number}"),
        string.Create(CultureInfo.InvariantCulture, $"grouper{number}")
    )
{
    public GroupWorkload? Workload { get; private set; }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var client = new ObjectClient(loop, transport, ClientOptionsFor(instance), Cluster.NextRandom());
        Cluster.ObjectClients[this] = client;
        Workload = new GroupWorkload(Cluster, Name, number, writes, loop, client, Cluster.NextRandom());
        Workload.Start(failed);
    }

    protected override void OnDead()
    {
        Workload = null;
        Cluster.ObjectClients.Remove(this);
    }
}
