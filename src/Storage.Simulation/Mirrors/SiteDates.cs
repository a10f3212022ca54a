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

    /// <summary>Forgets the dates of the first operations, which may be those of the machine's own clock. If that is
    /// ahead, all later dates would be the same for long, and the model could not order them.</summary>
    public void Begin() => _latest = default;

    /// <summary>Waits until the sites' time has made up for going back. No moment is dated after <see cref="Read"/>
    /// before that, however well the mirrors work.</summary>
    public Task MakeUpAsync() =>
        _latest - WithoutSteps(_time.GetUtcNow()) is { Ticks: > 0 } lead
            ? Task.Delay(lead, node.Loop!.TimeProvider)
            : Task.CompletedTask;

    /// <summary>Takes the steps out of a date. Clocks are stepped by whole days, and a run is far shorter.</summary>
    public DateTimeOffset WithoutSteps(DateTimeOffset time) =>
        time.AddDays(Math.Round((node.Cluster.Loop.TimeProvider.GetUtcNow() - time).TotalDays));
}
