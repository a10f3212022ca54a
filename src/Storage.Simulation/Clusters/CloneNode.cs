using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Messaging;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Clusters;

/// <summary>Who makes clones of clones; never dies, though its commands do.</summary>
internal sealed class CloneNode(SimulatedCluster cluster, int number, Action<Exception> failed)
    : SimulatedNode(
        cluster,
        EntityKind.Client,
        (ulong)number + 800,
        string.Create(CultureInfo.InvariantCulture, $"cloner.{number}"),
        string.Create(CultureInfo.InvariantCulture, $"cloner{number}")
    )
{
    public CloneWorkload? Workload { get; private set; }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var client = new ObjectClient(loop, transport, ClientOptionsFor(instance), Cluster.NextRandom());
        Cluster.ObjectClients[this] = client;
        Workload = new CloneWorkload(Cluster, Name, loop, client, Cluster.NextRandom());
        Workload.Start(failed);
    }

    protected override void OnDead() => Cluster.ObjectClients.Remove(this);
}
