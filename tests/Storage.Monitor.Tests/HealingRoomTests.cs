using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Monitor.Trials;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What the leader finds out for rehearsals: room for a lost host's data, sizes and rates.</summary>
public sealed class HealingRoomTests
{
    private const long OsdBytes = 1000;

    [Theory]
    [InlineData(4, 950, true)]
    [InlineData(4, 850, false)]
    [InlineData(3, 950, false)] // no spare host, so nothing would be copied
    public void HealthWarnsIfThePoolDoesNotFitOnTheOtherHosts(int hosts, long poolBytes, bool warns)
    {
        CoreHarness core = NewCluster(hosts, 10);
        Examine(core, poolBytes);
        Assert.Equal(warns, CountWarnedHosts(core) > 0);
        Examine(core, 10, minute: 2);
        Assert.Equal(0, CountWarnedHosts(core));
    }

    [Fact]
    public void ARoundOverManyPgsIsSpreadOverTicks()
    {
        CoreHarness core = NewCluster(4, 256);
        Report(core, 1024);
        Tick(core, TimeSpan.Zero);
        Assert.InRange(CountWarnedHosts(core), 0, 3);
        for (int ticks = 1; ticks < 4; ticks++)
        {
            Tick(core, TimeSpan.Zero);
        }

        Assert.Equal(4, CountWarnedHosts(core));
    }

    [Fact]
    public void TheFiguresGiveATrialTheLeadersStatistics()
    {
        CoreHarness core = NewCluster(4, 10);
        Report(core, 500);
        PgView[] views = [.. core.Leader.Statistics.Views(core.Map, core.Now, TimeSpan.MaxValue)];
        var trial = new MapTrial(FigureReport.Make(core.Map, core.Leader.Statistics, views, FormatLevel.Newest));
        Assert.Equal(
            Enumerable.Repeat(("active+clean", 50L), 10),
            trial.Views.Select(view => (view.State, view.Report!.Bytes))
        );
    }

    [Fact]
    public void ThePaceOfRecoveryLeavesOutItsFirstAndLastReport()
    {
        var pace = new RecoveryPace();
        var last = new OsdStatistics(new OsdId(1), Epoch.None, 0, 0, 0, 0, 0, 0, 0, 0, 0, []);
        foreach (long mebibytes in (long[])[0, 3, 100, 300, 5, 0, 7, 0])
        {
            OsdStatistics next = last with { RecoveryBytes = last.RecoveryBytes + (mebibytes << 20) };
            pace.Record(last, next, 2);
            last = next;
        }

        Assert.Equal((4d, 100d * (1 << 20), 150d * (1 << 20)), pace.Of(last.Osd));
    }

    /// <summary>Lets the OSDs report that the only pool holds so much, and the leader look at all hosts.</summary>
    internal static void Examine(CoreHarness core, long poolBytes, int minute = 1)
    {
        Report(core, poolBytes);
        Tick(core, TimeSpan.FromMinutes(minute));
    }

    private static CoreHarness NewCluster(int hosts, uint groups)
    {
        var core = new CoreHarness(hosts, hosts);
        core.Admin(
            "PoolCreate",
            new PoolCreateRequest
            {
                Name = "p",
                PgNum = groups,
                FailureDomain = "host",
            }
        );
        return core;
    }

    private static void Tick(CoreHarness core, TimeSpan now) =>
        core.Leader.Statistics.Healing.Tick(core.Map, core.Leader.Domains, core.Leader.Statistics, new(), now);

    private static long CountWarnedHosts(CoreHarness core)
    {
        var findings = new List<HealthFinding>();
        core.Leader.Statistics.Healing.Judge(findings);
        return findings.Sum(finding => finding.Count);
    }

    private static void Report(CoreHarness core, long poolBytes)
    {
        PgView[] views = [.. core.Leader.Statistics.Views(core.Map, core.Now, TimeSpan.MaxValue)];
        long bytes = poolBytes / views.Length;
        foreach (OsdId osd in core.Map.Osds.Select(one => one.Id))
        {
            PgStatistics[] led =
            [
                .. from view in views
                let up = view.Mapping.Up
                where up[0] == osd
                select new PgStatistics(view.Group, "active+clean", up, up, PgVersion.Zero, 1, bytes, 0, 0, 0, 0),
            ];
            long used = bytes * views.Count(view => view.Mapping.Up.Contains(osd));
            core.Leader.HandleStatistics(
                new OsdStatistics(osd, core.Map.Epoch, OsdBytes, used, 0, 0, 0, 0, 0, 0, 0, led),
                core.Now
            );
        }
    }
}
