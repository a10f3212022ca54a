using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tests;

/// <summary>How the monitors keep a removed pool, restore it, and purge it.</summary>
public sealed class PoolTrashTests
{
    private readonly TierHarness _cluster = new();

    private ClusterMap Map => _cluster.Map;

    private string Trash => string.Join(' ', Map.TrashedPools.Select(pool => pool.Name));

    private string Log => string.Join('\n', _cluster.Core.State.Events.Select(entry => entry.Text));

    [Fact]
    public void ARemovedPoolKeepsItsGroupsAndComesBackWithAllItsSettings()
    {
        _cluster.Create("ssd:3", "hdd:4+2");
        _cluster.Set("application", "block");
        _cluster.Do("NamespaceTagCreate", new NamespaceTagCreateRequest { PoolId = 1, Namespace = "acme" });
        string[] before = Describe(Map);

        Assert.Contains("'storage pool trash restore vms' brings it back", Remove("vms"));
        Assert.Null(Map.FindPool("vms"));
        Assert.Empty(Map.WithoutTrash.Pools);
        Assert.Empty(_cluster.Listing().List(new()).Pools);
        Assert.Empty(_cluster.Core.Leader.Statistics.Views(Map, default, TimeSpan.MaxValue));
        Assert.True(Map.Contains(new PgId(2, 0)));
        Assert.Contains("it is in the trash", _cluster.Set("size", "2"));
        Assert.Contains(
            "no pool",
            _cluster.Try("PoolSnapshotCreate", new PoolSnapshotCreateRequest { PoolId = 1, RequestId = 7 })
        );
        Assert.Equal(Map.Encode(), ClusterMap.Decode(Map.WithoutTrash.Encode()).Encode());

        _cluster.Core.Elect();
        Assert.Equal("", Restore("vms"));
        Assert.Equal(before, Describe(Map));
        Assert.Single(Map.Tenants.All);
        Assert.Contains("no pool 'vms' in the trash", Restore("vms"));

        static string[] Describe(ClusterMap map) =>
            [
                .. map.Pools.Select(pool =>
                    $"{pool.Name} {pool.Application} {pool.Redundancy} {pool.RuleId} {pool.Trash}"
                ),
            ];
    }

    [Fact]
    public void OlderClientsFindItNeitherByNameNorByApplication()
    {
        Create("vms");
        Remove("vms");
        PoolInfo seen = ClusterMap.Decode(Map.Encode(FormatLevel.PoolTrash - 1)).Pools.Single();
        Assert.Equal((".removed.1", ""), (seen.Name, seen.Application));
        Assert.Contains(
            "stand for removed pools",
            _cluster.Try("PoolCreate", new PoolCreateRequest { Name = seen.Name })
        );
    }

    [Fact]
    public void TheNameIsFreeAtOnceAndItsRightsStayWithTheRemovedPool()
    {
        _cluster.Create("ssd:3", "hdd:3");
        _cluster.Core.Change(draft =>
            draft.Security = draft.Security.With(
                new Entity("client.a", Capabilities.Parse("objects rw pool=vms"), ["key"])
            )
        );
        Remove("vms");
        Create("vms");
        Assert.Equal(Access.None, RightsTo("vms"));
        Assert.Contains("--as NAME", Restore("vms"));

        Remove("vms");
        Assert.Contains(".removed.1 or .removed.3", Restore("vms"));
        Assert.Equal("", Restore("1", "old"));
        Assert.Equal("", Restore("vms"));
        Assert.Equal(["old", "old:hdd", "vms"], Map.Pools.Select(pool => pool.Name));
        Assert.Equal((Access.All, Access.None), (RightsTo("old"), RightsTo("vms")));

        Access RightsTo(string pool) => Map.Security.Entities["client.a"].Rights.In(Map.FindPool(pool)!);
    }

    [Theory]
    [InlineData("vms", "", false)]
    [InlineData("vms", "other", false)]
    [InlineData("vms", "mine", true)]
    [InlineData("vms", "s3.data", true)]
    [InlineData("s3.data", "other", true)]
    public void ARestoreThatDecidesWhoReachesDataTakesAnAdministrator(string pool, string name, bool needsAdmin)
    {
        Create(pool);
        Remove(pool);
        var request = new PoolTrashRestoreRequest { Pool = pool, NewName = name };
        Assert.Equal(
            needsAdmin,
            PoolRights.NeedsAdmin(Map, Capabilities.Parse("cluster rw, objects r pool=mine"), request)
        );
    }

    [Theory]
    [InlineData(FormatLevel.PoolTrash, true, "86400", "It cannot be restored.")]
    [InlineData(FormatLevel.PoolTrash, false, "0", "mon_pool_trash_time is 0")]
    [InlineData(FormatLevel.PoolTrash - 1, false, "86400", "'storage upgrade finish'")]
    public void ARemovalThatIsFinalSaysSo(byte level, bool now, string time, string words)
    {
        TierHarness cluster = new TierHarness(level).Create("ssd:3", "hdd:3");
        cluster.Do("ConfigSet", new ConfigSetRequest { Key = KnownSettings.PoolTrashTime.Name, Value = time });
        IMessage? reply = cluster
            .Core.Admin(
                "PoolRemove",
                new PoolRemoveRequest
                {
                    Name = "vms",
                    Confirmed = true,
                    Now = now,
                }
            )
            .Reply;
        Assert.Contains(words, ((ChangeReply)reply!).Message);
        Assert.Empty(cluster.Map.Pools);
    }

    [Fact]
    public void ItExpiresByTheMonitorsClockWhoeverLeadsAndWhateverTheWallClockSays()
    {
        _cluster.Do("ConfigSet", new ConfigSetRequest { Key = KnownSettings.PoolTrashTime.Name, Value = "100s" });
        Create("vms");
        Remove("vms");
        _cluster.Core.WallClockError = TimeSpan.FromDays(30);
        _cluster.Pass(65);
        _cluster.Core.Elect();
        _cluster.Pass(30);
        Assert.Equal("vms", Trash);
        _cluster.Pass(15);
        Assert.Empty(Map.Pools);
        Assert.Contains("pool 'vms' (id 1) is purged from the trash: its time of 1 minute 40 seconds is over", Log);
    }

    [Fact]
    public void ARebuiltMonitorGivesItTheWholeTimeAgain()
    {
        Create("vms");
        Remove("vms");
        long later = _cluster.Core.Unix + (long)TimeSpan.FromDays(3).TotalMilliseconds;
        ClusterMap rebuilt = Founding.After(Map, Map.Monitors[0], Map.Security, later).Result;
        Assert.Equal(later, rebuilt.TrashedPools.Single().Trash!.ClockMilliseconds);
    }

    [Fact]
    public void ANearlyFullOsdCostsTheOldestPoolOnItAndNoMoreThanItTakes()
    {
        long[] ids = [Create("elsewhere", "hdd"), Create("first"), Create("second"), Create("vms")];
        Array.ForEach(ids, id => _cluster.BytesPerGroup[id] = 50_000); // a fifth of each of their OSDs
        foreach (string name in (string[])["elsewhere", "first", "second"])
        {
            Remove(name);
            _cluster.Pass(1);
        }

        _cluster.BytesPerGroup[ids[3]] = 80_000;
        _cluster.Pass(10);
        Assert.Equal("elsewhere first second", Trash);

        _cluster.BytesPerGroup[ids[3]] = 120_000;
        _cluster.Pass(15);
        Assert.Equal("elsewhere second", Trash);
        Assert.Contains("pool 'first' (id 2) is purged from the trash: osd.0 needs the room, at 88 %", Log);
    }

    [Fact]
    public void AnOsdThatFillsFastGetsItsRoomBeforeItIsNearlyFull()
    {
        _cluster.BytesPerGroup[Create("old")] = 100_000;
        long busy = Create("vms");
        Remove("old");
        for (long bytes = 0; Trash.Length > 0; bytes += 2500)
        {
            Assert.InRange(bytes, 0, 100_000); // 80 % of a disk
            _cluster.BytesPerGroup[busy] = bytes;
            _cluster.Pass(0.5);
        }
    }

    [Fact]
    public void WhoRemovesAPoolFromNearlyFullOsdsIsToldThatItWillNotBeKept()
    {
        _cluster.BytesPerGroup[Create("vms")] = 220_000;
        _cluster.Pass(1);
        Assert.Contains("purged from the trash at once: osd.0 needs the room", Remove("vms"));
        _cluster.Pass(1);
        Assert.Empty(Map.Pools);
    }

    [Fact]
    public void APurgeThatWaitedBehindARestoreDoesNothing()
    {
        _cluster.BytesPerGroup[Create("vms")] = 220_000;
        Remove("vms");
        _cluster.Report();
        _cluster.Core.Leader.Request(
            new MapChange(
                (draft, _) =>
                {
                    Pools.PoolTrash.Restore(draft, draft.FindPool(1)!, "vms");
                    return Verdict.Drafted;
                }
            )
        );
        _cluster.Core.Leader.Trash.Tick(Map, TimeSpan.FromHours(1));
        Assert.Equal(2, _cluster.Core.Leader.Waiting);
        _cluster.Core.Settle();
        Assert.NotNull(Map.FindPool("vms"));
    }

    [Fact]
    public void NewGroupsAreNotRefusedForTheTrashButDisplaceIt()
    {
        Create("big", groups: 512);
        Remove("big");
        Create("small", groups: 128);
        _cluster.Pass(0.5);
        Assert.Equal("big", Trash);
        Create("vms", groups: 128);
        _cluster.Pass(1);
        Assert.Contains("'big' (id 1) is purged from the trash: other pools need its pgs", Log);
    }

    [Fact]
    public void TheMapKeepsWhichPoolNeedsItAndOneThatWasRestoredMeanwhileStopsTheRemoval()
    {
        long clones = Create("clones");
        Create("vms");
        var removal = new PoolRemoveRequest
        {
            Name = "vms",
            Confirmed = true,
            NeededBy = { clones, 99 },
        };
        Assert.Contains("'clones' was restored meanwhile", _cluster.Try("PoolRemove", removal));
        Remove("clones");
        _cluster.Do("PoolRemove", removal);
        TrashMark read = ClusterMap.Decode(Map.Encode()).FindPool(clones)!.Trash!;
        Assert.Equal([2], read.ReadsFrom);
        Assert.Equal(Map.FindPool(clones)!.Trash, read);
    }

    [Fact]
    public void ARestoreSaysThatThePoolOfItsParentsHadToMakeWay()
    {
        Create("clones");
        long parents = Create("parents", "hdd");
        string rule = _cluster.Listed("parents").Rule;
        RemoveReader("clones", parents);
        Remove("parents");
        _cluster.Do("CrushEdit", new CrushEditRequest { RemoveRule = rule });
        Assert.Contains("clones in the removed pool 'clones' have lost their parents", Log);
        Assert.Contains($"The pool with id {parents} is gone for good", RestoreAndTell("clones"));
    }

    [Fact]
    public void PoolsThatReadFromEachOtherDoNotWaitForEachOthersPurge()
    {
        RemoveCircle();
        var purged = (ChangeReply)
            _cluster.Core.Admin("PoolTrashPurge", new PoolTrashPurgeRequest { Pool = "a" }).Reply!;
        Assert.Contains("Clones in the removed pool 'c' have lost their parents", purged.Message);
        Assert.Contains(
            "trash purge 2' first",
            _cluster.Try("PoolTrashPurge", new PoolTrashPurgeRequest { Pool = "c" })
        );
    }

    [Fact]
    public void PoolsThatReadFromEachOtherReturnTogetherAlsoIfANameIsTaken()
    {
        RemoveCircle();
        long namesake = Create("b");
        Create("restored-2");
        string answer = RestoreAndTell("a");
        Assert.Contains("pool 'b' (id 2) is restored as 'restored-3' too", answer);
        Assert.Contains("pool 'c' (id 3) is restored too", answer);
        Assert.Empty(Map.TrashedPools);
        Assert.Equal((namesake, 2), (Map.FindPool("b")!.Id, Map.FindPool("restored-3")!.Id));
    }

    [Fact]
    public void ARestoreThatBringsOtherPoolsAlongTakesAnAdministrator()
    {
        RemoveCircle();
        var rights = Capabilities.Parse("cluster rw, objects r pool=b");
        Assert.True(PoolRights.NeedsAdmin(Map, rights, new PoolTrashRestoreRequest { Pool = "a" }));
    }

    [Fact]
    public void APoolWaitsForWhatItsPartnerReadsFrom()
    {
        (long a, long b, long parents) = (Create("a"), Create("b"), Create("parents"));
        RemoveReader("a", b);
        RemoveReader("b", a, parents);
        Remove("parents");
        Assert.Contains("volumes of pool 'b' read from pool 'parents'", Restore("a"));
        Assert.Equal(3, Map.TrashedPools.Count());
        RestoreAndTell("parents");
        RestoreAndTell("a");
        Assert.Empty(Map.TrashedPools);
    }

    [Fact]
    public void ItGoesWithItsRule()
    {
        Create("vms");
        string rule = _cluster.Listed().Rule;
        Remove("vms");
        _cluster.Do("CrushEdit", new CrushEditRequest { RemoveRule = rule });
        Assert.Empty(Map.Pools);
        Assert.Contains("its CRUSH rule is removed", Log);
    }

    [Fact]
    public void HealthAndMaintenanceDoNotWaitForItButItsOnlyCopyIsNotDestroyedUnawares()
    {
        _cluster.Do(
            "PoolCreate",
            new PoolCreateRequest
            {
                Name = "vms",
                Size = 1,
                PgNum = 1,
            }
        );
        _cluster.Pass(1);
        OsdId holder = Map.Locate(new PgId(1, 0)).Primary;
        ClusterStatistics statistics = _cluster.Core.Leader.Statistics;
        Assert.Contains("POOL_NO_REDUNDANCY", _cluster.HealthCodes());
        Assert.False(MayStop());

        Remove("vms");
        Assert.DoesNotContain("POOL_NO_REDUNDANCY", _cluster.HealthCodes());
        Assert.True(MayStop());
        _cluster.Do("OsdOut", new OsdIdsRequest { Osds = { holder.Value } });
        Assert.Contains("'storage pool trash purge 1'", Destruction().Reasons.Single());
        _cluster.Pass(1);
        Assert.True(Destruction().Safe);

        bool MayStop() => OsdSafety.JudgeStop(Map, statistics.Views(Map, default, TimeSpan.MaxValue), [holder]).Safe;

        OsdVerdict Destruction() =>
            OsdSafety.JudgeDestroy(Map, statistics.ViewsWithTrash(Map, default, TimeSpan.MaxValue), [holder]);
    }

    [Fact]
    public void TheListHasItsSizeAndItsEndUntilItIsPurged()
    {
        _cluster.BytesPerGroup[Create("vms")] = 1000;
        _cluster.Pass(1);
        Remove("vms");
        TrashedPool listed = (
            (PoolTrashListReply)_cluster.Core.Admin("PoolTrashList", new PoolTrashListRequest()).Reply!
        ).Pools.Single();
        Assert.Equal(("vms", 4000UL, 12_000UL), (listed.Name, listed.StoredBytes, listed.UsedBytes));
        Assert.Equal(86_400_000, listed.ExpiresUnixMs - listed.RemovedUnixMs);

        _cluster.Do("PoolTrashPurge", new PoolTrashPurgeRequest { Pool = "vms" });
        Assert.Empty(Map.Pools);
        Assert.Contains("no pool 'vms' in the trash", Restore("vms"));
    }

    private long Create(string name, string deviceClass = "ssd", uint groups = 4)
    {
        _cluster.Do(
            "PoolCreate",
            new PoolCreateRequest
            {
                Name = name,
                DeviceClass = deviceClass,
                PgNum = groups,
                Application = "block",
            }
        );
        return Map.FindPool(name)!.Id;
    }

    private string Remove(string name) =>
        (
            (ChangeReply)
                _cluster.Core.Admin("PoolRemove", new PoolRemoveRequest { Name = name, Confirmed = true }).Reply!
        ).Message;

    private void RemoveCircle()
    {
        (long a, long b, long c) = (Create("a"), Create("b"), Create("c"));
        RemoveReader("a", b);
        RemoveReader("b", c);
        RemoveReader("c", a);
    }

    private void RemoveReader(string name, params long[] sources) =>
        _cluster.Do(
            "PoolRemove",
            new PoolRemoveRequest
            {
                Name = name,
                Confirmed = true,
                ReadsFrom = { sources },
            }
        );

    private string RestoreAndTell(string pool) =>
        (
            (ChangeReply)_cluster.Core.Admin("PoolTrashRestore", new PoolTrashRestoreRequest { Pool = pool }).Reply!
        ).Message;

    private string Restore(string pool, string name = "") =>
        _cluster.Try("PoolTrashRestore", new PoolTrashRestoreRequest { Pool = pool, NewName = name });
}
