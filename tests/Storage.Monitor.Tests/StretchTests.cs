using Storage.Cluster;
using Storage.Monitor.Sites;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Monitor.Tests;

// Even OSDs and monitors 1 and 3 are in the east, odd ones and 2 and 4 in the west; monitor 5 breaks ties.
public sealed class StretchTests
{
    private readonly CoreHarness _core = new(osds: 6, hosts: 6);

    public StretchTests()
    {
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "vms", PgNum = 16 });
        _core.Change(draft =>
        {
            for (int i = 0; i < 6; i++)
            {
                draft.SetCrush(
                    draft.Crush.WithMovedBucket(
                        $"host{i}",
                        [("datacenter", i % 2 == 0 ? "east" : "west"), ("root", "default")]
                    )
                );
            }

            draft.SetMonitors([
                .. Enumerable
                    .Range(0, 5)
                    .Select(i => new MonitorInfo(
                        (ulong)i + 1,
                        i < 4 ? $"host{i}" : "e",
                        new NodeAddress($"mon{i}", 1),
                        default
                    )),
            ]);
        });
    }

    [Theory]
    [InlineData("east", "e", "two sites")]
    [InlineData("east,north", "e", "no site 'north'")]
    [InlineData("east,west", "f", "no monitor 'f'")]
    [InlineData("east,west", "host0", "would be lost with it")]
    [InlineData("east,host1", "e", "OSDs on 1 host, and needs")]
    [InlineData("east,west", "mon-e", "being measured")]
    public void ARefusalSaysWhyAndChangesNothing(string sites, string tiebreaker, string why)
    {
        Epoch before = _core.Map.Epoch;
        Assert.Contains(
            why,
            _core
                .Admin(
                    "StretchEnable",
                    new StretchEnableRequest { Sites = { sites.Split(',') }, Tiebreaker = tiebreaker }
                )
                .Refusal.ToString()
        );
        Assert.Equal(before, _core.Map.Epoch);
    }

    [Fact]
    public void ACodedPoolInTheTrashIsNoObstacleAndStaysIfTheChangeIsRefused()
    {
        var coded = new PoolCreateRequest
        {
            Name = "cold",
            PgNum = 4,
            Type = Rpc.Admin.PoolType.Erasure,
            DataChunks = 2,
            CodingChunks = 1,
        };
        _core.Admin("PoolCreate", coded);
        var stretch = new StretchEnableRequest { Sites = { "east", "west" }, Tiebreaker = "e" };
        Assert.Contains("'cold' is erasure-coded", _core.Admin("StretchEnable", stretch).Refusal.Message);

        _core.Admin("PoolRemove", new PoolRemoveRequest { Name = "cold", Confirmed = true });
        Assert.Contains("being measured", _core.Admin("StretchEnable", stretch).Refusal.Message);
        Assert.Single(_core.Map.WithTrash.Pools, pool => pool.Trash is not null);
    }

    [Fact]
    public void TwoCopiesAtOneSiteAreEnoughOnlyWhenTheOtherIsLost()
    {
        _core.Stretch(StretchState.Both);
        OsdId[][] before = Placed();
        Assert.All(before, up => Assert.Equal([0, 0, 1, 1], up.Select(osd => osd.Value % 2)));
        Assert.Equal((false, true), (AreEnough(0, 2), AreEnough(0, 1)));

        _core.Leader.Sites = new SiteView("east", SiteLink.Cut);
        _core.Pass(5, 0, 1, 2, 3, 4, 5);
        Assert.Null(_core.Map.Stretch!.Lost); // only its monitors are away
        _core.Report(0, 1);
        _core.Report(0, 3);
        _core.Pass(1, 0, 2, 4);
        Assert.Equal((true, false, false), (AreEnough(0, 2), AreEnough(0), AreEnough(1, 3)));
        Assert.Equal(before.Select(up => up[..2]), Placed().Select(up => up[..^1])); // a third copy, and nothing moves

        _core.Pass(700, 0, 2, 4);
        _core.Boot(1, 200);
        _core.Pass(2, 0, 2, 4);
        Assert.True(_core.Osd(1) is { IsUp: false, IsIn: true });
    }

    [Fact]
    public void ASiteThatStopsFirstInAShutdownIsLostOnlyIfTheOtherGoesOn()
    {
        _core.Stretch(StretchState.Both);
        _core.Leader.Sites = new SiteView("east", SiteLink.Well);
        _core.Admin("ShutdownBegin", new ShutdownBeginRequest());
        Array.ForEach([1, 3, 5], osd => _core.Report(0, osd, refused: true));

        _core.Pass(100, 0, 2, 4);
        Assert.Null(_core.Map.Stretch!.Lost);

        _core.Pass(30, 0, 2, 4);
        Assert.Equal("west", _core.Map.Stretch!.Lost);
    }

    [Fact]
    public void TheBalancerEvensOutEachSiteByItself()
    {
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "many", PgNum = 128 });
        _core.Stretch(StretchState.Both);
        Core.UpmapPlan plan = Core.UpmapBalancer.Plan(_core.Map, 100);
        Assert.True(plan is { WorstBefore: > 1, WorstAfter: < 1 });
        Assert.All(plan.Moves, move => Assert.Equal(move.From.Value % 2, move.To.Value % 2));
    }

    [Fact]
    public void PoolsAndSitesStayAsTheMonitorsNeedThem()
    {
        _core.Stretch(StretchState.Both);
        Assert.All(
            [
                _core.Admin(
                    "PoolSet",
                    new PoolSetRequest
                    {
                        Name = "vms",
                        Key = "size",
                        Value = "2",
                        Confirmed = true,
                    }
                ),
                _core.Admin("PoolCreate", new PoolCreateRequest { Name = "small", Size = 2 }),
                _core.Admin(
                    "CrushSet",
                    new CrushSetRequest
                    {
                        Text = _core.Map.Crush.DecompileText().Replace("west", "north"),
                        Confirmed = true,
                    }
                ),
            ],
            answer => Assert.Contains("stretch", answer.Refusal.ToString())
        );
        Assert.Throws<RefusedException>(() =>
            _core.Admin("ConfigSet", new ConfigSetRequest { Section = "stretch", Key = "state" })
        );
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "later" });
        Assert.Equal([4, 4], _core.Map.Pools.Select(pool => pool.Size));
    }

    [Theory]
    [InlineData("0 2 4", "0 hosts")]
    [InlineData("0 1 2 4", "1 host")]
    public void AClassThatASiteLacksIsRefusedEvenIfConfirmed(string osds, string hosts)
    {
        GiveClass("nvme", [.. osds.Split(' ').Select(osd => osd[0] - '0')]);
        _core.Stretch(StretchState.Both);
        Epoch before = _core.Map.Epoch;
        var create = new PoolCreateRequest
        {
            Name = "fast",
            DeviceClass = "nvme",
            Confirmed = true,
        };

        Assert.Contains(
            $"site west cannot hold pool 'fast': it has nvme OSDs on {hosts}, and needs 2",
            _core.Admin("PoolCreate", create).Refusal.Message
        );
        Assert.Contains("site west cannot hold pool 'vms'", Set("device_class", "nvme"));
        Assert.Equal(before, _core.Map.Epoch);
    }

    [Fact]
    public void AClusterWithAPoolAtOneSiteIsNotStretched()
    {
        GiveClass("nvme", 0, 2, 4);
        Assert.Equal("", Set("device_class", "nvme"));
        var request = new StretchEnableRequest { Sites = { "east", "west" }, Tiebreaker = "e" };

        Assert.Contains("site west cannot hold pool 'vms'", _core.Admin("StretchEnable", request).Refusal.Message);
    }

    [Theory]
    [InlineData(StretchState.Both, null, 4)]
    [InlineData(StretchState.Filling, "east", 5)]
    [InlineData(StretchState.Alone, "east", 5)]
    public void APoolGetsAClassAndLosesItInEachState(StretchState state, string? ahead, int size)
    {
        GiveClass("ssd", 0, 1, 2, 3, 4);
        _core.Stretch(StretchState.Both);
        Assert.Equal(("", ""), (Set("device_class", "ssd"), Set("device_class", "any")));
        _core.Stretch(state, ahead);

        foreach ((string key, string value) in ((string, string)[])[("rule", "stretched_ssd"), ("device_class", "ssd")])
        {
            Assert.Equal("", Set(key, value));
            Assert.All(Placed(), up => Assert.Equal((size, false), (up.Length, up.Contains(new OsdId(5)))));
            Assert.Equal("", Set("device_class", "any"));
            Assert.Contains(Placed(), up => up.Contains(new OsdId(5)));
        }

        Assert.Equal("", Set("failure_domain", "host"));
        Assert.Contains("the cluster is stretched", Set("failure_domain", "osd"));
        Assert.Contains("the cluster is stretched", Set("rule", "replicated_host"));
        Assert.Contains("has class 'tape'", Set("device_class", "tape"));
    }

    [Fact]
    public void AClassOutlastsTheStretching()
    {
        GiveClass("ssd", 0, 1, 2, 3);
        _core.Stretch(StretchState.Both);
        Assert.Equal("", Set("device_class", "ssd"));

        _core.Admin("StretchDisable", new StretchDisableRequest { Confirmed = true });

        Assert.Null(_core.Map.Stretch);
        Assert.All(Placed(), up => Assert.Equal((3, 3), (up.Length, up.Count(osd => osd.Value < 4))));
    }

    [Fact]
    public void APoolThatLosesASiteIsNamedWithAdviceThatWorks()
    {
        GiveClass("ssd", 0, 1, 2, 3);
        _core.Stretch(StretchState.Both);
        Assert.Equal("", Set("device_class", "ssd"));
        Assert.Empty(SiteHealth.FindFlaws(_core.Map, _core.Map.Stretch!));
        var takeOut = new OsdIdsRequest { Osds = { 1, 3 } };
        Assert.Contains("site west could not hold it", _core.Admin("OsdOut", takeOut).Refusal.Message);

        takeOut.Confirmed = true;
        _core.Admin("OsdOut", takeOut);

        Assert.Contains(SiteHealth.FindFlaws(_core.Map, _core.Map.Stretch!), flaw =>
            flaw.StartsWith("site west cannot hold pool 'vms'", StringComparison.Ordinal)
            && flaw.EndsWith("'storage pool set vms device_class any'", StringComparison.Ordinal)
        );
        Assert.DoesNotContain("either site", Promise());
        Assert.Contains("the loss of east can lose data", Promise());
        Assert.Equal("vms", Assert.Single(Pools.SiteRoom.FindStranded(_core.Map)));

        Assert.Equal("", Set("device_class", "any"));
        Assert.Empty(Pools.SiteRoom.FindStranded(_core.Map));
    }

    [Fact]
    public void OnlyCopiesThatExistAreCounted()
    {
        _core.Stretch(StretchState.Both);
        Assert.Contains("2 at east and 2 at west. A byte takes 4 bytes", Promise());

        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 1, 3, 5 }, Confirmed = true });

        Assert.Contains("2 at east and 0 at west. A byte takes 2 bytes", Promise());
    }

    [Theory]
    [InlineData("down", "may be only at west")]
    [InlineData("incomplete", "may be only at west")]
    [InlineData("stale+active+clean", "1 of 16 PGs are not known to serve")]
    [InlineData("active+recovering+degraded", "1 of 16 PGs have copies that lack objects")]
    public void NothingIsPromisedWhileAPgDoesNotServeOrLacksObjects(string state, string warning)
    {
        _core.Stretch(StretchState.Alone, "east");
        Assert.Contains("data survives", Listed("active+clean"));

        Assert.Contains(warning, Listed(state));
        Assert.DoesNotMatch("survives|go on|at east|A byte takes", Listed(state));
    }

    [Theory]
    [InlineData("e", "east or of west")]
    [InlineData("host0", "west")]
    [InlineData("host1", "east")]
    public void AnAbsentMonitorEndsThePromiseForASiteAndHealthSaysSo(string absent, string sites)
    {
        _core.Stretch(StretchState.Both);
        string[] all = [.. _core.Map.Monitors.Select(monitor => monitor.Name)];
        var quorum = new QuorumView(all, [.. all.Where(name => name != absent)], "host2", 1, _core.Now);
        string risk = $"Without mon.{absent}, the loss of {sites} would cost the monitors their quorum";
        Assert.Contains("go on at one site", Listed("active+clean"));

        Assert.DoesNotContain("go on at one site", Listed("active+clean", absent));
        Assert.Contains(risk, Listed("active+clean", absent));
        Assert.Contains(
            Diagnosis.Make(_core.State, _core.Leader.Statistics, quorum, _core.Leader.Policy, _core.Now).Causes,
            cause => cause.NextStep.Contains(risk, StringComparison.Ordinal)
        );
    }

    [Fact]
    public void HealthAndTheStatusAgreeOnWhereWritesAre()
    {
        GiveClass("ssd", 0, 1, 2, 3);
        _core.Stretch(StretchState.Both);
        Assert.Equal("", Set("device_class", "ssd"));

        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 1 }, Confirmed = true });
        Assert.Empty(Pools.SiteRoom.FindStranded(_core.Map));
        Assert.Contains("'vms', although so far every write is at both sites", Raised("SITE_LAYOUT").Summary);

        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 3 }, Confirmed = true });
        Assert.Single(Pools.SiteRoom.FindStranded(_core.Map));
        Assert.DoesNotContain("both sites", Raised("SITE_LAYOUT").Summary);
    }

    [Fact]
    public void AnotherTiebreakerIsAdvisedOnlyForFlawsOfTheMonitors()
    {
        _core.Stretch(StretchState.Both);
        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 1, 3 }, Confirmed = true });
        Assert.Contains("hosts and OSDs", Raised("SITE_LAYOUT").Detail[^1]);
        Assert.DoesNotContain("tiebreaker", Raised("SITE_LAYOUT").Detail[^1]);

        _core.Admin("OsdIn", new OsdIdsRequest { Osds = { 1, 3 } });
        _core.Change(draft => draft.SetConfiguration("stretch/tiebreaker", "host0"));
        Assert.DoesNotContain("hosts and OSDs", Raised("SITE_LAYOUT").Detail[^1]);
        Assert.Contains("tiebreaker", Raised("SITE_LAYOUT").Detail[^1]);
    }

    [Fact]
    public void ASiteThatCanHoldNoPoolIsNotRequired()
    {
        _core.Stretch(StretchState.Filling, "east");
        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 1, 3, 5 }, Confirmed = true });
        _core.Leader.Sites = new SiteView("east", SiteLink.Steady);

        _core.Pass(5, 0, 1, 2, 3, 4, 5);

        Assert.Equal("vms", Assert.Single(Pools.SiteRoom.FindStranded(_core.Map)));
        Assert.Equal(StretchState.Filling, _core.Map.Stretch!.State);
    }

    [Theory]
    [InlineData(1, null, "", 1)]
    [InlineData(5, null, "", 1)]
    [InlineData(1, "west", "", 2)]
    [InlineData(1, null, "12 14 32 34", 1)]
    [InlineData(1, "west", "12 14 32 34", 2)] // by way of the tiebreaker
    [InlineData(5, null, "12 14 32 34 15 35", 2)]
    public void LeadershipComesToRestAtTheSiteThatShouldGoOn(ulong leader, string? ahead, string cuts, ulong last)
    {
        _core.Stretch(StretchState.Filling, ahead);
        TimeSpan now = default;
        Dictionary<ulong, Connectivity> all = _core.Map.Monitors.ToDictionary(
            one => one.Id,
            one => new Connectivity(one.Id, () => now)
        );
        for (; now.TotalSeconds < 3; now += TimeSpan.FromSeconds(0.25))
        {
            foreach ((ulong from, Connectivity links) in all)
            {
                foreach (
                    ulong to in all.Keys.Where(to =>
                        to != from && !cuts.Contains($"{from}{to}") && !cuts.Contains($"{to}{from}")
                    )
                )
                {
                    all[to].OnTold(from, links.Tell(_core.Map));
                    links.OnAnswer(to, now);
                }
            }
        }

        for (int hops = 0; all[leader].FindBetterLeader(_core.Map, _core.Map.Stretch!) is not 0 and var next; hops++)
        {
            Assert.True(hops < 2);
            leader = next;
        }

        Assert.Equal(last, leader);
    }

    private void GiveClass(string name, params int[] osds) =>
        _core.Change(draft =>
            draft.SetCrush(osds.Aggregate(draft.Crush, (map, osd) => map.WithDeviceClass(osd, name)))
        );

    // The refusal's text; empty if the setting was taken.
    private string Set(string key, string value)
    {
        var request = new PoolSetRequest
        {
            Name = "vms",
            Key = key,
            Value = value,
            Confirmed = true,
        };
        return _core.Admin("PoolSet", request).Refusal.Message;
    }

    private string Promise()
    {
        var description = new Pools.PoolDescription(_core.Map, _core.Map.Crush, _core.Map.FindPool(1)!);
        return string.Join(' ', description.Summarize().Concat(description.Warn()));
    }

    // What 'pool get' says if the first PG is in a state, and the others are clean.
    private string Listed(string state, params string[] absentMonitors)
    {
        PgView[] views =
        [
            .. _core
                .Leader.Statistics.Views(_core.Map, _core.Now, _core.Leader.Policy.StaleAfter)
                .Select(view => view with { State = view.Group.Seed == 0 ? state : "active+clean" }),
        ];
        var listing = new Admin.PoolListing(
            _core.Map,
            _core.Leader.Statistics,
            views,
            _core.Leader.Policy,
            PoolContents.None
        )
        {
            AbsentMonitors = absentMonitors,
        };
        Rpc.Admin.PoolInfo pool = listing.List(new PoolListRequest { Name = "vms" }).Pools[0];
        return string.Join(' ', pool.Summary.Concat(pool.Warnings));
    }

    private HealthFinding Raised(string code) =>
        HealthReport
            .Make(_core.State, _core.Leader.Statistics, _core.Quorum(), _core.Leader.Policy, _core.Now)
            .Single(finding => finding.Code == code);

    private OsdId[][] Placed() =>
        [.. Enumerable.Range(0, 16).Select(seed => _core.Map.Locate(new PgId(1, (uint)seed)).Up)];

    private bool AreEnough(params int[] osds) =>
        _core.Map.AreEnough(_core.Map.FindPool(1)!, [.. osds.Select(id => new OsdId(id))]);
}
