using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>OSDs whose database is exhausted, in a cluster of three with three copies.</summary>
public sealed class DatabaseGuardTests
{
    private readonly CoreHarness _core = new(osds: 3, hosts: 3);
    private readonly HashSet<int> _exhausted = [];
    private readonly HashSet<int> _running = [0, 1, 2];
    private string _groupState = "active+clean";

    public DatabaseGuardTests() => _core.Admin("PoolCreate", new PoolCreateRequest { Name = "p", PgNum = 4 });

    private int[] Up => [.. _core.Map.Osds.Where(osd => osd.IsUp).Select(osd => osd.Id.Value)];

    [Fact]
    public void OsdStaysAsideUntilItHasRoom()
    {
        _exhausted.Add(1);
        Pass(1);
        Epoch aside = _core.Osd(1).DownAt;
        Pass(30);
        Assert.Equal([0, 2], Up);
        Assert.Equal(aside, _core.Osd(1).DownAt);
        Assert.Equal(HealthLevel.Warn, HealthReport.Worst(Findings()));
        Assert.Contains("see OSD_DATABASE_FULL", Finding("OSD_DOWN").Detail[0], StringComparison.Ordinal);

        _exhausted.Clear();
        Pass(1);
        Assert.Equal([0, 1, 2], Up);
    }

    [Fact]
    public void OnlyAsManyStepAsideAsLeaveEnoughCopiesAndHealthNamesTheCause()
    {
        _exhausted.UnionWith([0, 1, 2]);
        Pass(30);
        Assert.Equal([1, 2], Up);
        Assert.Equal(HealthLevel.Error, Finding("OSD_DATABASE_FULL").Level);
        Assert.All((string[])["OSD_FULL", "POOL_FULL"], code =>
            Assert.EndsWith("see OSD_DATABASE_FULL", Finding(code).Detail[^1], StringComparison.Ordinal)
        );
    }

    [Fact]
    public void OsdIsCalledBackAtOnceWhenAnotherCopyDies()
    {
        _exhausted.Add(1);
        Pass(2);
        _running.Remove(2);
        _core.Report(by: 0, target: 2, refused: true);
        Pass(2);
        Assert.Equal([0, 1], Up);
        Pass(20);
        Assert.Equal([0, 1], Up);
    }

    [Fact]
    public void OsdIsCalledBackWhenAGroupDoesNotServeWithoutIt()
    {
        _exhausted.Add(1);
        Pass(2);
        _groupState = "down";
        Pass(5);
        Assert.Equal([0, 2], Up);
        Pass(6);
        Assert.Equal([0, 1, 2], Up);
    }

    [Fact]
    public void InactiveGroupOfAnotherPoolCallsNoOsdBack()
    {
        _exhausted.Add(1);
        Pass(2);
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "never-reported", PgNum = 4 });
        Assert.Equal(2, _core.Map.Pools.Count());
        Pass(20);
        Assert.Equal([0, 2], Up);
    }

    [Fact]
    public void OsdThatIsMarkedOutComesUpToRemoveItsCopiesOnceOthersHaveThem()
    {
        _exhausted.Add(1);
        Pass(2);
        _groupState = "active+degraded+backfilling";
        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 1 }, Confirmed = true });
        Pass(12);
        Assert.Equal([0, 2], Up);
        _groupState = "active+clean";
        Pass(3);
        Epoch back = _core.Osd(1).UpFrom;
        Pass(5);
        Assert.Equal((true, false, back), (_core.Osd(1).IsUp, _core.Osd(1).IsIn, _core.Osd(1).UpFrom));
    }

    [Fact]
    public void FlagNoDownKeepsTheOsdUp()
    {
        _core.Admin("OsdSetFlag", new OsdFlagRequest { Flag = "nodown" });
        _exhausted.Add(1);
        Pass(5);
        Assert.Equal([0, 1, 2], Up);
    }

    private IReadOnlyList<HealthFinding> Findings() =>
        HealthReport.Make(
            _core.State,
            _core.Leader.Statistics,
            new QuorumView(["a"], ["a"], "a", 1, _core.Now),
            _core.Leader.Policy,
            _core.Now
        );

    private HealthFinding Finding(string code) => Assert.Single(Findings(), finding => finding.Code == code);

    // As real OSDs do, those that run report, and ask to come up if they are down.
    private void Pass(double seconds)
    {
        for (double at = 0; at < seconds; at += 0.5)
        {
            foreach (int osd in _running)
            {
                _core.Leader.HandleStatistics(ReportOf(osd), _core.Now);
                _core.Boot(osd, 100);
            }

            _core.Settle();
            _core.Pass(0.5);
        }
    }

    private OsdStatistics ReportOf(int osd)
    {
        bool isExhausted = _exhausted.Contains(osd);
        PgStatistics[] groups =
        [
            .. from seed in Enumerable.Range(0, 4)
            let id = new PgId(_core.Map.Pools.First().Id, (uint)seed)
            let mapping = _core.Map.Locate(id)
            where mapping.Primary.Value == osd
            select new PgStatistics(id, _groupState, mapping.Up, mapping.Acting, PgVersion.Zero, 1, 1, 0, 0, 0, 0),
        ];
        return new OsdStatistics(new OsdId(osd), _core.Map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, groups)
        {
            Database = new DatabaseSpace(1 << 30, 1 << 20, 0, isExhausted ? DatabaseState.Exhausted : default),
            LacksMetadataRoom = isExhausted,
            RoomBytes = isExhausted ? 0 : 50,
        };
    }
}
