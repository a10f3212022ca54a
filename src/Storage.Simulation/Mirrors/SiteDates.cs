using Storage.Client;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Mirrors;

/// <summary>Lets the model order what a guest has seen, and the moments that the sites have dated. The sites' time may
/// go back, as when they first learn the monitors' time, and the model's dates never do.</summary>
internal sealed class SiteDates(ClientNode node)
{
    private readonly TimeProvider _time = node.Client!.TimeOn(node.Loop!.TimeProvider);
    private DateTimeOffset _latest;

    /// <summary>The latest date that the sites have read so far, without steps.</summary>
    public DateTimeOffset Read()
    {
        DateTimeOffset now = WithoutSteps(_time.GetUtcNow());
        return _latest = now > _latest ? now : _latest;
    }

    /// <summary>Takes the steps out of a date. Clocks are stepped by whole days, and a run is far shorter.</summary>
    public DateTimeOffset WithoutSteps(DateTimeOffset time) =>
        time.AddDays(Math.Round((node.Cluster.Loop.TimeProvider.GetUtcNow() - time).TotalDays));
}
