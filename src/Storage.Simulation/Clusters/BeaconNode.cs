using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Simulation.Processes;

namespace Storage.Simulation.Clusters;

/// <summary>A gateway as the monitors see it: it reports, and serves nobody. A life of the older build is
/// silent.</summary>
internal sealed class BeaconNode(SimulatedCluster cluster, int number)
    : SimulatedNode(cluster, EntityKind.Client, 0, $"nbd.gateway{number}:10809", $"gateway{number}")
{
    private GatewayBeacon? _beacon;

    /// <summary>Whether it runs a build that reports.</summary>
    public bool Reports => _beacon is not null;

    /// <summary>Announces its end.</summary>
    /// <returns>Whether the monitors have confirmed it.</returns>
    public Task<bool> StopAsync()
    {
        Task<bool> stopped = null!;
        Loop!.Run(_ => stopped = _beacon!.StopAsync(), null);
        return stopped;
    }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var options = ClientOptionsFor(instance);
        var client = new ObjectClient(loop, transport, options, Cluster.NextRandom());
        if (Level >= FormatLevel.Gateways)
        {
            _beacon = new GatewayBeacon(client, new GatewayReport(Name, Host, $"{Host}:10809", "simulated"));
            _beacon.Start();
        }
    }

    protected override void OnDead() => _beacon = null;
}
