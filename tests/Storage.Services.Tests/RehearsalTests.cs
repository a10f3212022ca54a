using System.Diagnostics;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Core;
using Storage.Monitor.Sites;
using Storage.Monitor.Status;
using Storage.Monitor.Trials;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using Admin = Storage.Rpc.Admin;

namespace Storage.Services.Tests;

/// <summary>What rehearsals say of maps. tests/system/rehearsals holds them against a real cluster.</summary>
public sealed class RehearsalTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData("3", 1)]
    [InlineData("2+2", 2)]
    public void AnOsdThatGoesOutGivesItsCopiesOrShardsAwayAndHarmsNothing(string redundancy, int parts)
    {
        ModelCluster cluster = new ModelCluster(1, 8, 2).WithPool("p", redundancy);
        Forecast forecast = cluster.Rehearse("osd out 3");
        long held = cluster.CountGroupsOn(3) * cluster.PgBytes / parts;
        Assert.Equal("safe", forecast.Result.Verdict);
        Assert.InRange(forecast.Result.BytesMoved, Math.Max(1, held), held * 1.5);
        Assert.InRange(forecast.Result.SecondsLeast, 1, forecast.Result.SecondsMost);
        Assert.Equal((0, false), (forecast.Result.WaitSeconds, forecast.Result.RateMeasured));

        // The forecast of the end is what the OSDs would report once the change is made.
        cluster.Run("OsdOut", new Admin.OsdIdsRequest { Osds = { 3 } });
        long fullest = ModelCluster.FiguresOf(cluster.Map, cluster.PgBytes).Osds.Max(osd => osd.UsedBytes);
        Assert.Equal(fullest, forecast.Result.FullestAtEnd.UsedBytes);
        Assert.True(forecast.Result.FullestOnTheWay.UsedBytes >= fullest);
    }

    [Fact]
    public void ALostHostIsHealedOnlyIfThereIsASpareOne()
    {
        Rehearsal healed = new ModelCluster(1, 4, 2).WithPool("p", "3").Rehearse("lose host h1").Result;
        Assert.Equal(("degraded", 0L, 600d), (healed.Verdict, healed.Degraded.LastingPgs, healed.WaitSeconds));
        Assert.Equal(healed.Degraded.Bytes, healed.BytesMoved);
        Assert.Empty(healed.BrokenGuarantees);

        Rehearsal stuck = new ModelCluster(1, 3, 2).WithPool("p", "3").Rehearse("lose host h1").Result;
        Assert.Equal((32L, 0L), (stuck.Degraded.LastingPgs, stuck.BytesMoved));
        Assert.Contains("could not keep 3 copies", Assert.Single(stuck.BrokenGuarantees));
    }

    [Fact]
    public void DataIsLostWithItsLastCopyAndOnlyWaitsIfTheOsdsReturn()
    {
        ModelCluster cluster = new ModelCluster(1, 4, 1).WithPool("p", "3");
        int all = cluster.CountGroupsOn(0, 1, 2);
        Rehearsal lost = cluster.Rehearse("lose osd 0 1; lose host h2").Result;
        Assert.Equal(
            ("data_loss", all * cluster.PgBytes, 32L - all),
            (lost.Verdict, lost.Lost.Bytes, lost.Unavailable.Pgs)
        );

        Rehearsal stopped = cluster.Rehearse("stop host h0 h1 h2").Result;
        Assert.Equal(("unavailable", 32L, 0L), (stopped.Verdict, stopped.Unavailable.Pgs, stopped.BytesMoved));
    }

    [Fact]
    public void ACodeWithoutASpareShardServesOnlyReadsUntilItIsHealed()
    {
        ModelCluster cluster = new ModelCluster(1, 8, 1).WithPool("p", "2+2");
        HarmedData readOnly = cluster.Rehearse("lose osd 0 1").Result.ReadOnly;
        Assert.Equal((cluster.CountGroupsOn(0, 1), 0), ((int)readOnly.Pgs, (int)readOnly.LastingPgs));
        Assert.NotEqual(0, readOnly.Pgs);
    }

    [Fact]
    public void TheMonitorsLeaveHalfOfALostRackIn()
    {
        ModelCluster cluster = new ModelCluster(4, 2, 2).WithPool("p", "3", domain: "rack");
        Rehearsal alone = cluster.Rehearse("lose rack r0").Result;
        Assert.Contains(alone.Notes, note => note.Contains("2 of the 4 lost OSDs"));
        Assert.NotEqual(0, alone.Degraded.LastingPgs);
        Assert.Equal(0, cluster.Rehearse("lose rack r0; drain r0").Result.Degraded.LastingPgs);
    }

    [Fact]
    public void NothingHealsWithoutAQuorum()
    {
        ModelCluster cluster = new ModelCluster(1, 5, 1, "h0", "h1", "h2").WithPool("p", "3");
        Assert.Equal("degraded", cluster.Rehearse("lose host h0").Result.Verdict);
        Rehearsal result = cluster.Rehearse("lose host h0 h1").Result;
        Assert.Equal(("unavailable", 0L), (result.Verdict, result.BytesMoved));
        Assert.Contains(result.BrokenGuarantees, text => text.Contains("no quorum without h0, h1"));
    }

    [Theory]
    [InlineData("stop node h0")]
    [InlineData("lose host judge")]
    [InlineData("stop mon h0")]
    [InlineData("daemon kill mon.judge osd.3")]
    public void AMonitorThatIsMissingAlreadyCountsAgainstTheQuorum(string change)
    {
        ModelCluster cluster = new ModelCluster(1, 4, 1, "h0", "h1", "judge").WithPool("p", "3");
        Assert.Empty(cluster.Rehearse(change).Result.BrokenGuarantees);
        Admin.ClusterFiguresReply figures = ModelCluster.FiguresOf(cluster.Map, cluster.PgBytes);
        Rehearsal result = Forecast.Make(figures, new() { Change = change }, ["h0", "judge"]).Result;
        Assert.Equal("unavailable", result.Verdict);
        Assert.Contains("h1 (which is missing already)", Assert.Single(result.BrokenGuarantees));
    }

    [Fact]
    public void ALostOsdCanBePurgedInTheSameRehearsal()
    {
        Rehearsal result = new ModelCluster(1, 4, 1).WithPool("p", "3").Rehearse("lose osd 3; osd purge 3").Result;
        Assert.Equal(("degraded", result.Degraded.Bytes, 0d), (result.Verdict, result.BytesMoved, result.WaitSeconds));
    }

    [Theory]
    [InlineData(8u)]
    [InlineData(64u)]
    public void DataInAnotherTierIsLostWithItsNames(uint groups)
    {
        ModelCluster cluster = new ModelCluster(1, 8, 1).WithPool("p", "1");
        int hit = cluster.CountGroupsOn(0);
        var tier = new Admin.PoolTierSpec
        {
            DeviceClass = "any",
            Redundancy = "4+2",
            PgNum = groups,
        };
        cluster.Run(
            "PoolTierAdd",
            new Admin.PoolTierAddRequest
            {
                Pool = "p",
                Tier = tier,
                Confirmed = true,
            }
        );
        long bytes = (32 + groups) * cluster.PgBytes * hit / 32;
        Assert.NotEqual(0, bytes);
        Assert.Equal(bytes, cluster.Rehearse("lose osd 0").Result.Lost.Bytes);
        Assert.Equal(bytes, cluster.Rehearse("stop osd 0").Result.Unavailable.Bytes);
    }

    [Fact]
    public void GuaranteesSurviveTheLossOfOneFailureDomainAndNotOfTwo()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            await world.CreateAsync("fast/db", 7);
            var guarantees = new Guarantees(world.Store, 2);
            await guarantees.SetCapacityAsync(900);
            await guarantees.PromiseAsync(VolumeWorld.Name("fast/db"), 900);
            ModelCluster cluster = new ModelCluster(1, 4, 2).WithPool("pool", "3").WithPool("fast", "3");
            Assert.Empty(await JudgeAsync("lose host h0"));
            Assert.EndsWith("could do about 600.", Assert.Single(await JudgeAsync("lose host h0 h1")));

            cluster.Edit(draft => draft.MarkDown(draft.FindOsd(new OsdId(7))!));
            Assert.EndsWith("could do about 750.", Assert.Single(await JudgeAsync("lose host h0")));

            Task<List<string>> JudgeAsync(string change) =>
                new HarmedVolumes(world.Store, cluster.Rehearse(change)).JudgeGuaranteesAsync(default);
        });
    }

    [Fact]
    public void AStretchedClusterGoesOnAtOneSiteAndMakesAThirdCopy()
    {
        ModelCluster cluster = new ModelCluster(2, 3, 1, "h0", "h3", "judge").WithPool("p", "3");
        cluster.Edit(draft =>
        {
            draft.SetConfiguration("stretch/sites", "r0,r1");
            draft.SetConfiguration("stretch/tiebreaker", "judge");
            draft.SetConfiguration("stretch/on_site_loss", "protect");
            StretchLayout.Enter(draft, StretchState.Both, null);
        });
        Rehearsal result = cluster.Rehearse("lose site r1").Result;
        Assert.Equal(("degraded", 32 * cluster.PgBytes, 0d), (result.Verdict, result.BytesMoved, result.WaitSeconds));
        Assert.Contains(result.BrokenGuarantees, text => text.Contains("at one site only"));
    }

    [Fact]
    public void CopiesThatServeOnOsdsThatAreOutStillCount()
    {
        ModelCluster cluster = new ModelCluster(1, 3, 1).WithPool("p", "3");
        cluster.Edit(draft =>
        {
            for (uint seed = 0; seed < 32; seed++)
            {
                var group = new PgId(draft.Base.FindPool("p")!.Id, seed);
                draft.SetPgTemp(group, draft.Base.Locate(group).Acting);
            }

            draft.Set(draft.Base.FindOsd(new OsdId(1))! with { Weight = 0 });
            draft.Set(draft.Base.FindOsd(new OsdId(2))! with { Weight = 0 });
        });

        Assert.Equal("degraded", cluster.Rehearse("stop osd 1").Result.Verdict);
        Assert.Equal("unavailable", cluster.Rehearse("stop osd 1 2").Result.Verdict);
    }

    [Fact]
    public void MovesThatDoNotFitAreABrokenGuarantee()
    {
        ModelCluster cluster = new ModelCluster(1, 4, 1).WithPool("p", "3");
        cluster.PgBytes = ModelCluster.OsdBytes / 32;
        Rehearsal result = cluster.Rehearse("lose host h0").Result;
        Assert.Equal(1, result.FullestAtEnd.Share);
        Assert.Contains("lack of room", Assert.Single(result.BrokenGuarantees));
    }

    [Fact]
    public void NewDisksDrawTheirShare()
    {
        ModelCluster cluster = new ModelCluster(1, 4, 2).WithPool("p", "3", 128);
        Forecast forecast = cluster.Rehearse("osd add host=a,b count=2 rack=r0");
        Assert.Equal(12, forecast.After.Osds.Count(osd => osd is { IsUp: true, IsIn: true }));
        Assert.InRange(forecast.Result.BytesMoved / (128.0 * 3 * cluster.PgBytes), 0.25, 0.6);
        Assert.Equal("safe", forecast.Result.Verdict);
    }

    [Fact]
    public void ACrushMapThatPutsCopiesOnOneHostIsABrokenGuarantee()
    {
        ModelCluster cluster = new ModelCluster(1, 3, 4).WithPool("p", "2");
        string text = cluster
            .Map.Crush.DecompileText()
            .Replace("chooseleaf firstn 0 type host", "choose firstn 0 type osd");
        Rehearsal result = cluster.Rehearse("crush import", text).Result;
        Assert.Contains("no longer survive the loss of any one host", Assert.Single(result.BrokenGuarantees));
    }

    [Fact]
    public void ADegradedPoolOnOneHostIsNotSaidToHaveSurvivedThatHostsLoss()
    {
        ModelCluster cluster = new ModelCluster(1, 1, 5).WithPool("p", "3", domain: "osd");
        cluster.Edit(draft => draft.Set(cluster.Map.Osds.First() with { IsUp = false }));
        Rehearsal result = cluster.Rehearse("osd out 0").Result;
        Assert.True(result.BytesMoved > 0);
        Assert.Empty(result.BrokenGuarantees);
    }

    [Theory]
    [InlineData("redundancy 4+2", 1.5)]
    [InlineData("size 4", 1)]
    [InlineData("size 2", 0)]
    [InlineData("compression lz4", 0)]
    public void AChangeOfRedundancyWritesTheNewCopiesOrShards(string setting, double factor)
    {
        ModelCluster cluster = new ModelCluster(1, 8, 1).WithPool("p", "3");
        Assert.Equal(
            32 * cluster.PgBytes * factor,
            cluster.Rehearse("pool set p " + setting).Result.BytesMoved,
            1000.0
        );
    }

    [Fact]
    public void TheDataOfAFullPgStaysTogetherWhenItsPoolIsConverted()
    {
        const long GiB = 1L << 30;
        var figures = ModelCluster.FiguresOf(new ModelCluster(1, 16, 1).WithPool("p", "3").Map, pgBytes: 0);
        figures.Pools[0].Bytes[5] = 4 * GiB;
        var request = new RehearseRequest { Change = "pool set p redundancy 4+2" };
        Assert.Equal(GiB, Forecast.Make(figures, request).Result.FullestAtEnd.UsedBytes);
    }

    [Fact]
    public void ASplitMovesOnlyTheNewPgs()
    {
        ModelCluster cluster = new ModelCluster(1, 16, 2).WithPool("p", "3");
        long moved = cluster.Rehearse("pool set p pg_num 64").Result.BytesMoved;
        Assert.InRange(moved / (32.0 * 3 * cluster.PgBytes), 0.4, 0.5);
    }

    [Fact]
    public void EachTierHasItsOwnFateAndADrainFillsTheOtherOne()
    {
        ModelCluster cluster = new ModelCluster(1, 8, 1).WithPool("p", "3");
        var tier = new Admin.PoolTierSpec { DeviceClass = "any", Redundancy = "4+2" };
        cluster.Run("PoolTierAdd", new Admin.PoolTierAddRequest { Pool = "p", Tier = tier });
        Rehearsal loss = cluster.Rehearse("lose host h0").Result;
        Assert.Equal(["3", "4+2"], loss.Pools.Select(pool => pool.Redundancy));
        RehearsedPool target = Assert.Single(
            cluster.Rehearse($"pool tier drain {loss.Pools[0].Name.Replace(':', ' ')}").Result.Pools
        );
        Assert.Equal("4+2", target.Redundancy);
        Assert.Equal(32 * cluster.PgBytes * 1.5, target.BytesMoved, 1000.0);
    }

    [Fact]
    public void WhatTheMonitorsWouldAskIsQuoted() =>
        Assert.Contains(
            "2 of the 3 places",
            new ModelCluster(1, 3, 1).WithPool("p", "3").Rehearse("osd out 0").Result.Refusal
        );

    [Theory]
    [InlineData("3", 0)]
    [InlineData("1", 1)]
    public void AnUpgradeStopsAtAnOsdThatAPoolCannotSpare(string redundancy, int objections)
    {
        Rehearsal result = new ModelCluster(1, 4, 1, "a", "b", "c")
            .WithPool("p", redundancy)
            .Rehearse("upgrade")
            .Result;
        Assert.Equal((objections, 0L), (result.BrokenGuarantees.Count, result.BytesMoved));
    }

    [Fact]
    public void AMeasuredRateReplacesTheAssumedOne()
    {
        ModelCluster cluster = new ModelCluster(1, 4, 1).WithPool("p", "3");
        Admin.ClusterFiguresReply figures = ModelCluster.FiguresOf(cluster.Map, cluster.PgBytes);
        (figures.Osds[1].RecoverySeconds, figures.Osds[1].MeanRecoveryRate) = (100, 1e6);
        figures.Osds[1].FastestRecoveryRate = 1e6;
        Rehearsal slow = Forecast.Make(figures, new RehearseRequest { Change = "osd out 0" }).Result;
        Assert.True(slow.RateMeasured && slow.SecondsLeast > cluster.Rehearse("osd out 0").Result.SecondsMost);
    }

    [Theory]
    [InlineData("", "name 1 to 16")]
    [InlineData("osd", "no change that can be rehearsed")]
    [InlineData("osd out 99", "osd.99 does not exist")]
    [InlineData("osd out -1", "is no OSD")]
    [InlineData("osd reweight 1 7", "from 0 to 1")]
    [InlineData("osd purge 1", "is up")]
    [InlineData("lose rack h0", "there is no rack 'h0'")]
    [InlineData("stop mon x", "there is no monitor 'x'")]
    [InlineData("daemon stop nbd.0", "neither an OSD nor a monitor")]
    [InlineData("osd add count=999", "add 1 to 256")]
    [InlineData("osd add shelf=s1", "shelf")]
    [InlineData("crush import", "needs a file")]
    [InlineData("pool set q size 2", "no pool 'q'")]
    [InlineData("upgrade; osd out 1", "by itself")]
    public void BadWordsAreRefusedWithAdvice(string change, string advice)
    {
        ModelCluster cluster = new ModelCluster(1, 3, 1).WithPool("p", "3", 4);
        Assert.Contains(advice, Assert.Throws<ServiceException>(() => cluster.Rehearse(change)).Message);
    }

    [Fact]
    public void HarmedVolumesAreNamedWithTheirClones()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            ClusterServices services = world.NewServices();
            foreach (string name in (string[])["fast/base", "slow/other"])
            {
                await services.Volumes.CreateAsync(new() { Volume = name, Size = 1 << 20 }, Caller.Self, default);
            }

            await services.Snapshots.CreateAsync(new() { Snapshot = "fast/base@s" }, Caller.Self, default);
            await services.Clones.CreateAsync(
                new() { Snapshot = "fast/base@s", Volume = "slow/clone" },
                Caller.Self,
                default
            );
            Forecast forecast = Forecast.Make(
                ModelCluster.FiguresOf(world.Store.Client.Map!, 1 << 20),
                new RehearseRequest { Change = "pool rm fast" }
            );
            List<HarmedVolume> found = await new HarmedVolumes(world.Store, forecast).FindAsync(default);
            Assert.Equal(
                ["fast/base lost ", "slow/clone  lost"],
                found.Select(volume => $"{volume.Name} {volume.Header} {volume.Parent}").Order()
            );
        });
    }

    [Theory]
    [InlineData(FormatLevel.SecondPlaces)]
    [InlineData(FormatLevel.SecondPlaces - 1)]
    public void AHeaderIsLostOnlyWithAllItsPlaces(byte level)
    {
        var world = new VolumeWorld(level);
        var pool = new PoolInfo
        {
            Id = 4,
            Name = "single",
            Size = 1,
            MinSize = 1,
            PgCount = 8,
            Application = "block",
        };
        world.Cluster.Monitor.ChangeNow(increment => increment.Pools.Add(pool with { Created = increment.Epoch }));
        world.Cluster.WaitClean();
        world.Run(async () =>
        {
            ClusterMap map = await world.Store.Client.ConfirmMapAsync();
            var volumes = new List<VolumeInfo>();
            for (int i = 0; i < 12; i++)
            {
                volumes.Add(await world.Store.CreateAsync(new("single", $"v{i}"), 1 << 20));
            }

            var words = new SortedSet<string>();
            for (int osd = 0; osd < 3; osd++)
            {
                Forecast forecast = Forecast.Make(
                    ModelCluster.FiguresOf(map, 1 << 20),
                    new RehearseRequest { Change = $"lose osd {osd}" }
                );
                List<HarmedVolume> found = await new HarmedVolumes(world.Store, forecast).FindAsync(default);
                foreach (VolumeInfo volume in volumes)
                {
                    bool isHit = IsLost(volume.HeaderObject) || IsLost(VolumeObjects.Directory);
                    bool isGone =
                        level < FormatLevel.SecondPlaces
                            ? isHit
                            : IsLost(volume.HeaderObject) && IsLost(SecondPlace.NameFor(volume.HeaderObject));
                    string word = found.Find(one => one.Name == volume.Name.ToString())?.Header ?? "";
                    Assert.Equal(
                        isGone ? "lost"
                            : isHit ? "waits"
                            : "",
                        word
                    );
                    words.Add(word);
                }

                bool IsLost(string name) =>
                    forecast.Groups.Any(fate =>
                        fate.Worst == Harm.Lost && fate.Source == ClusterMap.GroupOf(pool, Placement.HashName(name))
                    );
            }

            Assert.Equal(level < FormatLevel.SecondPlaces ? ["", "lost"] : ["", "lost", "waits"], words);
        });
    }

    [Trait("Length", "long")]
    [Fact]
    public void TenThousandOsdsAreRehearsed()
    {
        var cluster = new ModelCluster(40, 25, 10, "a", "b", "c") { PgBytes = 4L << 30 };
        for (int pool = 0; pool < 5; pool++)
        {
            cluster.Edit(draft =>
                draft.Set(
                    new PoolInfo
                    {
                        Id = draft.NextPoolId,
                        Name = $"p{draft.NextPoolId}",
                        PgCount = 1 << 16,
                        RuleId = draft.Crush.FindRule("replicated_host"),
                    }
                )
            );
        }

        Admin.ClusterFiguresReply figures = ModelCluster.FiguresOf(cluster.Map, cluster.PgBytes);
        MeasureTheLeader(cluster.Map, figures);
        string[] changes = ["osd out 3", "lose rack r7", "osd add count=10 rack=r1", "pool set p1 size 4", "upgrade"];
        foreach (string change in changes)
        {
            var watch = Stopwatch.StartNew();
            Rehearsal result = Forecast.Make(figures, new RehearseRequest { Change = change }).Result;
            output.WriteLine($"{change}: {watch.Elapsed.TotalSeconds:0.0} s, {figures.CalculateSize() >> 10} KiB read");
            Assert.Equal(change != "upgrade", result.BytesMoved > 0);
        }
    }

    private void MeasureTheLeader(ClusterMap map, Admin.ClusterFiguresReply figures)
    {
        var statistics = new ClusterStatistics();
        FigureReport.Restore(figures, map, statistics);
        var watch = Stopwatch.StartNew();
        FigureReport.Make(map, statistics, [.. statistics.Views(map, default, TimeSpan.MaxValue)], FormatLevel.Newest);
        output.WriteLine($"the leader's answer: {watch.ElapsedMilliseconds} ms");
        var domains = new FailureDomains(map.Crush);
        var ticks = new List<double>();
        while (ticks.Count < 200)
        {
            watch.Restart();
            statistics.Healing.Tick(map, domains, statistics, new MonitorPolicy(), default);
            ticks.Add(watch.Elapsed.TotalMilliseconds);
        }

        output.WriteLine($"a tick of the health check: {ticks.Average():0.0} ms, at most {ticks.Max():0.0} ms");
    }
}
