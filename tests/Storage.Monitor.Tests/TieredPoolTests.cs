using Storage.Cluster;
using Storage.Messaging;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>How the monitors create pools with tiers, and treat each of them as one pool.</summary>
public sealed class TieredPoolTests
{
    private const long Slow = 2;
    private readonly TierHarness _cluster = new();

    [Fact]
    public void TheFastestTierIsThePoolItselfAndTheReplySaysWhatEachSurvives()
    {
        var request = new PoolCreateRequest
        {
            Name = "vms",
            Tiers = { TierHarness.Spec("ssd:3"), TierHarness.Spec("hdd:4+2") },
        };
        var reply = (PoolCreateReply)_cluster.Core.Admin("PoolCreate", request).Reply!;

        Assert.Equal(("ssd:3 hdd:4+2", reply.PoolId), (_cluster.Tiers, _cluster.Owner.DirectoryId));
        Assert.All(ErasurePoolTests.UpSets(_cluster.Core, _cluster.Owner), up =>
            Assert.All(up, osd => Assert.True(osd.Value < 3))
        );
        Assert.Contains(
            "Tier ssd: Redundancy 3. The data survives the loss of any 2 OSDs or any 2 hosts.",
            reply.Summary
        );
        Assert.Contains(
            "Tier hdd: Redundancy 4+2. The data survives the loss of any 2 OSDs or any 1 host.",
            reply.Summary
        );
        Assert.Equal(3, reply.Summary.Count);
        Assert.Contains("'storage pool set vms:hdd failure_domain host'", Assert.Single(reply.Warnings));
        Assert.Equal("", _cluster.Set("failure_domain", "host", "vms:hdd"));
    }

    [Fact]
    public void AClusterThatOnceRanRelease13IsWarnedOfItsOldClients()
    {
        var cluster = new TierHarness(FormatLevel.Receipts);
        cluster.Core.Pass(0.5, [.. Enumerable.Range(0, 9)]);
        Assert.Equal(Refusal.None, cluster.Core.Admin("FinishUpgrade", new FinishUpgradeRequest()).Refusal);
        var request = new PoolCreateRequest
        {
            Name = "vms",
            Tiers = { TierHarness.Spec("ssd:3"), TierHarness.Spec("hdd:3") },
        };
        Assert.Contains(
            "release 1.3",
            ((PoolCreateReply)cluster.Core.Admin("PoolCreate", request).Reply!).Warnings[^1]
        );
    }

    [Theory]
    [InlineData(400L, 50_000, 400, true)]
    [InlineData(1200L, 50_000, 1200, false)]
    [InlineData(null, 400, 400, true)]
    public void HeatSaysHowManyRequestsItRestsOn(long? sample, long requests, ulong counted, bool isSmall)
    {
        _cluster.Create("ssd:3", "hdd:2+1");
        var figures = new Dictionary<long, TierStatistics>
        {
            [1] = new() { Sample = sample, Requests = requests },
        };
        _cluster.Osd = report => report.Osd.Value == 0 ? report with { Tiers = figures } : report;
        _cluster.Pass(0.5);

        PoolHeatReply heat = _cluster.Listing().Heat(new PoolHeatRequest { Pool = "vms" });
        Assert.Equal((counted, isSmall), (heat.CountedRequests, heat.SmallSample));
    }

    [Theory]
    [InlineData("ssd:3 hdd:8+3", "places it needs")]
    [InlineData("ssd:4 hdd:3", "places it needs")]
    [InlineData("ssd:3 tape:3", "no OSD has the device class 'tape'")]
    [InlineData("ssd:1 hdd:3", "a tier is no cache")]
    [InlineData("ssd:3 ssd:3", "named twice")]
    [InlineData("ssd:3 hdd:many", "'many' is neither")]
    [InlineData("ssd:3 ssd:2 hdd:3 hdd:2 hdd:2+1", "at most 4 tiers")]
    public void APoolThatIsRefusedLeavesNoPoolAndNoRule(string tiers, string reason)
    {
        Epoch epoch = _cluster.Map.Epoch;
        var request = new PoolCreateRequest { Name = "vms", Tiers = { tiers.Split(' ').Select(TierHarness.Spec) } };
        Assert.Contains(reason, _cluster.Try("PoolCreate", request));
        Assert.Equal(epoch, _cluster.Map.Epoch);
    }

    [Fact]
    public void TiersWaitForTheEndOfTheUpgrade()
    {
        var cluster = new TierHarness(FormatLevel.Tiers - 1);
        cluster.Do("PoolCreate", new PoolCreateRequest { Name = "vms", DeviceClass = "hdd" });
        Assert.Contains("storage upgrade finish", cluster.Add("ssd:3"));
        Assert.Contains("storage upgrade finish", cluster.Set("redundancy", "4+2"));
    }

    [Fact]
    public void TiersAndStretchingExcludeEachOther()
    {
        _cluster.Create("ssd:3", "hdd:3");
        var stretch = new StretchEnableRequest { Sites = { "host0", "host1" }, Tiebreaker = "a" };
        Assert.Contains("'vms' has several tiers", _cluster.Try("StretchEnable", stretch));

        TierHarness stretched = new TierHarness().Create("hdd:3");
        stretched.Core.Stretch(StretchState.Filling, sites: "host0,host1");
        Assert.Contains("a stretched cluster", stretched.Add("ssd:3"));
    }

    [Fact]
    public void ANewTierFindsItsPlaceByClassAndCodeOrIsToldIt()
    {
        _cluster.Create("hdd:3");
        Assert.Equal(("", ""), (_cluster.Add("hdd:4+2"), _cluster.Add("ssd:3")));
        Epoch epoch = _cluster.Map.Epoch;
        Assert.Equal(("", epoch), (_cluster.Add("ssd:3"), _cluster.Map.Epoch));
        Assert.Contains("--above TIER", _cluster.Add("ssd:2"));
        Assert.Contains("has no tier 'nvme'", _cluster.Add("ssd:2", above: "nvme"));
        Assert.Equal("", _cluster.Add("ssd:2", above: "ssd"));
        Assert.Equal("ssd-2:2 ssd:3 hdd:3 hdd-4+2:4+2", _cluster.Tiers);
        Assert.Contains("at most 4 tiers", _cluster.Add("hdd:2+1", below: "hdd"));
    }

    [Fact]
    public void APoolOnAllClassesIsLimitedToOneBeforeItGetsATier()
    {
        _cluster.Do("PoolCreate", new PoolCreateRequest { Name = "vms" });
        Assert.Contains("'storage pool set vms device_class hdd'", _cluster.Add("ssd:3"));
        Assert.Equal(("", ""), (_cluster.Set("device_class", "hdd"), _cluster.Add("ssd:3")));
        Assert.Equal(("ssd:3 hdd:3", "replicated_host_hdd"), (_cluster.Tiers, _cluster.Listed().Rule));
    }

    [Fact]
    public void HiddenPoolsFollowTheirOwnerAndAreNoPoolsToUsers()
    {
        _cluster.Create("ssd:3", "hdd:4+2");
        Assert.Contains("is no pool name", _cluster.Try("PoolCreate", new PoolCreateRequest { Name = "vms:tape" }));
        Assert.Contains(
            "no pool",
            _cluster.Try("PoolRemove", new PoolRemoveRequest { Name = "vms:hdd", Confirmed = true })
        );
        Assert.Contains(
            "no pool",
            _cluster.Try("PoolSnapshotCreate", new PoolSnapshotCreateRequest { PoolId = Slow, RequestId = 1 })
        );
        Assert.Contains("the whole pool", _cluster.Set("name", "free", "vms:hdd"));
        Assert.Contains("name one of vms:ssd, vms:hdd", _cluster.Set("min_size", "2"));
        Assert.Single(_cluster.Listing().List(new PoolListRequest()).Pools);

        Assert.Equal(("", ""), (_cluster.Set("compression", "zstd"), _cluster.Set("compression", "none", "vms:ssd")));
        Assert.Equal(["none", "zstd"], _cluster.Listed().Tiers.Select(tier => tier.Compression));
        Assert.Equal("", _cluster.Set("name", "guests"));
        Assert.Equal(["guests", "guests:hdd"], _cluster.Map.Pools.Select(pool => pool.Name));
        _cluster.Do(
            "PoolRemove",
            new PoolRemoveRequest
            {
                Name = "guests",
                Confirmed = true,
                Now = true,
            }
        );
        Assert.Empty(_cluster.Map.Pools);
    }

    [Fact]
    public void AQuotaCountsAllTiers()
    {
        _cluster.Create("ssd:3", "hdd:4+2").Set("quota_bytes", "1000");
        (_cluster.BytesPerGroup[1], _cluster.BytesPerGroup[Slow]) = (100, 100);
        _cluster.Pass(1);
        Assert.Equal(
            (800UL, 200UL, false),
            (_cluster.Listed().StoredBytes, _cluster.Listed().AvailableBytes, _cluster.Owner.IsFull)
        );
        _cluster.BytesPerGroup[Slow] = 160;
        _cluster.Pass(1);
        Assert.All(_cluster.Map.Pools, pool => Assert.True(pool.IsFull));
    }

    [Fact]
    public void APoolFarAboveItsQuotaTakesNoFurtherSnapshot()
    {
        _cluster.Create("ssd:3", "hdd:4+2").Set("quota_bytes", "1000");
        Assert.Equal("", TakeSnapshot(bytesPerGroup: 1 << 20));
        Assert.Contains("storage pool set vms quota_bytes", TakeSnapshot(bytesPerGroup: 1 << 30));

        string TakeSnapshot(long bytesPerGroup)
        {
            _cluster.BytesPerGroup[Slow] = bytesPerGroup;
            _cluster.Pass(1);
            var request = new PoolSnapshotCreateRequest
            {
                PoolId = _cluster.Owner.Id,
                RequestId = (ulong)bytesPerGroup,
            };
            return _cluster.Try("PoolSnapshotCreate", request);
        }
    }

    [Fact]
    public void TiersOnTheSameDisksDoNotCountTheirRoomTwice() =>
        Assert.Equal(2 * 950_000UL, _cluster.Create("ssd:3", "ssd:2+1").Listed().AvailableBytes);

    [Fact]
    public void AFullFastTierDoesNotMakeThePoolFull()
    {
        _cluster.Create("ssd:3", "hdd:4+2").BytesPerGroup[1] = TierHarness.DiskBytes / 4;
        _cluster.Pass(1);
        Assert.Equal(["OSD_FULL"], _cluster.HealthCodes());
        Assert.Equal((false, 4 * 950_000UL), (_cluster.Owner.IsFull, _cluster.Listed().AvailableBytes));
        _cluster.BytesPerGroup[Slow] = TierHarness.DiskBytes;
        _cluster.Pass(1);
        Assert.Contains("POOL_FULL", _cluster.HealthCodes());
    }

    [Fact]
    public void ASnapshotIsPurgedWhenAllTiersSaySo()
    {
        _cluster.Create("ssd:3", "hdd:4+2");
        _cluster.Do("PoolSnapshotCreate", new PoolSnapshotCreateRequest { PoolId = 1, RequestId = 1 });
        _cluster.Do("PoolSnapshotRemove", new PoolSnapshotRemoveRequest { PoolId = 1, Snapshots = { 1 } });
        SnapshotIntervals removed = _cluster.Owner.RemovedSnapshots;
        _cluster.Group = report => report.Group.Pool == Slow ? report : report with { PurgedSnapshots = removed };
        _cluster.Pass(2);
        Assert.False(_cluster.Owner.RemovedSnapshots.IsEmpty);
        _cluster.Group = report => report with { PurgedSnapshots = removed };
        _cluster.Pass(2);
        Assert.All(_cluster.Map.Pools, pool => Assert.Equal(removed, pool.PurgedSnapshots));
    }

    [Fact]
    public void TheHeatCurveSaysWhatTheFastTierCanServeAndWhatMoreFlashWouldBring()
    {
        // Of 4 MB, 0.4 MB get 60 % of the requests, and the next 1.6 MB the rest. The fast tier holds 0.8 MB.
        _cluster.Create("ssd:3", "hdd:2+1");
        (_cluster.BytesPerGroup[1], _cluster.BytesPerGroup[Slow]) = (100_000, 900_000);
        var figures = new Dictionary<long, TierStatistics>
        {
            [1] = new() { Heat = [new(90, 400_000, 6000)], RecentRequestsPerDay = 30 },
            [Slow] = new() { Heat = [new(50, 1_600_000, 4000)], RecentRequestsPerDay = 10 },
        };
        _cluster.Osd = report => report.Osd.Value == 0 ? report with { Tiers = figures } : report;
        _cluster.Pass(0.5);

        PoolHeatReply heat = _cluster.Listing().Heat(new PoolHeatRequest { Pool = "vms", MoreFlashBytes = 1_500_000 });
        Assert.Equal(
            [6, 12, 30, 60, 70, 80, 100, 100],
            heat.Curve.Select(point => Math.Round(point.RequestShare * 100))
        );
        Assert.Equal([0.75, 0.25], heat.Tiers.Select(tier => tier.HitRate));
        Assert.Equal(0.7, heat.Best.RequestShare, 3);
        Assert.Equal(0.8, heat.WithMoreFlash.RequestShare, 3);
    }
}
