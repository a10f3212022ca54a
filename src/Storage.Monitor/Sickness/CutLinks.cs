using Storage.Cluster;

namespace Storage.Monitor.Sickness;

/// <summary>
/// Tells a link that carries nothing from a peer that is dead or paused. Heartbeats cannot resolve a cut between only
/// two hosts, because each end has too few accusers. A link counts as cut while an OSD keeps reporting a peer's
/// silence, and that peer keeps reporting somebody's silence too, and so runs. Soft state.
/// </summary>
internal sealed class CutLinks
{
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(3);

    // Heartbeats mark an OSD down sooner if it is cut off from most others.
    private static readonly TimeSpan s_settles = TimeSpan.FromSeconds(9);

    private readonly Dictionary<OsdId, TimeSpan> _reportedAt = [];
    private readonly Dictionary<(OsdId From, OsdId To), (TimeSpan Since, TimeSpan At)> _silences = [];

    /// <summary>Takes an OSD's report that a peer is silent, and returns whether their link is cut.</summary>
    public bool Confirms(ClusterMap map, OsdId from, OsdId to, TimeSpan now)
    {
        // The link between two sites has rules of its own.
        if (!Counts(from) || !Counts(to) || map.Stretch?.SiteOf(from) != map.Stretch?.SiteOf(to))
        {
            return false;
        }

        _reportedAt[from] = now;
        if (!_reportedAt.TryGetValue(to, out TimeSpan heard) || now - heard > s_fresh)
        {
            return false;
        }

        TimeSpan since = _silences.GetValueOrDefault((from, to), (Since: now, At: now)).Since;
        _silences[(from, to)] = (since, now);
        return now - since >= s_settles;

        bool Counts(OsdId osd) => map.IsUp(osd) || map.IsSick(osd);
    }

    /// <summary>Forgets the silences that are no longer reported.</summary>
    public void Tick(TimeSpan now)
    {
        foreach (((OsdId, OsdId) link, (_, TimeSpan at)) in _silences)
        {
            if (now - at > s_fresh)
            {
                _silences.Remove(link);
            }
        }
    }
}
