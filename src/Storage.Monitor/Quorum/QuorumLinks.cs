using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Monitor.Sickness;

namespace Storage.Monitor.Quorum;

/// <summary>Probes the links between the leader and the other monitors, from both ends. A monitor with a bad link
/// probes all others. Otherwise a former leader would seem sound, and could be handed leadership again.</summary>
internal sealed class QuorumLinks(MonitorContext context, MonitorRoster roster)
{
    private readonly LinkProbes _probes = new(context.Loop, context.Transport, EntityKind.Monitor);

    /// <inheritdoc cref="LinkProbes.AreMostBad"/>
    public bool AreMostBad => _probes.AreMostBad;

    /// <summary>Whether the reports that this monitor forwards may not reach the leader.</summary>
    public bool IsLinkToLeaderBad => _probes.Bad.Any(link => link.Peer == context.Raft.Leader.Value);

    /// <summary>A line of health for each bad link.</summary>
    public IEnumerable<string> Describe() =>
        _probes.Bad.Select(link =>
            $"the link from mon.{context.Name} to mon.{roster.NameOf(link.Peer)} {BadLinks.Describe(link.Condition)}"
        );

    public void Tick()
    {
        if (_probes.IsDue && context.Map?.Level >= FormatLevel.SickDisks)
        {
            bool probesAll = context.Leader.IsLeading || _probes.Bad.Count > 0;
            _probes.Tick([
                .. from monitor in roster.Monitors
                where monitor.Id != context.Id && (probesAll || monitor.Id == context.Raft.Leader.Value)
                select (monitor.Id, monitor.Address),
            ]);
        }
    }

    public void Close() => _probes.Close();
}
