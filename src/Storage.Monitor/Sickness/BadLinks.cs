using Storage.Cluster;
using Storage.Messaging.Links;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Sickness;

/// <summary>
/// On the leader, collects reports of bad links and finds the end that is to blame. A bad link has two ends, but a bad
/// port or cable is common to all links of its host. So the OSD with bad links to most hosts is blamed first, and then
/// the links that this does not explain are looked at. Links of monitors and gateways are only named: one gateway must
/// not cost all others a copy.
/// </summary>
internal sealed class BadLinks(MapLeader leader)
{
    private const int MostLinks = 10_000;

    private static readonly TimeSpan s_lifetime = TimeSpan.FromSeconds(10);

    // The time for the other links with the same cause to be reported too.
    private static readonly TimeSpan s_blockedSettles = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_lossySettles = TimeSpan.FromSeconds(6);
    private static readonly TimeSpan s_blockedPairSettles = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan s_lossyPairSettles = TimeSpan.FromSeconds(15);

    // After a fault of the whole network the links recover one by one, and the last ones must not be blamed for it.
    private static readonly TimeSpan s_allRecover = TimeSpan.FromSeconds(30);

    private readonly Dictionary<(string Reporter, OsdId To), Link> _links = [];
    private readonly CutLinks _cuts = new();
    private TimeSpan? _widespreadAt;
    private bool _isWidespread;

    /// <summary>Takes a report.</summary>
    /// <param name="reporter">The sender's name.</param>
    /// <param name="from">The sender if it is an OSD, and else none.</param>
    /// <param name="report">Its bad links.</param>
    /// <param name="now">Time on the loop.</param>
    public void Note(string reporter, OsdId from, LinkReport report, TimeSpan now)
    {
        foreach ((OsdId to, LinkCondition condition) in report.Links)
        {
            Link? known = _links.GetValueOrDefault((reporter, to));
            if (
                to != from
                && leader.Map?.FindOsd(to) is not null
                && (condition != LinkCondition.Silent || _cuts.Confirms(leader.Map, from, to, now))
                && (from.IsSome || known is not null || _links.Count < MostLinks)
            )
            {
                _links[(reporter, to)] = new Link(reporter, from, to, condition, known?.Since ?? now, now);
            }
        }
    }

    /// <summary>Tells <see cref="SickOsds"/> whom the reports point to.</summary>
    public void Tick(TimeSpan now)
    {
        _cuts.Tick(now);
        foreach (Link old in _links.Values.Where(link => now - link.At > s_lifetime).ToArray())
        {
            _links.Remove((old.Reporter, old.To));
        }

        if (_links.Count == 0 || !leader.IsLeading || leader.Map is not { } map)
        {
            _isWidespread = false;
            return;
        }

        // In a cluster of one host, each OSD stands for itself.
        OsdId[] all = [.. map.Osds.Where(osd => osd.IsIn || map.IsSick(osd.Id)).Select(osd => osd.Id)];
        Func<OsdId, int> hostOf =
            all.DistinctBy(leader.Domains.DomainOf).Count() > 1 ? leader.Domains.DomainOf : osd => osd.Value;
        List<Suspect> suspects = Explain(map, hostOf);
        int hosts = suspects.DistinctBy(suspect => hostOf(suspect.Osd)).Count();
        _widespreadAt = hosts > 1 && 2 * hosts >= all.DistinctBy(hostOf).Count() ? now : _widespreadAt;
        _isWidespread = now - _widespreadAt <= s_allRecover;
        foreach (Suspect suspect in suspects)
        {
            if (!_isWidespread && IsProven(map, suspect, now))
            {
                string peers = string.Join(", ", suspect.Peers.Order().Take(6));
                leader.Sick.Suspect(
                    suspect.Osd,
                    suspect.Condition >= LinkCondition.Blocked ? SickCause.BlockedLink : SickCause.BadLink,
                    $"its link to {peers} {Describe(suspect.Condition)}",
                    now
                );
            }
            else
            {
                leader.Sick.Prolong(suspect.Osd, now);
            }
        }
    }

    /// <summary>Adds the health check: the OSDs that are blamed, then the links that they do not explain.</summary>
    /// <param name="findings">Where to.</param>
    /// <param name="betweenMonitors">A line for each bad link of the leader to another monitor.</param>
    public void AddFindings(List<HealthFinding> findings, IEnumerable<string> betweenMonitors)
    {
        SickOsd[] blamed =
        [
            .. leader.Statistics.Sick.Of(SickCause.BlockedLink),
            .. leader.Statistics.Sick.Of(SickCause.BadLink),
        ];
        HashSet<OsdId> explained = [.. blamed.Select(sick => sick.Osd)];
        string[] links =
        [
            .. _links
                .Values.Where(link => !explained.Contains(link.From) && !explained.Contains(link.To))
                .Select(link =>
                    $"the link from {(link.From.IsSome ? NameOf(link.From) : link.Reporter)} to {NameOf(link.To)} "
                    + Describe(link.Condition)
                )
                .Order(StringComparer.Ordinal),
            .. betweenMonitors,
        ];
        HealthReport.Add(
            findings,
            HealthCodes.NetworkLinkBad,
            "packets or large frames are lost "
                + (
                    blamed.Length > 0
                        ? $"at {HealthReport.Plural(blamed.Length, "osd")}"
                        : $"on {HealthReport.Plural(links.Length, "link")}"
                ),
            [.. blamed.Select(sick => $"{NameOf(sick.Osd)}: {sick.Evidence}; {sick.Consequence}"), .. links],
            (_isWidespread ? "half of the hosts or more are affected, so no further OSD is marked down; " : "")
                + "compare the MTU of the hosts and switches, check routes and firewalls, and look for errors of "
                + "ports and cables (ip -s link)"
        );
    }

    /// <summary>What a bad link does.</summary>
    public static string Describe(LinkCondition condition) =>
        condition switch
        {
            LinkCondition.Silent => "carries nothing",
            LinkCondition.Blocked => "drops large frames",
            LinkCondition.Recovering => "has lately lost packets",
            _ => "loses packets",
        };

    // Of a single link, either end may be at fault. One end is set aside all the same, because every write of
    // their PGs would else wait for that link. The link between two sites has rules of its own.
    private static bool IsProven(ClusterMap map, Suspect suspect, TimeSpan now)
    {
        TimeSpan age = now - suspect.Links.Min(link => link.Since);
        TimeSpan settles = suspect.Condition switch
        {
            LinkCondition.Silent => s_blockedSettles,
            LinkCondition.Blocked => suspect.Hosts > 1 ? s_blockedSettles : s_blockedPairSettles,
            _ => suspect.Hosts > 1 ? s_lossySettles : s_lossyPairSettles,
        };
        return age >= settles
            && suspect.Condition > LinkCondition.Recovering
            && (
                map.Stretch is not { } sites
                || suspect.Peers.Any(peer => sites.SiteOf(peer) == sites.SiteOf(suspect.Osd))
            );
    }

    // Few OSDs that together touch all bad links between OSDs. Ties go to the host that is blamed already, and then by
    // the host's number, so that the links between two hosts are all blamed on the same one.
    private List<Suspect> Explain(ClusterMap map, Func<OsdId, int> hostOf)
    {
        HashSet<int> sickHosts = [.. map.SickMarks.Keys.Where(map.IsSick).Select(hostOf)];
        HashSet<Link> unexplained = [.. _links.Values.Where(link => link.From.IsSome)];
        Suspect[] ends =
        [
            .. from link in unexplained
            from end in new[] { link.From, link.To }
            group link by end into links
            select SuspectOf(links.Key, links),
        ];
        var suspects = new List<Suspect>();
        foreach (
            Suspect end in ends.OrderByDescending(end =>
                (end.Hosts, sickHosts.Contains(hostOf(end.Osd)), hostOf(end.Osd), end.Osd.Value)
            )
        )
        {
            if (SuspectOf(end.Osd, end.Links.Where(unexplained.Remove)) is { Hosts: > 0 } suspect)
            {
                suspects.Add(suspect);
            }
        }

        return suspects;

        Suspect SuspectOf(OsdId osd, IEnumerable<Link> its)
        {
            Link[] links = [.. its];
            OsdId[] peers = [.. links.Select(link => link.From == osd ? link.To : link.From).Distinct()];
            return new Suspect(osd, links, peers, peers.DistinctBy(hostOf).Count());
        }
    }

    private string NameOf(OsdId osd) => leader.Domains.HostOf(osd) is { } host ? $"{osd} on {host}" : osd.ToString();

    private sealed record Link(
        string Reporter,
        OsdId From,
        OsdId To,
        LinkCondition Condition,
        TimeSpan Since,
        TimeSpan At
    );

    private sealed record Suspect(OsdId Osd, Link[] Links, OsdId[] Peers, int Hosts)
    {
        public LinkCondition Condition => Links.Max(link => link.Condition);
    }
}
