using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Monitor.Sickness;

namespace Storage.Monitor.Quorum;

/// <summary>Probes the leader's links to the other monitors, which carry every change of the map. A former leader goes
/// on while one of its links is bad. Otherwise it would seem sound, and could be handed leadership again.</summary>
internal sealed class QuorumLinks(MonitorContext context, MonitorRoster roster)
{
    private readonly LinkProbes _probes = new(context.Loop, context.Transport, EntityKind.Monitor);

    /// <inheritdoc cref="LinkProbes.AreMostBad"/>
    public bool AreMostBad => _probes.AreMostBad;

    /// <summary>A line of health for each bad link.</summary>
    public IEnumerable<string> Describe() =>
        _probes.Bad.Select(link =>
            $"the link from mon.{context.Name} to mon.{roster.NameOf(link.Peer)} {BadLinks.Describe(link.Condition)}"
        );

    public void Tick()
    {
        if (_probes.IsDue)
        {
            bool probes =
                context.Map?.Level >= FormatLevel.SickDisks && (context.Leader.IsLeading || _probes.Bad.Count > 0);
            _probes.Tick([
                .. from monitor in roster.Monitors
                where probes && monitor.Id != context.Id
                select (monitor.Id, monitor.Address),
            ]);
        }
    }

    public void Close() => _probes.Close();
}
