using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using static Storage.Monitor.Tests.ErasurePoolTests;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tests;

/// <summary>What balancing, maintenance, health and the figures of space make of erasure-coded pools.</summary>
public sealed class ErasurePoolUpkeepTests
{
    [Theory]
    [InlineData("4+2", 12, 3, 2)]
    [InlineData("4+2", 15, 5, 2)]
    [InlineData("4+2", 13, 4, 2)]
    [InlineData("8+3", 16, 4, 3)]
    public void TheBalancerEvensOutShardsWithinTheRuleAndItsMovesStay(string code, int osds, int hosts, int perHost)
    {
        var core = new CoreHarness(osds, hosts);
        PoolInfo pool = Create(core, code, groups: 64);
        UpmapPlan plan = UpmapBalancer.Plan(core.Map, 1000);
        Assert.True(plan.WorstBefore > 2);
        Assert.Equal(64.0 * pool.Size, plan.Shares.Sum(share => share.Share), 6);

        core.Change(draft => plan.AddTo(draft));

        Assert.InRange(UpmapBalancer.Plan(core.Map, 0).WorstBefore, 0, 1);
        Assert.Equal(perHost, MostOnAHost(core, pool));

        // CRUSH now chooses other OSDs beside the balancer's.
        Assert.Equal(Refusal.None, core.Admin("OsdOut", new OsdIdsRequest { Osds = { 0 } }).Refusal);
        AddOsd(core, osds, "another");
        Assert.Equal(perHost, MostOnAHost(core, pool));
        Assert.All(UpSets(core, pool), up => Assert.Equal(pool.Size, up.Length));
    }

    [Fact]
    public void TheOtherHostsTakeTheShardsOfAHostThatIsOut()
    {
        var core = new CoreHarness(8, 4);
        PoolInfo pool = Create(core, "4+2");
        Assert.Equal(Refusal.None, core.Admin("OsdOut", new OsdIdsRequest { Osds = { 0, 4 } }).Refusal);
        Assert.All(UpSets(core, pool), up => Assert.Equal([1, 2, 3, 5, 6, 7], up.Select(osd => osd.Value).Order()));
        Assert.Contains("1 of 6 shards", core.Admin("OsdOut", new OsdIdsRequest { Osds = { 1 } }).Refusal.Message);
    }

    [Theory]
    [InlineData(3, true)] // all OSDs of a host share one device
    [InlineData(6, false)]
    public void ShardsOfOneHostShareADeviceOnlyIfItHasNoOther(int devices, bool areShared)
    {
        var core = new CoreHarness(12, 3);
        for (int osd = 0; osd < 12; osd++)
        {
            var device = new SharedDeviceInfo { Id = CoreHarness.Uuid(osd % devices).ToString(), Fast = true };
            core.Admin("OsdSetDevice", new OsdSetDeviceRequest { Osd = osd, Device = device });
        }

        PoolInfo pool = Create(core, "4+2", groups: 64);
        core.Change(draft => UpmapBalancer.Plan(core.Map, 1000).AddTo(draft));

        Assert.Empty(UpmapBalancer.Plan(core.Map, 1000).Moves);
        Assert.Equal(2, MostOnAHost(core, pool));
        Assert.All(UpSets(core, pool), up => Assert.Equal(devices, up.DistinctBy(osd => osd.Value % devices).Count()));
        Assert.DoesNotContain("PG_SHARED_DEVICE", HealthCodes(core));
        Assert.Equal(
            areShared,
            new Pools.PoolDescription(core.Map, core.Map.Crush, pool)
                .Warn()
                .Any(text => text.Contains("share a device", StringComparison.Ordinal))
        );
    }

    [Fact]
    public void HealthAsksToSpreadAPoolOnceThereAreEnoughHosts()
    {
        var core = new CoreHarness(6, 1);
        PoolInfo pool = Create(core, "4+2");
        Assert.Contains("places it needs", Set(core, "failure_domain", "host").Message);
        for (int osd = 6; osd < 10; osd++)
        {
            Assert.DoesNotContain("POOL_FAILURE_DOMAIN", HealthCodes(core));
            AddOsd(core, osd, $"new{osd % 2}");
        }

        Assert.Contains("POOL_FAILURE_DOMAIN", HealthCodes(core));
        Assert.Equal(Refusal.None, Set(core, "failure_domain", "host"));
        Assert.Equal(2, MostOnAHost(core, pool));
        Assert.DoesNotContain("POOL_FAILURE_DOMAIN", HealthCodes(core));
    }

    [Fact]
    public void ADeviceClassLimitsTheOsdsAndTheHostsThatCount()
    {
        var core = new CoreHarness(6, 6);
        for (int osd = 6; osd < 12; osd++)
        {
            AddOsd(core, osd, $"host{osd % 3}", "hdd");
        }

        PoolCreateRequest request = Request("4+2");
        request.DeviceClass = "hdd";
        Assert.Equal(Refusal.None, core.Admin("PoolCreate", request).Refusal);
        Assert.Equal("erasure_2_per_host_hdd", core.Map.Crush.GetRuleName(core.Map.FindPool("cold")!.RuleId));
        Assert.All(UpSets(core, core.Map.FindPool("cold")!), up => Assert.Equal(6, up.Count(osd => osd.Value >= 6)));
    }

    [Theory]
    [InlineData(6, 0, 0, null)]
    [InlineData(6, 0, 2, "has not reported since")]
    [InlineData(6, 3, 0, "lacks 3 shards of objects")]
    [InlineData(5, 10, 0, "would have 4 of the 5 shards")]
    public void AnOsdMayStopOnlyIfWritesKeepEnoughUsableShards(int acting, int missing, int newcomers, string? reason)
    {
        var core = new CoreHarness(6, 6);
        var group = new PgId(Create(core, "4+2", groups: 1).Id, 0);
        OsdId[] members = core.Map.Locate(group).Up[..acting];
        OsdId[] reported = members[..^newcomers];
        var report = new PgStatistics(group, "active", reported, reported, default, 10, 0, missing, 0, 0, 0);
        var view = new PgView(group, report.State, new PgMapping(members, members), report, core.Map.Epoch);

        OsdVerdict verdict = OsdSafety.JudgeStop(core.Map, [view], [members[1]]);

        Assert.Equal(reason is null, verdict.Safe);
        Assert.All(verdict.Reasons, text => Assert.Contains(reason!, text));
    }

    [Fact]
    public void SpaceAndTheAutoscalerCountShardsAndNotCopies()
    {
        var core = new CoreHarness(6, 6);
        PoolInfo pool = Create(core, "4+2");
        Assert.Equal(4000, PoolSpace.Available(PoolSpace.SharesOf(pool, pg => core.Map.Locate(pg).Acting), _ => 1000));
        Assert.Equal(0.5, PgAutoscaler.Advise([new PoolDemand(1, 6, 32, 2000, 0, 6, 6000, DataShards: 4)])[0].Share);
    }

    [Fact]
    public void AClusterIsEitherStretchedOrHasErasureCodes()
    {
        var core = new CoreHarness(6, 6);
        Create(core, "4+2");
        var stretch = new StretchEnableRequest { Sites = { "host0", "host1" }, Tiebreaker = "a" };
        Assert.Contains("pool 'cold' is erasure-coded", core.Admin("StretchEnable", stretch).Refusal.Message);

        core = new CoreHarness(6, 2);
        core.Stretch(StretchState.Filling, sites: "host0,host1");
        Assert.Contains("a stretched cluster cannot", core.Admin("PoolCreate", Request("2+1")).Refusal.Message);
    }

    internal static void AddOsd(CoreHarness core, int osd, string host, string deviceClass = "")
    {
        core.Admin(
            "OsdCreate",
            new OsdCreateRequest
            {
                Uuid = CoreHarness.Uuid(osd).ToString(),
                CrushWeight = 1,
                DeviceClass = deviceClass,
                Location = { ["root"] = CrushPlan.Root, ["host"] = host },
            }
        );
        core.Boot(osd, 100);
        core.Settle();
    }

    private static IEnumerable<string> HealthCodes(CoreHarness core) =>
        HealthReport
            .Make(core.State, core.Leader.Statistics, new(["a"], ["a"], "a", 1, core.Now), core.Leader.Policy, core.Now)
            .Select(finding => finding.Code);
}
