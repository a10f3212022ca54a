using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Sickness;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Monitor.Tests;

/// <summary>The first line of health: which cause it names, and who suffers. Host N has the OSDs N and N + 4.</summary>
public sealed partial class DiagnosisTests
{
    private readonly CoreHarness _core = new(osds: 8, hosts: 4);
    private readonly HashSet<int> _full = [];
    private string[] _monitors = ["a", "b"];
    private JobHealth _jobs = JobHealth.None;
    private string[] _inQuorum = ["a", "b"];
    private PoolContents _contents = new(new Dictionary<long, int> { [2] = 12 });
    private Func<PgStatistics, PgStatistics> _edit = group => group;

    public DiagnosisTests()
    {
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "vms", PgNum = 16 });
        _core.Admin(
            "PoolCreate",
            new PoolCreateRequest
            {
                Name = "cold",
                PgNum = 16,
                Size = 4,
                MinSize = 4,
            }
        );
        _core.Change(draft =>
            draft.SetMonitors([.. _core.Map.Monitors, new MonitorInfo(2, "b", new NodeAddress("osd2", 6789), default)])
        );
    }

    [Fact]
    public void AHealthyClusterHasNoCause()
    {
        Diagnosis health = Look();

        Assert.Equal(("", 0, 0), (health.Headline, health.Causes.Count, health.Checks.Count));
    }

    [Fact]
    public void ADeadHostIsOneCauseAndItsConsequencesStandBelowIt()
    {
        Gateway("nbd.host3:10809", "host3", GatewayState.Down);
        Kill(3, 7);
        _core.Admin("OsdSetFlag", new OsdFlagRequest { Flag = "noscrub" });

        Diagnosis health = Look();

        Assert.Equal("host3 is down since 17:46 UTC; writes to 12 volumes in pool cold wait", health.Headline);
        Assert.Equal(["host/host3", "OSDMAP_FLAGS"], health.Causes.Select(cause => cause.Id));
        Assert.Equal(["osd.3", "osd.7", "nbd.host3:10809"], health.Causes[0].Daemons);
        Assert.Contains("'storage osd out 3 7'", health.Causes[0].NextStep, StringComparison.Ordinal);
        Assert.Equal(["OSD_DOWN", "GATEWAY_DOWN"], health.Checks.Take(2).Select(check => check.Code));
        Assert.Equal(["PG_AVAILABILITY", "PG_DEGRADED"], health.Checks.Skip(2).Take(2).Select(c => c.Code).Order());
    }

    [Theory]
    [InlineData(3, 3, "'storage osd out 3 7' rebuilds its data, if the other hosts have room")]
    [InlineData(3, 4, "'storage osd out 3 7' rebuilds its data, but too few hosts are left for pool cold")]
    [InlineData(4, 4, "add a host, as too few are left to rebuild its data")]
    public void MarkingOutIsAdvisedOnlyWhereItRebuildsSomething(int others, int cold, string advice)
    {
        _core.Change(draft =>
        {
            foreach (Cluster.PoolInfo pool in _core.Map.Pools)
            {
                draft.Set(pool with { Size = pool.Name == "cold" ? cold : others, MinSize = 2 });
            }
        });
        Kill(3, 7);

        Assert.Contains($"If it stays away, {advice}", Look().Causes[0].NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public void TheAlarmOfADeadOsdTellsHowToFindItsDisk()
    {
        Kill(3);

        Assert.Contains("'storage osd identify 3'", Look().Causes[0].NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public void PeeringIsCriticalOnlyOnceItLasts()
    {
        Look();
        _edit = group => group with { State = "peering" };

        Cause brief = Assert.Single(Look().Causes);
        Assert.Equal(("PG_AVAILABILITY", false, ""), (brief.Id, brief.IsCritical, brief.Effect));

        for (int second = 0; second < 9; second++)
        {
            _core.Pass(1);
            Look();
        }

        Assert.True(Look().Causes.Single(cause => cause.Id == "PG_AVAILABILITY").IsCritical);
    }

    [Fact]
    public void PeeringAfterAFailureIsCriticalAtOnce()
    {
        _core.Change(draft => draft.Set(draft.FindPool("cold")! with { MinSize = 2 }));
        Look();
        Kill(3);
        _edit = group => group with { State = "peering" };

        Assert.Equal(DataState.Unavailable, Look().Causes.Single(cause => cause.Id == "osd.3").Harm);
    }

    [Fact]
    public void ALowerMinSizeIsAdvisedOnlyForACodeWhoseWritesWait()
    {
        Kill(3, 7);
        Assert.DoesNotContain("min_size", Look().Causes[0].NextStep, StringComparison.Ordinal);

        _core.Change(draft => draft.Set(draft.FindPool("cold")! with { Layout = StripeLayout.Parse("3+1") }));

        Assert.Contains("'storage pool set cold min_size 3 ", Look().Causes[0].NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public void APoolWithTooFewHostsIsOneCauseAndNoOsdIsBlamed()
    {
        _core.Change(draft => draft.Set(draft.FindPool("cold")! with { Size = 5, MinSize = 5 }));

        Diagnosis health = Look();

        Assert.Equal(
            "pool cold finds a place for only 4 of its 5 copies; writes to 12 volumes in pool cold wait",
            health.Headline
        );
        Assert.DoesNotContain(health.Causes, cause => cause.Effect.Contains("go on", StringComparison.Ordinal));
    }

    [Fact]
    public void AHostWhoseMonitorAnswersIsNotCalledDown()
    {
        Kill(2, 6);
        Assert.StartsWith("osd.2 and osd.6 on host2 are down since", Look().Headline, StringComparison.Ordinal);

        _inQuorum = ["a"];
        Assert.Equal(["osd.2", "osd.6", "mon.b"], Assert.Single(Look().Causes).Daemons);
        Assert.StartsWith("host2 is down since", Look().Headline, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(GatewayState.Down, "host3 is down since")]
    [InlineData(GatewayState.Up, "all OSDs of the fast device 00000009 (NVMe 7) on host3 are down since")]
    public void AFastDeviceIsBlamedOnlyWhileItsHostLives(GatewayState gateway, string expected)
    {
        string device = new Disks.SharedDevice(new Guid(9, 0, 0, new byte[8]), true, "NVMe 7").Encode();
        _core.Change(draft =>
        {
            draft.SetConfiguration(Disks.SharedDevice.KeyOf(new OsdId(3)), device);
            draft.SetConfiguration(Disks.SharedDevice.KeyOf(new OsdId(7)), device);
        });
        Gateway("s3.host3:80", "host3", gateway);
        Kill(3, 7);

        Cause cause = Assert.Single(Look().Causes);

        Assert.StartsWith(expected, cause.What, StringComparison.Ordinal);
        Assert.Contains(cause.Checks, check => check.Is(HealthCodes.FastDeviceDown));
    }

    [Fact]
    public void FailuresThatStopClientsTogetherAreNamedTogether()
    {
        Kill(0, 4, 1, 5);

        Assert.Equal(
            "host0 is down since 17:46 UTC and host1 is down since 17:46 UTC; "
                + "writes to 2 pools wait (vms and cold), which affects 12 volumes",
            Look().Headline
        );
    }

    [Fact]
    public void MissingCopiesAreToldWhileClientsGoOnAndAnOldFailureHasItsDate()
    {
        _core.Admin(
            "PoolSet",
            new PoolSetRequest
            {
                Name = "cold",
                Key = "min_size",
                Value = "2",
            }
        );
        _core.Admin("OsdSetFlag", new OsdFlagRequest { Flag = "noout" });
        Kill(1);

        Assert.Equal(
            "osd.1 on host1 is down since 2030-03-17 17:46 UTC; "
                + "clients go on, with less redundancy in pools vms and cold",
            Look(later: TimeSpan.FromDays(1)).Headline
        );
    }

    [Fact]
    public void AHostStaysOneCauseWhenItsOsdsAreMarkedOut()
    {
        _inQuorum = ["a"];
        Kill(2, 6);
        _core.Admin("OsdOut", new OsdIdsRequest { Osds = { 2, 6 }, Confirmed = true });

        Assert.Equal(["mon.b"], Assert.Single(Look().Causes, cause => cause.Id == "host/host2").Daemons);
    }

    [Fact]
    public void ThePauseFlagStopsEverybody()
    {
        _core.Admin("OsdSetFlag", new OsdFlagRequest { Flag = "pause" });

        Assert.StartsWith(
            "pause flag(s) set; reads and writes to 2 pools wait",
            Look().Headline,
            StringComparison.Ordinal
        );
        Assert.Equal(DataState.Unavailable, AskData(names: false).OfPool("vms"));
    }

    [Fact]
    public void ADeadRackIsOneCause()
    {
        _core.Admin(
            "CrushEdit",
            new CrushEditRequest
            {
                AddBucket = new()
                {
                    Name = "r1",
                    Type = "rack",
                    Location = { ["root"] = "default" },
                },
            }
        );
        foreach (string host in (string[])["host0", "host1"])
        {
            _core.Admin(
                "CrushEdit",
                new CrushEditRequest
                {
                    Move = new() { Name = host, Location = { ["rack"] = "r1" } },
                    Confirmed = true,
                }
            );
        }

        Kill(0, 4, 1, 5);

        Assert.StartsWith("rack r1 is down since", Assert.Single(Look().Causes).What, StringComparison.Ordinal);
    }

    [Fact]
    public void AHangingDiskThatCannotBeSparedStopsWrites()
    {
        _core.Leader.Statistics.Sick.All = [new SickOsd(new OsdId(5), SickCause.HungDisk, "no answer", "it stays")];

        Diagnosis health = Look();

        Assert.StartsWith(
            "the disk of osd.5 on host1 hangs; writes to 2 pools wait",
            health.Headline,
            StringComparison.Ordinal
        );
        Assert.Contains("'storage osd replace 5 ", health.Causes[0].NextStep, StringComparison.Ordinal);
    }

    [Fact]
    public void ADiskThatAnswersAgainStopsNobody()
    {
        _core.Leader.Statistics.Sick.All = [new SickOsd(new OsdId(5), SickCause.HungDisk, "", "") { IsAcute = false }];

        Assert.Equal("the disk of osd.5 on host1 has hung lately", Look().Headline);
    }

    [Fact]
    public void AFullOsdExplainsItsFullPools()
    {
        _full.Add(5);

        Diagnosis health = Look();

        Assert.Matches(
            @"^1 osd full.* \(osd.5 on host1\); writes to 2 pools fail if .* affects 12 volumes",
            health.Headline
        );
        Assert.Contains(Assert.Single(health.Causes).Checks, check => check.Is(HealthCodes.PoolFull));
    }

    [Fact]
    public void AMutedCauseStillExplainsWhatIsNotMuted()
    {
        _core.Admin(
            "PoolSet",
            new PoolSetRequest
            {
                Name = "cold",
                Key = "min_size",
                Value = "2",
            }
        );
        Kill(1);
        Look();
        _core.Admin("HealthMute", new HealthMuteRequest { Code = "OSD_DOWN" });

        Diagnosis health = Look();

        Assert.True(Assert.Single(health.Causes).IsMuted);
        Assert.StartsWith("osd.1 on host1 is down", health.Headline, StringComparison.Ordinal);
        Assert.Equal(["PG_DEGRADED", "OSD_DOWN"], health.Checks.Select(check => check.Code));
    }

    [Fact]
    public void VolumesAndBucketsAreAsWellAsTheirPools()
    {
        Kill(3, 7);
        Look();

        DataHealth health = AskData(names: false);

        Assert.Equal(DataState.Degraded, health.OfVolume("vms/a", 1, null));
        Assert.Equal(DataState.ReadOnly, health.OfVolume("cold/a", 2, null));
        Assert.Equal(DataState.Degraded, health.OfVolume("vms/clone", 1, 2));
        Assert.Equal(DataState.ReadOnly, health.OfBucket("photos", ["vms", "cold"]));
        Assert.Equal(DataState.Unknown, new DataHealth(null).OfVolume("vms/a", 1, null));
    }

    [Fact]
    public void ABucketWithALostIndexIsDamagedAndItsNeighboursAreNot()
    {
        _contents = _contents with
        {
            Buckets = BucketHealth.None.With([new("photos", 1, "1.0", "a shard")], [], default),
        };
        Assert.StartsWith("S3 has lost 1 part of its indexes", Look().Headline, StringComparison.Ordinal);
        Assert.Equal(DataState.Damaged, AskData(names: true).OfBucket("photos", ["vms"]));
        Assert.Equal(DataState.Healthy, AskData(names: true).OfBucket("films", ["vms"]));
        Assert.Equal(DataState.Unknown, AskData(names: false).OfBucket("photos", ["vms"]));
    }

    [Fact]
    public void ObjectsThatLackWritesAreNotCalledUnreadable()
    {
        _edit = group => group.Group == new PgId(1, 0) ? group with { OutdatedObjects = 2 } : group;

        Assert.EndsWith("; some data in pool vms is out of date", Look().Headline, StringComparison.Ordinal);
        _contents = _contents with { Damage = new NamedDamage(2, ["vms/a"], []) };
        Assert.Equal(DataState.Damaged, AskData(names: true).OfVolume("vms/a", 1, null));
        Assert.Equal(DataState.Healthy, AskData(names: true).OfVolume("vms/b", 1, null));
    }

    [Fact]
    public void DamageIsOnlyThatOfTheVolumesThatASearchHasNamed()
    {
        _edit = group => group.Group == new PgId(1, 0) ? group with { LostObjects = 2 } : group;
        Assert.EndsWith("; some data in pool vms cannot be read", Look().Headline, StringComparison.Ordinal);
        Assert.Equal(DataState.Unknown, AskData(names: true).OfVolume("vms/a", 1, null));

        _contents = _contents with { Damage = new NamedDamage(2, ["vms/a"], []) };
        Assert.Equal(DataState.Damaged, AskData(names: true).OfVolume("vms/a", 1, null));
        Assert.Equal(DataState.Healthy, AskData(names: true).OfVolume("vms/b", 1, null));
        Assert.Equal(DataState.Unknown, AskData(names: false).OfVolume("vms/a", 1, null));

        _contents = _contents with { Damage = new NamedDamage(1, ["vms/a"], []) };
        Assert.Equal(DataState.Unknown, AskData(names: true).OfVolume("vms/b", 1, null));
    }

    private DataHealth AskData(bool names)
    {
        var verbs = new Admin.AdminVerbs();
        new HealthQueries(_core.State, _core.Leader, () => Quorum(default), () => _core.Now).AddTo(verbs);
        DataHealthReply? reply = null;
        byte[] request = Google.Protobuf.MessageExtensions.ToByteArray(new DataHealthRequest { NameDamage = names });
        verbs.Find("DataHealth")!.Run(request, (_, answer) => reply = (DataHealthReply?)answer);
        return new DataHealth(reply);
    }

    private void Kill(params int[] osds) =>
        Assert.True(_core.Admin("OsdDown", new OsdIdsRequest { Osds = { osds } }).Refusal.IsNone);

    private void Gateway(string name, string host, GatewayState state) =>
        _core.Change(draft =>
            draft.SetConfiguration(
                GatewayRecord.KeyOf(name),
                new GatewayRecord(name, host, "0.0.0.0:80", "1") { State = state }.Encode()
            )
        );

    private QuorumView Quorum(TimeSpan later) =>
        new(_monitors, _inQuorum, "a", 1, _core.Now)
        {
            UnixMilliseconds = _core.Unix + (long)later.TotalMilliseconds,
            ClockMilliseconds = _core.Leader.ClockMilliseconds + (long)later.TotalMilliseconds,
            Contents = _contents,
            Jobs = _jobs,
        };

    // The primaries report what their PGs are with the OSDs that are up.
    private Diagnosis Look(TimeSpan later = default)
    {
        ClusterMap map = _core.Map;
        PgStatistics[] groups =
        [
            .. from pool in map.Pools
            from seed in Enumerable.Range(0, pool.PgCount)
            let id = new PgId(pool.Id, (uint)seed)
            let members = map.Locate(id).Acting.Length
            let state = members == pool.Size ? "active+clean"
            : members >= pool.MinSize ? "active+undersized+degraded"
            : "readonly+undersized+degraded"
            select _edit(new PgStatistics(id, state, [], [], PgVersion.Zero, 10, 1000, 0, 0, 0, 0)),
        ];
        foreach (Cluster.OsdInfo osd in map.Osds.Where(osd => osd.IsUp))
        {
            long used = _full.Contains(osd.Id.Value) ? 96 : 10;
            _core.Statistics(osd.Id.Value, used, [.. groups.Where(group => map.Locate(group.Group).Primary == osd.Id)]);
        }

        return Diagnose(later);
    }

    private Diagnosis Diagnose(TimeSpan later = default) =>
        Diagnosis.Make(_core.State, _core.Leader.Statistics, Quorum(later), _core.Leader.Policy, _core.Now);
}
