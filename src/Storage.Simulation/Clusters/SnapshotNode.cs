using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Messaging;
using Storage.Simulation.Histories;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Clusters;

/// <summary>Who takes and removes snapshots, in a third of the runs those of a volume too; never dies.</summary>
internal sealed class SnapshotNode(SimulatedCluster cluster, History history, Action<Exception> failed)
    : SimulatedNode(cluster, EntityKind.Client, 1_000, "snapshots", "snapshots")
{
    private SnapshotWorkload? _objects;
    private VolumeSnapshotWorkload? _volume;

    /// <summary>Whether a snapshot is being taken or removed, or a volume that has some.</summary>
    public bool IsBusy => _objects is { IsRunning: true } || _volume is { IsRunning: true };

    /// <summary>Ends with what is under way.</summary>
    public void Stop()
    {
        _objects!.Stop();
        _volume?.Stop();
    }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var client = new ObjectClient(loop, transport, ClientOptionsFor(instance), Cluster.NextRandom());
        Cluster.ObjectClients[this] = client;
        _objects = new SnapshotWorkload(Cluster, loop, client, history, Cluster.NextRandom());
        _objects.Start(failed);
        Random draws = Cluster.NextRandom();
        if (draws.Next(3) == 0 && !Cluster.Scenario.BeyondRedundancy)
        {
            _volume = new VolumeSnapshotWorkload(Cluster, loop, client, draws);
            _volume.Start(failed);
        }
    }

    protected override void OnDead() => Cluster.ObjectClients.Remove(this);
}
