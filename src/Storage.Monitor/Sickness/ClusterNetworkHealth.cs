using Storage.Cluster;
using Storage.Messaging.Links;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Sickness;

/// <summary>On the leader, collects the OSDs' reports of links in the cluster network, and names the hosts that
/// explain them. It marks nobody down, since the OSDs go on over the first network.</summary>
internal sealed class ClusterNetworkHealth(MapLeader leader)
{
    private static readonly TimeSpan s_lifetime = TimeSpan.FromSeconds(5);

    // An OSD that has just started or resumed seems silent for a moment.
    private static readonly TimeSpan s_settles = TimeSpan.FromSeconds(3);

    private readonly Dictionary<OsdId, (LinkReport Report, TimeSpan Since, TimeSpan At)> _reports = [];

    /// <summary>Takes an OSD's report.</summary>
    public void Note(OsdId from, LinkReport report, TimeSpan now)
    {
        if (leader.Map?.FindOsd(from) is not null)
        {
            bool goesOn = _reports.TryGetValue(from, out var known) && now - known.At <= s_lifetime;
            _reports[from] = (report, goesOn ? known.Since : now, now);
        }
    }

    /// <summary>Adds the health check, with a line for each host that is blamed.</summary>
    public void AddFindings(List<HealthFinding> findings, TimeSpan now)
    {
        if (_reports.Count == 0 || leader.Map is not { } map || KnownSettings.ClusterNetwork.In(map) is not { } network)
        {
            return;
        }

        List<Link> links =
        [
            .. from entry in _reports
            where now - entry.Value.At <= s_lifetime && entry.Value.At - entry.Value.Since >= s_settles
            from link in entry.Value.Report.Links
            where map.IsUp(entry.Key) && map.IsUp(link.Osd)
            select new Link(HostOf(entry.Key), HostOf(link.Osd), link.Condition),
        ];
        var blamed = new List<(string Host, string Line)>();
        while (links.Count > 0)
        {
            // A bad port or cable is common to all links of its host.
            (string host, string[] peers) = links
                .SelectMany(link => (string[])[link.From, link.To])
                .Distinct()
                .Order(StringComparer.Ordinal)
                .Select(one => (Host: one, Peers: PeersOf(one, links)))
                .MaxBy(one => one.Peers.Contains(one.Host) ? int.MaxValue : one.Peers.Length);
            LinkCondition worst = links.Where(link => link.Touches(host)).Max(link => link.Condition);
            blamed.Add(
                (
                    host,
                    peers.Contains(host)
                        ? $"host {host}: its OSDs have no address in {network}, or cannot listen there"
                        : $"host {host}: its link to {CauseText.Join(peers)} {BadLinks.Describe(worst)}"
                )
            );
            links.RemoveAll(link => link.Touches(host));
        }

        HealthReport.Add(
            findings,
            HealthCodes.ClusterNetworkDown,
            $"the second network fails at {CauseText.Join(blamed.Select(one => one.Host))}, "
                + "so copies go over the first",
            [.. blamed.Select(one => one.Line)],
            $"check the address, cable, firewall and MTU of the named hosts in {network} ('ip address', 'ip -s link')"
        );
    }

    private static string[] PeersOf(string host, List<Link> links) =>
        [
            .. links
                .Where(link => link.Touches(host))
                .Select(link => link.From == host ? link.To : link.From)
                .Distinct()
                .Order(StringComparer.Ordinal),
        ];

    private string HostOf(OsdId osd) => leader.Domains.HostOf(osd) ?? osd.ToString();

    private sealed record Link(string From, string To, LinkCondition Condition)
    {
        public bool Touches(string host) => From == host || To == host;
    }
}
