using Storage.Cluster;
using Storage.Messaging.Links;
using Storage.Monitor.Sickness;
using Storage.Monitor.Status;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

public sealed class BadLinkTests
{
    // Each pair of digits is an OSD that reports, and the OSD at the other end. A "g" is a gateway.
    [Theory]
    [InlineData("01 21 31 10", LinkCondition.Lossy, "1")]
    [InlineData("10 12 13", LinkCondition.Blocked, "1")]
    [InlineData("01 21 31 41 03 23 43", LinkCondition.Lossy, "13")]
    [InlineData("01 02 03 04 12 13 14 23 24 34", LinkCondition.Lossy, "")]
    [InlineData("g0 g1 g2", LinkCondition.Blocked, "")]
    public void OnlyTheCommonEndOfBadLinksIsBlamed(string reports, LinkCondition condition, string blamed) =>
        Assert.Equal(blamed, Judge(condition, (reports, 15)));

    [Theory]
    [InlineData(LinkCondition.Blocked, 15, "^[02]$")]
    [InlineData(LinkCondition.Silent, 15, "^[02]$")]
    [InlineData(LinkCondition.Lossy, 14, "^$")]
    [InlineData(LinkCondition.Lossy, 20, "^[02]$")]
    [InlineData(LinkCondition.Recovering, 40, "^$")]
    public void OneEndOfASingleLinkIsBlamedIfItStaysBad(LinkCondition condition, int seconds, string blamed) =>
        Assert.Matches(blamed, Judge(condition, ("02 20", seconds)));

    [Theory]
    [InlineData(20, "")]
    [InlineData(50, "1")]
    public void TheLastLinksToRecoverFromAFaultOfAllHaveTimeForThat(int seconds, string blamed) =>
        Assert.Equal(blamed, Judge(LinkCondition.Lossy, ("01 02 03 04 12 13 14 23 24 34", 15), ("01 12", seconds)));

    [Theory]
    [InlineData(0, false)]
    [InlineData(8, false)]
    [InlineData(1, true)]
    public void ASilentPeerMeansACutOnlyIfThatPeerKeepsRunning(int secondsBetweenItsReports, bool isCut)
    {
        ClusterMap map = new CoreHarness(osds: 3).Map;
        var cuts = new CutLinks();
        bool wasConfirmed = false;
        for (int second = 0; second < 60; second++)
        {
            var now = TimeSpan.FromSeconds(second);
            cuts.Tick(now);
            wasConfirmed |= cuts.Confirms(map, new OsdId(0), new OsdId(1), now);
            if (secondsBetweenItsReports > 0 && second % secondsBetweenItsReports == 0)
            {
                wasConfirmed |= cuts.Confirms(map, new OsdId(1), new OsdId(0), now);
            }
        }

        Assert.Equal(isCut, wasConfirmed);
    }

    [Theory]
    [InlineData("01 21 31 10 12 13", 4, "host host1: its link to host0, host2 and host3 carries nothing")]
    [InlineData("22", 4, "host host2: its OSDs have no address in 10.1.0.0/24, or cannot listen there")]
    [InlineData("01 10", 2, "")]
    public void TheSecondNetworkIsBlamedByHostWhileReportsLast(string reports, int seconds, string line)
    {
        var core = new CoreHarness(osds: 4, hosts: 4);
        core.Change(draft => draft.SetConfiguration("global/cluster_network", "10.1.0.0/24"));
        var health = new ClusterNetworkHealth(core.Leader);
        for (int second = 0; second < seconds; second++)
        {
            foreach (var links in reports.Split(' ').GroupBy(pair => pair[0] - '0', pair => new OsdId(pair[1] - '0')))
            {
                var report = new LinkReport("", [.. links.Select(peer => (peer, LinkCondition.Silent))]);
                health.Note(new OsdId(links.Key), report, TimeSpan.FromSeconds(second));
            }
        }

        Assert.Equal((line, ""), (Lines(seconds), Lines(seconds + 10)));

        string Lines(int second)
        {
            var findings = new List<HealthFinding>();
            health.AddFindings(findings, TimeSpan.FromSeconds(second));
            return string.Join('|', findings.SelectMany(finding => finding.Detail.SkipLast(1)));
        }
    }

    [Fact]
    public void AReportThatIsCutOffIsMalformed()
    {
        byte[] body = new LinkReport("", [(new OsdId(3), LinkCondition.Lossy)]).Encode();
        Assert.All(Enumerable.Range(0, body.Length), length =>
            Assert.Throws<MalformedDataException>(() => LinkReport.Decode(body.AsSpan(0, length)))
        );
    }

    private static string Judge(LinkCondition condition, params (string Reports, int Seconds)[] phases)
    {
        var core = new CoreHarness(osds: 5);
        var links = new BadLinks(core.Leader);
        foreach (string reports in phases.SelectMany(phase => Enumerable.Repeat(phase.Reports, phase.Seconds)))
        {
            foreach (string pair in reports.Split(' '))
            {
                OsdId from = pair[0] == 'g' ? OsdId.None : new OsdId(pair[0] - '0');
                links.Note(pair[..1], from, new LinkReport("", [(new OsdId(pair[1] - '0'), condition)]), core.Now);
            }

            links.Tick(core.Now);
            core.Pass(1);
        }

        var findings = new List<HealthFinding>();
        links.AddFindings(findings, []);
        Assert.Equal("NETWORK_LINK_BAD", Assert.Single(findings).Code);
        return string.Concat(core.Map.Osds.Where(osd => core.Map.IsSick(osd.Id)).Select(osd => osd.Id.Value));
    }
}
