using Storage.Simulation.Clusters;

namespace Storage.Simulation.Gateways;

/// <summary>The part of a run in which block gateways serve a volume.</summary>
internal interface IGatewayStage
{
    /// <summary>The gateways, for faults to hit.</summary>
    IReadOnlyList<SimulatedNode> Gateways { get; }

    /// <summary>The faults have ended.</summary>
    void Stop();

    /// <summary>Waits for the gateways' clients to end, then checks and removes the volume.</summary>
    void Finish(TimeSpan deadline);
}
