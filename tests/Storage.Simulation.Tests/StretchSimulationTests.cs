using System.Text.RegularExpressions;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Rehearsals;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Causes each loss in a stretched cluster, and compares what a client sees with what the monitors have
/// promised. Even OSDs are in the east and odd ones in the west, each on a host of its own. The client reads back each
/// write that was acknowledged.</summary>
[Trait("Length", "long")]
public sealed partial class StretchSimulationTests : IDisposable
{
    private const int Groups = 8;
    private const string SitePromise = "After the loss of either site, or of the link between them, reads and writes";

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromSeconds(20);

    private readonly SimulatedCluster _cluster;
    private readonly ProbeNode _probe;
    private readonly Dictionary<uint, TimeSpan> _lastBegun = [];

    public StretchSimulationTests()
    {
        Scenario scenario = Scenario.Load("sites") with
        {
            MinOsds = 8,
            MaxOsds = 8,
            PgCount = Groups,
            Varies = false,
            DisksVary = false,
        };
        _cluster = new SimulatedCluster(scenario, new Random(1), new EventTrace(), new Coverage());
        _cluster.Form();
        _cluster.Command("OsdSetFlag", new OsdFlagRequest { Flag = "noout" }, ChangeReply.Parser);
        var balancer = new ConfigSetRequest
        {
            Section = "mon",
            Key = KnownSettings.Balancer.Name,
            Value = "off",
        };
        _cluster.Command("ConfigSet", balancer, ChangeReply.Parser);
        _probe = new ProbeNode(_cluster);
        _probe.Answered += (seed, began) => _lastBegun[seed] = began;
    }

    private ClusterMap Map => _cluster.NewestMap!;

    public void Dispose() => Array.ForEach(_cluster.Osds, osd => osd.Dispose());

    [Fact]
    public void BothSitesBearAsManyHostsAsPromisedAndNoMore()
    {
        _probe.Start();
        Assert.Equal((3, 1), (Promised(MayLose()), Promised(MayLack())));
        AssertPromisesOfHosts();
    }

    [Theory]
    [InlineData("pause", 1, 0)]
    [InlineData("protect", 2, 1)]
    public void SoDoesASiteThatIsAlone(string onSiteLoss, int mayLose, int mayLack)
    {
        var request = new StretchEnableRequest
        {
            Sites = { "east", "west" },
            Tiebreaker = _cluster.Monitors[^1].Name,
            OnSiteLoss = onSiteLoss,
        };
        _cluster.Command("StretchEnable", request, ChangeReply.Parser);
        _probe.Start();
        LoseSite(1);
        AwaitRest();

        Assert.Equal((mayLose, mayLack), (Promised(MayLose()), Promised(MayLack())));
        Assert.DoesNotContain("either site", Promise());
        Assert.Contains("the loss of east can lose data", Promise());
        AssertPromisesOfHosts();
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void EitherSiteMayBeLost(int site)
    {
        _probe.Start();
        Assert.Contains(SitePromise, Promise());
        AssertServes();

        LoseSite(site);
        AssertServes();

        Array.ForEach(SiteLayout.DaemonsAt(_cluster, site), node => node.Start());
        AwaitClean();
        AssertServes();
    }

    [Fact]
    public void TheStatusCountsThePgsThatWaitForTheSiteWithTheNewestWrites()
    {
        _probe.Start();
        LoseSite(1);
        AssertServes();
        Assert.Equal(0u, Status().PgsDown);

        Array.ForEach(SiteLayout.DaemonsAt(_cluster, 0), node => node.Crash(power: true));
        Array.ForEach(SiteLayout.DaemonsAt(_cluster, 1), node => node.Start());
        _cluster.Await(() => Map.Stretch!.Lost == "east", s_patience, "the west did not go on");
        Assert.Equal(0, CountServing());
        Assert.Equal(("alone", "west", (uint)Groups), (Status().State, Status().Ahead, Status().PgsDown));

        StretchStatusReply Status() =>
            _cluster.Command("StretchStatus", new StatusRequest(), StretchStatusReply.Parser);
    }

    [Fact]
    public void TheLinkMayBeLost()
    {
        _probe.Start();
        Assert.Contains(SitePromise, Promise());
        AssertServes();

        foreach (SimulatedNode east in SiteLayout.DaemonsAt(_cluster, 0))
        {
            foreach (SimulatedNode west in SiteLayout.DaemonsAt(_cluster, 1))
            {
                _cluster.Network.Block(east.Host, west.Host);
                _cluster.Network.Block(west.Host, east.Host);
            }
        }

        _cluster.Await(() => Map.Stretch!.Lost is not null, s_longestPause, "no site went on");
        AssertServes();

        _cluster.Network.HealAll();
        AwaitClean();
        AssertServes();
    }

    [Fact]
    public void APoolThatASiteCannotHoldDelaysNoOtherAndLosesNoWrite()
    {
        var create = new PoolCreateRequest { Name = "other", PgNum = Groups };
        long other = _cluster.Command("PoolCreate", create, PoolCreateReply.Parser).PoolId;
        var classes = new CrushEditRequest
        {
            SetClass = new() { Osds = { 0, 1, 2, 3 }, DeviceClass = "nvme" },
        };
        _cluster.Command("CrushEdit", classes, ChangeReply.Parser);
        SetClass("nvme");
        AwaitClean();
        _cluster.Await(
            () => _cluster.Groups.In(Map).All(group => _cluster.Osds.Skip(4).All(osd => osd.FindGroup(group) is null)),
            s_patience,
            "copies stayed outside of the class"
        );
        _probe.Start();
        AssertServes();

        // The east takes writes alone, and the west comes back without the disks of the class.
        LoseSite(1);
        AssertServes();
        var disks = new OsdIdsRequest { Osds = { 1, 3 }, Confirmed = true };
        _cluster.Command("OsdOut", disks, OsdIdsReply.Parser);
        SimulatedNode[] outdated = [_cluster.Osds[1], _cluster.Osds[3]];
        Array.ForEach([.. SiteLayout.DaemonsAt(_cluster, 1).Except(outdated)], node => node.Start());
        _cluster.Await(
            () => Map.Stretch!.State == StretchState.Both && _cluster.WhyNotClean(Map, GroupsOf(other)) is null,
            s_patience,
            "the other pool did not recover"
        );

        StretchStatusReply status = _cluster.Command("StretchStatus", new StatusRequest(), StretchStatusReply.Parser);
        Assert.Equal(SimulatedCluster.PoolName, Assert.Single(status.PoolsAtOneSite));
        HealthReply health = _cluster.Command("Health", new HealthRequest(), HealthReply.Parser);
        Assert.EndsWith(
            $"cannot hold pool '{SimulatedCluster.PoolName}'",
            Assert.Single(health.Checks, check => check.Code == "SITE_LAYOUT").Summary
        );
        Assert.Contains("the loss of east can lose data", Promise());
        Assert.Equal(0, CountServing());

        // The west goes on alone and gets its outdated copies back. They must not serve.
        LoseSite(0);
        Array.ForEach(outdated, node => node.Start());
        _cluster.Command("OsdIn", disks, OsdIdsReply.Parser);
        _cluster.Await(() => Map.IsUp(new OsdId(1)) && Map.IsUp(new OsdId(3)), s_patience, "the disks stayed down");
        Assert.Equal(0, CountServing());
        _cluster.Await(() => GroupsOf(other).All(HasArrived), s_patience, "the other pool did not go on");

        Array.ForEach(SiteLayout.DaemonsAt(_cluster, 0), node => node.Start());
        AwaitClean();
        AssertServes();
    }

    [Fact]
    public void AClassChangesWhileASiteIsAlone()
    {
        var classes = new CrushEditRequest
        {
            SetClass = new() { Osds = { 0, 1, 2, 3, 4, 5 }, DeviceClass = "ssd" },
        };
        _cluster.Command("CrushEdit", classes, ChangeReply.Parser);
        _probe.Start();
        AssertServes();
        LoseSite(1);

        SetClass("ssd");
        _cluster.Await(() => _cluster.Groups.In(Map).All(HasArrived), s_patience, "the PGs did not move");
        AssertServes();
        Array.ForEach(SiteLayout.DaemonsAt(_cluster, 1), node => node.Start());
        AwaitClean();
        Assert.All(_cluster.Groups.In(Map), group =>
            Assert.All(Map.Locate(group).Acting, osd => Assert.True(osd.Value < 6))
        );

        LoseSite(0);
        AssertServes();
    }

    [GeneratedRegex(@"data survives the loss of any (\d) OSDs? or any \1 hosts?")]
    private static partial Regex MayLose();

    [GeneratedRegex(@"With any (\d) OSDs? or any \1 hosts?[a-z ]* down, reads and writes go on")]
    private static partial Regex MayLack();

    private static IEnumerable<PgId> GroupsOf(long pool) =>
        Enumerable.Range(0, Groups).Select(seed => new PgId(pool, (uint)seed));

    private void AssertPromisesOfHosts()
    {
        (int mayLose, int mayLack) = (Promised(MayLose()), Promised(MayLack()));
        OsdNode[] running = Array.FindAll(_cluster.Osds, osd => osd.IsRunning);
        PgId[] groups = _cluster.Groups.In(Map);
        Assert.All(groups, group => Assert.True(running.Count(osd => osd.FindGroup(group) is not null) > mayLose));

        Assert.InRange(mayLack, 0, 1); // or single hosts would not be all choices
        foreach (OsdNode osd in running.Where(_ => mayLack > 0))
        {
            osd.Crash(power: true);
            _cluster.Await(() => !Map.IsUp(osd.Id), s_longestPause, $"{osd.Name} stayed up");
            AssertServes();
            osd.Start();
            _cluster.Await(() => Map.IsUp(osd.Id), s_patience, $"{osd.Name} stayed down");
            AwaitRest();
        }

        OsdId[] tooMany = [.. Map.Locate(groups[0]).Acting.Where(osd => osd.Value % 2 == 0).Take(mayLack + 1)];
        Array.ForEach(tooMany, osd => _cluster.Osds[osd.Value].Crash(power: true));
        Assert.InRange(CountServing(), 0, Groups - 1);
        Assert.Contains("too few OSDs to serve", Promise());
    }

    private string Promise()
    {
        _cluster.Loop.RunFor(TimeSpan.FromSeconds(5)); // nothing is promised before the PGs have reported
        var request = new PoolListRequest { Name = SimulatedCluster.PoolName };
        Rpc.Admin.PoolInfo pool = _cluster.Command("PoolList", request, PoolListReply.Parser).Pools[0];
        return string.Join(' ', pool.Summary.Concat(pool.Warnings));
    }

    private int Promised(Regex sentence) =>
        sentence.Match(Promise()) is { Success: true } found ? found.Groups[1].Value[0] - '0' : 0;

    private void SetClass(string name)
    {
        var request = new PoolSetRequest
        {
            Name = SimulatedCluster.PoolName,
            Key = "device_class",
            Value = name,
        };
        _cluster.Command("PoolSet", request, ChangeReply.Parser);
    }

    private void LoseSite(int site)
    {
        Array.ForEach(SiteLayout.DaemonsAt(_cluster, site), node => node.Crash(power: true));
        _cluster.Await(() => Map.Stretch!.Lost == SiteLayout.SiteOf(site), s_longestPause, "no site went on");
    }

    private void AwaitClean() => _cluster.Await(_cluster.IsClean, s_patience, "the cluster did not become clean");

    private void AwaitRest() =>
        _cluster.Await(() => _cluster.Groups.In(Map).All(IsAtRest), s_patience, "the PGs did not come to rest");

    // As clean as a PG can be while a site is lost.
    private bool IsAtRest(PgId group) =>
        HasArrived(group) && Map.Locate(group) is var mapping && mapping.Acting.SequenceEqual(mapping.Up);

    // A PG that moves while a site is lost keeps its former members too, in place of the copies that it lacks.
    private bool HasArrived(PgId group) =>
        Map.Locate(group) is { Primary.IsSome: true } mapping
        && mapping.Acting.Take(mapping.Up.Length).SequenceEqual(mapping.Up)
        && _cluster.Osds[mapping.Primary.Value].StateOf(group) is { } state
        && state.Map == Map.Epoch
        && state.Text.Split('+').Contains("active")
        && !state.Text.Contains("recover", StringComparison.Ordinal)
        && !state.Text.Contains("backfill", StringComparison.Ordinal);

    private void AssertServes() => Assert.Equal(Groups, CountServing());

    // The PGs that answer within the longest pause. Only operations count that begin when all OSDs have had the time
    // to learn the present map, and by then the probe has read back what it wrote before.
    private int CountServing()
    {
        TimeSpan since = _cluster.Loop.Now + TimeSpan.FromSeconds(2);
        while (Count() < Groups && _cluster.Loop.Now < since + s_longestPause)
        {
            _cluster.Loop.RunFor(TimeSpan.FromMilliseconds(100));
        }

        Assert.Null(_probe.Failure);
        return Count();

        int Count() => _lastBegun.Values.Count(began => began >= since);
    }
}
