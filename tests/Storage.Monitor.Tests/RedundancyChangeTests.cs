using Storage.Cluster;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The monitors' part in converting a pool between copies and codes.</summary>
public sealed class RedundancyChangeTests
{
    private readonly TierHarness _cluster = new TierHarness().Create("hdd:3");

    [Fact]
    public void APoolIsConvertedThereAndBackOnItsOwnDevicesAndHosts()
    {
        _cluster.Set("compression", "lz4");
        Assert.Equal("", _cluster.Set("redundancy", "4+2"));
        Assert.Equal("hdd:3(drains) hdd-4+2:4+2", _cluster.Tiers);
        _cluster.Pass(4);
        Rpc.Admin.PoolInfo pool = _cluster.Listed();
        Assert.Equal(
            (1, "4+2", "erasure_2_per_host_hdd", "lz4"),
            (pool.Id, pool.Redundancy, pool.Rule, pool.Compression)
        );

        Assert.Equal("", _cluster.Set("redundancy", "3"));
        _cluster.Pass(4);
        Assert.Equal(("hdd:3", "replicated_host_hdd"), (_cluster.Tiers, _cluster.Listed().Rule));
        Assert.Equal(["vms", "vms:hdd"], _cluster.Map.Pools.Select(one => one.Name));
    }

    [Fact]
    public void WithoutAQuorumAConvertedPoolIsJudgedByThePgsOfItsTier()
    {
        _cluster.Set("redundancy", "4+2");
        _cluster.Pass(4);
        Assert.Equal(0, _cluster.Owner.PgCount);
        HashSet<OsdId> silent = [.. _cluster.Map.Osds.Select(osd => osd.Id)];

        Assert.Empty(Notifications.OsdRollCall.FindHarms(_cluster.Map, new HashSet<OsdId>()));
        Assert.Equal(
            KeyValuePair.Create(_cluster.Owner.Id, DataState.Unavailable),
            Assert.Single(Notifications.OsdRollCall.FindHarms(_cluster.Map, silent))
        );
    }

    [Fact]
    public void TheSameCommandPausesResumesAndTurnsBack()
    {
        _cluster.BytesPerGroup[1] = 1024;
        _cluster.Set("redundancy", "4+2");
        Epoch began = _cluster.Owner.Tiering!.Changed;
        Assert.Equal("", _cluster.Set("redundancy", "pause"));
        _cluster.Pass(1);
        Assert.Equal(
            "converts from 3 to 4+2 (paused): 4 KiB in 4 objects left to move",
            _cluster.Listed().TierActivity
        );
        Assert.Contains(
            "converts from 3 to 4+2",
            _cluster.Core.Leader.Progress.Items(_cluster.Core.Now).Single().Message
        );

        Assert.Contains("redundancy 3'", _cluster.Set("redundancy", "2+1"));
        Assert.Equal("", _cluster.Set("redundancy", "4+2"));
        Assert.Equal((false, began), (_cluster.Owner.Tiering!.IsPaused, _cluster.Owner.Tiering.Changed));

        Assert.Equal("", _cluster.Set("redundancy", "3"));
        Assert.Equal(
            ("hdd:3 hdd-4+2:4+2(drains)", _cluster.Map.Epoch),
            (_cluster.Tiers, _cluster.Owner.Tiering.Changed)
        );
        _cluster.Pass(4);
        Assert.Equal(("hdd:3", 4), (_cluster.Tiers, _cluster.Owner.PgCount));
    }

    [Fact]
    public void AnotherNumberOfCopiesNeedsNoConversion()
    {
        Assert.Equal("", _cluster.Set("redundancy", "2"));
        Assert.Equal((2, null), (_cluster.Owner.Size, _cluster.Owner.Tiering));
    }

    [Fact]
    public void AConversionReservesItsRoomFromOtherPoolsAndConversions()
    {
        // A pool of 2+1 on the three ssd: each has half of the data now, and all of it as copies.
        foreach (string name in (string[])["a", "b"])
        {
            _cluster.Do("PoolCreate", new PoolCreateRequest { Name = name, Tiers = { TierHarness.Spec("ssd:2+1") } });
            _cluster.BytesPerGroup[_cluster.Map.FindPool(name)!.Id] = 150_000;
        }

        _cluster.Pass(0.5);
        Assert.Equal(2 * 350_000UL, _cluster.Listed("b").AvailableBytes);
        Assert.Equal("", _cluster.Set("redundancy", "3", "a"));
        Assert.Equal(2 * 50_000UL, _cluster.Listed("b").AvailableBytes);

        Epoch epoch = _cluster.Map.Epoch;
        Assert.Contains(
            "needs 586 KiB for all drains and conversions, and has 293 KiB",
            _cluster.Set("redundancy", "3", "b")
        );
        Assert.Equal(epoch, _cluster.Map.Epoch);
        Assert.DoesNotContain("TIER_DRAIN_NO_ROOM", _cluster.HealthCodes());

        _cluster.BytesPerGroup[_cluster.Map.FindPool("b")!.Id] = 200_000;
        _cluster.Pass(0.5);
        Assert.Contains("TIER_DRAIN_NO_ROOM", _cluster.HealthCodes());
    }

    [Fact]
    public void AWellFilledPoolOfCopiesCanBecomeACodeBecauseEachMoveFreesRoom()
    {
        _cluster.Do("PoolCreate", new PoolCreateRequest { Name = "a", Tiers = { TierHarness.Spec("ssd:3") } });
        _cluster.BytesPerGroup[2] = 200_000;
        _cluster.Pass(0.5);
        Assert.Equal("", _cluster.Set("redundancy", "2+1", "a"));
    }

    [Fact]
    public void ANewLeaderStartsNoConversionBeforeItKnowsWhatThePoolHolds()
    {
        _cluster.Core.Elect();
        Assert.Contains("did not report yet", _cluster.Set("redundancy", "4+2"));
    }

    [Theory]
    [InlineData("8+3", "places it needs")]
    [InlineData("5+1", "places it needs")] // it would fit, if it gave up surviving the loss of a host
    [InlineData("1+1", "2 to 16 data shards")]
    [InlineData("pause", "nothing moves")]
    public void WhatCannotBeIsRefusedAndLeavesNothing(string redundancy, string reason)
    {
        Epoch epoch = _cluster.Map.Epoch;
        Assert.Contains(reason, _cluster.Set("redundancy", redundancy));
        Assert.Equal(epoch, _cluster.Map.Epoch);
    }

    [Fact]
    public void APoolWithTiersIsRefusedWithAdviceThatWorks()
    {
        _cluster.Add("ssd:3");
        Assert.Contains("name one of vms:ssd, vms:hdd", _cluster.Set("redundancy", "2+1"));
        Assert.Contains("drain the other tiers", _cluster.Set("redundancy", "2+1", "vms:hdd"));
        Assert.Contains(
            "'storage pool tier add vms ssd:2+1 --below ssd' and 'storage pool tier drain vms ssd'",
            _cluster.Set("redundancy", "2+1", "vms:ssd")
        );
        _cluster.Pass(0.5);
        Assert.Equal(("", ""), (_cluster.Add("ssd:2+1", below: "ssd"), _cluster.Drain("ssd")));
        _cluster.Pass(4);
        Assert.Equal("ssd-2+1:2+1 hdd:3", _cluster.Tiers);
    }
}
