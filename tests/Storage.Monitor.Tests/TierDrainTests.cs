using Storage.Cluster;
using Storage.Messaging;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>When the leader removes a tier that drains, and when it must not.</summary>
public sealed class TierDrainTests
{
    private const long Slow = 2;
    private static readonly PgId s_group = new(Slow, 3);
    private readonly TierHarness _cluster = new TierHarness().Create("ssd:3", "hdd:2");

    [Fact]
    public void AnEmptyTierIsRemovedAfterTheGrace()
    {
        Assert.Equal("", _cluster.Drain("hdd"));
        _cluster.Pass(2.5);
        Assert.Equal("ssd:3 hdd:2(drains)", _cluster.Tiers);
        _cluster.Pass(1.5);
        Assert.Equal(("ssd:3", _cluster.Map.Epoch), (_cluster.Tiers, _cluster.Owner.Tiering!.Changed));
        Assert.Null(_cluster.Map.FindPool(Slow));
    }

    [Theory]
    [InlineData("no sweep")]
    [InlineData("a sweep that began before the drain")]
    [InlineData("an object in the sweep")]
    [InlineData("an unsettled move")]
    [InlineData("a leftover record")]
    [InlineData("an object in the count")]
    [InlineData("an unfound object")]
    [InlineData("peering")]
    [InlineData("other members")]
    [InlineData("a pause")]
    public void OnePgWithoutProofKeepsTheTier(string flaw)
    {
        Epoch before = _cluster.Map.Epoch;
        _cluster.Drain("hdd");
        _cluster.Sweep = (group, empty) =>
            (group == s_group ? flaw : "") switch
            {
                "no sweep" => null,
                "a sweep that began before the drain" => empty with { Began = before },
                "an object in the sweep" => empty with { Objects = 1 },
                "an unsettled move" => empty with { Unsettled = 1 },
                "a leftover record" => empty with { Records = 1 },
                _ => empty,
            };
        _cluster.Group = report =>
            (report.Group == s_group ? flaw : "") switch
            {
                "an object in the count" => report with { Objects = 1 },
                "an unfound object" => report with { UnfoundObjects = 1 },
                "peering" => report with { State = "peering" },
                "other members" => report with { Acting = [report.Acting[0]] },
                _ => report,
            };
        _cluster.Do("PoolTierPause", new PoolTierPauseRequest { Pool = "vms", Paused = flaw == "a pause" });
        _cluster.Pass(5);
        Assert.NotNull(_cluster.Map.FindPool(Slow));

        (_cluster.Sweep, _cluster.Group) = ((_, empty) => empty, report => report);
        _cluster.Do("PoolTierPause", new PoolTierPauseRequest { Pool = "vms" });
        _cluster.Pass(4);
        Assert.Null(_cluster.Map.FindPool(Slow));
    }

    [Fact]
    public void HealthNamesAnObjectThatHoldsADrainUpUntilTheDrainIsCancelled()
    {
        _cluster.Drain("hdd");
        var stuck = new StuckObject(DrainObstacle.Disputed, "two\nlines");
        _cluster.Sweep = (group, empty) => group == s_group ? empty with { Objects = 1, Stuck = stuck } : empty;
        _cluster.Pass(1);

        string line = _cluster.Health().Single(finding => finding.Code == "TIER_DRAIN_STALLED").Detail[0];
        Assert.Contains("object 'two?lines' of pg 2.3 exists in two tiers", line);
        Assert.Contains("'storage pg mark-unfound-lost 2.3 delete --yes-i-really-mean-it'", line);

        _cluster.Drain("hdd", cancel: true);
        Assert.DoesNotContain("TIER_DRAIN_STALLED", _cluster.HealthCodes());
    }

    [Fact]
    public void TheSweepOfAFormerPrimaryIsNoProof()
    {
        _cluster.Drain("hdd");
        _cluster.Pass(1);
        OsdId[] members = _cluster.Map.Locate(s_group).Acting;
        _cluster.Core.Change(draft => draft.SetPgTemp(s_group, [members[1], members[0]]));
        _cluster.Osd = report => report.Osd == members[0] ? null : report;
        _cluster.Sweep = (group, empty) => group == s_group ? null : empty;
        _cluster.Pass(3);
        Assert.NotNull(_cluster.Map.FindPool(Slow));
    }

    [Fact]
    public void TheGraceBeginsAnewAfterAPgHasNotServed()
    {
        _cluster.Drain("hdd");
        _cluster.Pass(1);
        _cluster.Group = report => report.Group == s_group ? report with { State = "peering" } : report;
        _cluster.Pass(5);
        _cluster.Group = report => report;
        _cluster.Pass(2.5);
        Assert.NotNull(_cluster.Map.FindPool(Slow));
        _cluster.Pass(1.5);
        Assert.Null(_cluster.Map.FindPool(Slow));
    }

    [Fact]
    public void ANewLeaderWaitsForTheWholeGraceAgain()
    {
        _cluster.Drain("hdd");
        _cluster.Pass(2.5);
        _cluster.Core.Elect();
        _cluster.Pass(2.5);
        Assert.NotNull(_cluster.Map.FindPool(Slow));
        _cluster.Pass(1.5);
        Assert.Null(_cluster.Map.FindPool(Slow));
    }

    [Fact]
    public void ARemovalThatWaitsBehindACancelIsVoidAlsoIfTheTierDrainsAgain()
    {
        _cluster.Drain("hdd");
        _cluster.Pass(2.5);
        _cluster.Report();
        _cluster.Core.Leader.Request(
            new Core.MapChange(
                (draft, _) =>
                {
                    draft.Set(_cluster.Owner with { Tiering = _cluster.Owner.Tiering! with { Changed = draft.Epoch } });
                    return Core.Verdict.Drafted;
                }
            )
        );
        _cluster.Core.Leader.Tick(_cluster.Core.Now + TimeSpan.FromSeconds(1.5), _cluster.Core.Unix);
        Assert.Equal(2, _cluster.Core.Leader.Waiting);
        _cluster.Core.Settle();
        Assert.NotNull(_cluster.Map.FindPool(Slow));
    }

    [Fact]
    public void ATierThatDrainsDoesNotSplit()
    {
        _cluster.Drain("hdd");
        Assert.Contains("gets no more pgs", _cluster.Set("pg_num", "8", "vms:hdd"));
    }

    [Fact]
    public void ADirectoryOfSettledStubsIsHandedOverAndItsPgsGo()
    {
        var own = new PgId(_cluster.Owner.Id, 0);
        _cluster.Core.Change(draft => draft.SetPgTemp(own, [.. _cluster.Map.Locate(own).Up.Reverse()]));
        _cluster.Sweep = (_, empty) => empty with { Stubs = 9, Records = 9 };
        Assert.Equal("", _cluster.Drain("ssd"));
        _cluster.Pass(4.5);

        Assert.Equal(("hdd:2", 0, Slow), (_cluster.Tiers, _cluster.Owner.PgCount, _cluster.Owner.DirectoryId));
        Assert.Empty(_cluster.Map.PgTemp);
        Assert.Equal(
            ("2", 4u, 0),
            (_cluster.Listed().Redundancy, _cluster.Listed().PgNum, _cluster.Listed().Tiers.Count)
        );
        Assert.Equal(_cluster.Map.Encode(), ClusterMap.Decode(_cluster.Map.Encode()).Encode());
        Assert.Empty(_cluster.HealthCodes());

        Assert.Equal(("", ""), (_cluster.Set("size", "3"), _cluster.Set("pg_num", "8")));
        Assert.Equal(
            (3, 8, 0),
            (_cluster.Map.FindPool(Slow)!.Size, _cluster.Map.FindPool(Slow)!.PgCount, _cluster.Owner.PgCount)
        );
    }

    [Fact]
    public void TheLastOpenTierAndADirectoryWithTwoOthersDoNotDrain()
    {
        Assert.Equal("", _cluster.Add("hdd:4+2"));
        _cluster.Pass(0.5);
        Assert.Contains("single other tier", _cluster.Drain("ssd"));
        Assert.Equal(("", ""), (_cluster.Drain("hdd"), _cluster.Drain("hdd-4+2")));
        Assert.Contains("no other tier that takes objects", _cluster.Drain("ssd"));
    }

    [Fact]
    public void ADrainIntoATierThatIsTooSmallIsRefused()
    {
        _cluster.BytesPerGroup[Slow] = TierHarness.DiskBytes / 4;
        _cluster.Pass(0.5);
        Assert.Contains("osd.0 needs 977 KiB", _cluster.Drain("hdd"));
        Assert.Equal("ssd:3 hdd:2", _cluster.Tiers);
    }
}
