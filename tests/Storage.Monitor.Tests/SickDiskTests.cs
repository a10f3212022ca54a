using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>How the leader judges disks that hang and crawl, in a cluster of four OSDs with three copies.</summary>
public sealed class SickDiskTests
{
    private static readonly DeviceFigures s_sound = Load(requests: 300, latencyMs: 1);
    private static readonly DeviceFigures s_crawling = Load(requests: 5, latencyMs: 200);

    private readonly DeviceFigures[] _disks = [s_sound, s_sound, s_sound, s_sound];
    private readonly Dictionary<int, TimeSpan> _hungSince = [];
    private readonly ulong[] _instances = [100, 100, 100, 100];
    private readonly HashSet<int> _running = [0, 1, 2, 3];
    private readonly Dictionary<int, StoreFaults> _faults = []; // for the next report
    private CoreHarness _core = NewCluster(FormatLevel.Newest);

    private int[] Down => [.. _core.Map.Osds.Where(osd => !osd.IsUp).Select(osd => osd.Id.Value)];

    [Fact]
    public void AHungDiskIsNamedAndStaysDownUntilItHasAnsweredForAWhile()
    {
        Hang(2);
        Pass(13);
        Assert.Empty(Down);
        Pass(4);
        Assert.Equal([2], Down);
        Assert.StartsWith("osd.2 on host host2: its data device /dev/sd2 Z2 gave no answer", Detail("OSD_DISK_HUNG"));
        Assert.Equal(RefusalReason.NotAllowedNow, Trust(2).Reason);

        _hungSince.Clear();
        Pass(15);
        Assert.Equal([2], Down);
        Pass(15);
        Assert.Empty(Findings());
    }

    [Fact]
    public void BeforeTheUpgradeIsFinishedAHungDiskGoesDownAndASlowOneIsOnlyNamed()
    {
        _core = NewCluster(FormatLevel.SickDisks - 1);
        _disks[1] = s_crawling;
        Hang(2);
        Pass(60);
        Assert.Equal([2], Down);
        Assert.EndsWith("until the upgrade is finished", Detail("OSD_DISK_SLOW"));
        Assert.Empty(_core.Map.SickMarks);
    }

    [Fact]
    public void DisksThatStallTogetherStayUpAlsoIfOneReportsLate()
    {
        Hang(0, 1, 2, 3);
        Pass(40);
        Assert.EndsWith("most disks of the cluster stall too", Detail("OSD_DISK_HUNG"));
        Assert.DoesNotContain(Findings().SelectMany(found => found.Detail), line => line.Contains("replace"));
        Array.ForEach([0, 1, 2], osd => _hungSince.Remove(osd));
        Pass(3);
        _hungSince.Clear();
        Pass(2);
        Assert.DoesNotContain(Findings().SelectMany(found => found.Detail), line => line.Contains("replace"));
        Pass(13);
        Assert.Empty(_core.Map.SickMarks);
        Assert.Empty(Findings());
    }

    [Theory]
    [InlineData(20, 60, 2)]
    [InlineData(4, 11, 1)]
    public void ADiskThatStallsAgainAndAgainStaysAway(int stall, int pause, int strikes)
    {
        for (int round = 0; round < 15; round++)
        {
            Hang(2);
            Pass(stall);
            _hungSince.Clear();
            Pass(pause);
        }

        Assert.Equal([2], Down);
        Assert.Equal(strikes, _core.Map.SickMarkOf(new OsdId(2))!.Strikes);
    }

    [Fact]
    public void ASlowDiskStaysAsideUnderANewLeaderUntilAnOperatorTrustsIt()
    {
        _disks[2] = s_crawling;
        Pass(40);
        Epoch aside = _core.Osd(2).DownAt;
        _core.Elect();
        Pass(120);
        Assert.Equal([2], Down);
        Assert.Equal(aside, _core.Osd(2).DownAt);
        Assert.Contains("/dev/sd2 Z2 took 200 ms for a write, and its peers about 1 ms", Detail("OSD_DISK_SLOW"));

        Assert.True(Trust(2).IsNone);
        Pass(90);
        Assert.Empty(Down);
        Assert.EndsWith("an operator has taken it back", Detail("OSD_DISK_SLOW"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AMendedDiskComesBackSoonAfterAnyRelapseAndIsStillJudged(bool isNamed)
    {
        int[] named = isNamed ? [2] : [];
        for (int round = 0; round < 4; round++)
        {
            _disks[2] = s_crawling;
            Pass(60);
            Assert.True(_core.Admin("OsdTrust", new OsdIdsRequest { Osds = { named }, Mended = true }).Refusal.IsNone);
            Pass(30);
            Assert.Equal([2], Down);

            _disks[2] = s_sound;
            Pass(60);
            Assert.Empty(Findings());
        }
    }

    [Fact]
    public void ReadsThatFailedBeforeADiskWasMendedDoNotMarkItDown()
    {
        FailReads(seconds: 15);
        Assert.Equal([2], Down);
        Assert.True(Trust(2).IsNone);
        FailReads(seconds: 15);
        Assert.Empty(Down);

        Assert.True(_core.Admin("OsdTrust", new OsdIdsRequest { Osds = { 2 }, Mended = true }).Refusal.IsNone);
        FailReads(seconds: 1); // the report that was on its way
        Pass(5);
        Assert.Empty(Down);

        FailReads(seconds: 15);
        Assert.Equal([2], Down);

        void FailReads(int seconds)
        {
            for (int second = 0; second < seconds; second++)
            {
                _faults[2] = new StoreFaults { FailedReads = 2 };
                Pass(1);
            }
        }
    }

    [Fact]
    public void OfTwoSlowDisksOnlyOneIsSetAside()
    {
        _disks[1] = _disks[2] = s_crawling;
        Pass(90);
        Assert.Single(Down);
        Assert.True(_core.Map.IsSick(new OsdId(1)) && _core.Map.IsSick(new OsdId(2)));
    }

    [Fact]
    public void ASlowDiskIsRecalledWhenAnotherDies()
    {
        _disks[2] = s_crawling;
        Pass(40);
        _running.Remove(0);
        _core.Report(by: 1, target: 0, refused: true);
        Pass(3);
        Assert.Equal([0], Down);
        Pass(60);
        Assert.Contains("writes wait for it, because pg", Detail("OSD_DISK_SLOW"));
    }

    [Fact]
    public void TheLastSpareCopyIsNotGivenUpForSpeed()
    {
        _core.Change(draft => draft.Set(draft.FindPool("p")! with { Size = 2, MinSize = 1 }));
        _disks[2] = s_crawling;
        Pass(90);
        Assert.Empty(Down);
        Assert.EndsWith("would have no redundancy left", Detail("OSD_DISK_SLOW"));
    }

    [Fact]
    public void AFragilePoolKeepsASlowDiskOnlyForItself()
    {
        AddFragilePool();
        _disks[2] = s_crawling;
        Pass(60);
        Assert.Empty(Down);
        Assert.Equal(["fragile"], PoolsOn(2));
        Assert.Contains("set aside in all pools but fragile, whose writes wait for it", Detail("OSD_DISK_SLOW"));

        // A client of release 1.5 finds the same members, and so does one that decodes the whole map.
        foreach (byte level in (byte[])[FormatLevel.SickDisks, FormatLevel.Newest])
        {
            ClusterMap told = ClusterMap.Decode(_core.Map.Encode(level));
            Assert.All(Groups(), group => Assert.Equal(_core.Map.Locate(group).Acting, told.Locate(group).Acting));
        }

        ClusterMap before = _core.Map;
        _disks[2] = s_sound;
        Pass(60);
        Assert.Equal(["fragile", "p"], PoolsOn(2));
        Assert.Contains(PlacementChanges.Between(before, _core.Map), group => group.Pool == 1);
        Assert.Empty(Findings());
    }

    [Fact]
    public void APoolRecallsTheDiskThatItHasLeftWhenAnotherDies()
    {
        AddFragilePool();
        _disks[2] = s_crawling;
        Pass(60);
        _core.Elect();
        Pass(20);
        Assert.Equal(["fragile"], PoolsOn(2));
        _running.Remove(0);
        _core.Report(by: 1, target: 0, refused: true);
        Pass(3);
        Assert.Equal(["fragile", "p"], PoolsOn(2));
    }

    [Fact]
    public void ADiskThatIsLongLeftOutIsMarkedOutAndInAgainWhenItIsSound()
    {
        AddFragilePool();
        _disks[2] = s_crawling;
        Pass(60);
        Assert.True(_core.Osd(2).IsIn);
        Pass((int)_core.Leader.Policy.DownOutInterval.TotalSeconds);
        Assert.False(_core.Osd(2).IsIn);
        _disks[2] = s_sound;
        Pass(60);
        Assert.True(_core.Osd(2) is { IsIn: true, IsUp: true });
    }

    [Fact]
    public void AHungDiskThatAFragilePoolRecallsStaysOutOfTheOthers()
    {
        AddFragilePool(minSize: 2);
        Hang(2);
        Pass(20);
        Assert.Equal([2], Down);
        _hungSince.Clear();
        Pass(5);
        Assert.Equal(["fragile"], PoolsOn(2));
        Pass(30);
        Assert.Equal(["fragile", "p"], PoolsOn(2));
    }

    [Theory]
    [InlineData(1, 0, 1, 12, "failed 1")] // always
    [InlineData(1, 0, 50, 10, "failed 10 reads in 450 s")] // now and then
    [InlineData(1, 0, 90, 20, null)] // less than one in a minute
    [InlineData(200, 0, 1, 3, null)] // a scratch
    [InlineData(0, 1, 20, 3, "could not read 3 places that it had just written anew")]
    [InlineData(0, 1, 20, 2, null)]
    public void ADiskWhoseReadsKeepFailingIsSetAside(int reads, int repairs, int pause, int times, string? evidence)
    {
        for (int round = 0; round < times; round++)
        {
            Pass(pause - 1);
            _faults[2] = new StoreFaults { FailedReads = reads, FailedRepairs = repairs };
            Pass(1);
        }

        Pass(2);
        Assert.Equal(evidence is null ? [] : [2], Down);
        if (evidence is not null)
        {
            Assert.Contains($"its data device /dev/sd2 Z2 {evidence}", Detail("OSD_DISK_ERRORS"));
            Pass(40);
        }

        Assert.Empty(Findings());
    }

    [Fact]
    public void BeforeTheUpgradeIsFinishedTheMarkOfAFailingDiskIsOneThatOlderMonitorsRead()
    {
        _core = NewCluster(FormatLevel.SickDisks);
        _faults[2] = new StoreFaults { FailedRepairs = 3 };
        Pass(3);
        Assert.Equal([2], Down);
        Assert.True(_core.Map.SickMarkOf(new OsdId(2)) is { Cause: SickCause.SlowDisk, LeftPools: [] });
        Assert.Contains("written anew", Detail("OSD_DISK_ERRORS"));
    }

    [Fact]
    public void AnOsdThatItsStoreEndsAgainGetsNoPgWhenItIsRestarted()
    {
        EndAndRestart(101);
        Assert.Equal(["p"], PoolsOn(2));
        Assert.Empty(_core.Map.SickMarks);

        for (ulong instance = 102; instance < 110; instance++)
        {
            EndAndRestart(instance);
            Assert.Empty(PoolsOn(2));
        }

        Assert.Contains("ends the OSD (journal write: EIO)", Detail("OSD_DISK_ERRORS"));

        void EndAndRestart(ulong instance)
        {
            _faults[2] = new StoreFaults { Failure = "journal write: EIO" };
            Pass(1);
            _running.Remove(2);
            _core.Report(by: 1, target: 2, refused: true);
            Pass(3);
            _instances[2] = instance;
            _running.Add(2);
            _core.Boot(2, instance);
            _core.Pass(0.5);
        }
    }

    [Theory]
    [InlineData(5, 900, 5, 300)] // all are overloaded
    [InlineData(120, 800, 60, 10)] // twice the work has filled its queue
    [InlineData(120, 800, 2, 0.2)] // the others are idle, and answer from their caches
    [InlineData(100, 8, 100, 0.1)] // far slower, but fast enough
    public void LoadAloneMakesNoDiskSick(int requests, double latencyMs, int othersRequests, double othersMs)
    {
        Array.Fill(_disks, Load(othersRequests, othersMs));
        _disks[2] = Load(requests, latencyMs);
        Pass(180);
        Assert.Empty(Findings());
    }

    [Fact]
    public void DisksOfAnotherClassAreNoPeers()
    {
        _core.Change(draft =>
            draft.SetCrush(draft.Crush.WithDevice(2, "osd.2", 1, "tape", [("root", "default"), ("host", "host2")]))
        );
        _disks[2] = s_crawling;
        Pass(90);
        Assert.Empty(Findings());
    }

    [Fact]
    public void TheMarkGoesWithTheDisk()
    {
        Hang(2);
        Pass(20);
        _running.Remove(2);
        Pass(60);
        Assert.EndsWith("does not report at present", Detail("OSD_DISK_HUNG"));
        _core.Change(draft => draft.Set(_core.Osd(2) with { Uuid = CoreHarness.Uuid(9) }));
        Pass(2);
        Assert.Empty(_core.Map.SickMarks);
        Assert.DoesNotContain(Findings(), finding => finding.Code == "OSD_DISK_HUNG");
    }

    private static CoreHarness NewCluster(byte level)
    {
        var core = new CoreHarness(osds: 4, hosts: 4, level: level);
        core.Admin("PoolCreate", new PoolCreateRequest { Name = "p", PgNum = 16 });
        return core;
    }

    /// <summary>One second of durable writes.</summary>
    private static DeviceFigures Load(int requests, double latencyMs)
    {
        var figures = new DeviceFigures { Busy = TimeSpan.FromMilliseconds(Math.Min(1000, requests * latencyMs)) };
        figures.Add(
            DeviceRequestKind.Sync,
            new RequestTimes(requests, TimeSpan.FromMilliseconds(requests * latencyMs))
        );
        return figures;
    }

    private void AddFragilePool(uint minSize = 1) =>
        Assert.True(
            _core
                .Admin(
                    "PoolCreate",
                    new PoolCreateRequest
                    {
                        Name = "fragile",
                        PgNum = 16,
                        Size = 2,
                        MinSize = minSize,
                    }
                )
                .Refusal.IsNone
        );

    private IEnumerable<PgId> Groups() =>
        _core.Map.Pools.SelectMany(pool =>
            Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed))
        );

    private string[] PoolsOn(int osd) =>
        [
            .. Groups()
                .Where(group => _core.Map.Locate(group).Acting.Contains(new OsdId(osd)))
                .Select(group => _core.Map.FindPool(group.Pool)!.Name)
                .Distinct()
                .Order(),
        ];

    private void Hang(params int[] osds) => Array.ForEach(osds, osd => _hungSince[osd] = _core.Now);

    private Refusal Trust(int osd) => _core.Admin("OsdTrust", new OsdIdsRequest { Osds = { osd } }).Refusal;

    private IReadOnlyList<HealthFinding> Findings() =>
        HealthReport.Make(
            _core.State,
            _core.Leader.Statistics,
            new QuorumView(["a"], ["a"], "a", 1, _core.Now),
            _core.Leader.Policy,
            _core.Now
        );

    private string Detail(string code) => Assert.Single(Findings(), finding => finding.Code == code).Detail[0];

    private void Pass(int seconds)
    {
        for (int second = 0; second < seconds; second++)
        {
            foreach (int osd in _running)
            {
                var wire = new WireWriter(256);
                ReportOf(osd).Encode(wire);
                _core.Leader.HandleStatistics(OsdStatistics.Decode(wire.WrittenSpan), _core.Now);
                if (!_hungSince.ContainsKey(osd))
                {
                    _core.Boot(osd, _instances[osd]);
                }
            }

            _core.Pass(1);
        }
    }

    private OsdStatistics ReportOf(int osd)
    {
        PgStatistics[] groups =
        [
            .. from id in Groups()
            let mapping = _core.Map.Locate(id)
            where mapping.Primary.Value == osd
            select new PgStatistics(id, "active+clean", mapping.Up, mapping.Acting, default, 0, 0, 0, 0, 0, 0),
        ];
        TimeSpan stall = _core.Now - _hungSince.GetValueOrDefault(osd, _core.Now);
        DeviceFigures figures = stall > TimeSpan.Zero ? new DeviceFigures { LongestStall = stall } : _disks[osd];
        return new OsdStatistics(new OsdId(osd), _core.Map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, groups)
        {
            Database = new DatabaseSpace(0, 0, 1L << 40, DatabaseState.Ample),
            Faults = _faults.Remove(osd, out StoreFaults? faults) ? faults : StoreFaults.None,
            Devices = [new DeviceReport(DeviceRole.Data, $"/dev/sd{osd} Z{osd}", figures, stall)],
        };
    }
}
