using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Monitor.Tests;

// What belongs to one cause, and what the cause then says.
public sealed partial class DiagnosisTests
{
    private const string Error =
        "the store's certificate is not trusted, because its chain ends at an authority that this machine does not "
        + "know, and so nothing was sent to it; an operator can name its authority with --ca-file";

    [Fact]
    public void TheRemedyOfAPauseIsToResumeAndNamesTheVolume()
    {
        _jobs = JobHealth.None with
        {
            Lapsed = ["volume vms/db: it gets no backups from schedule vms/bak, because it is paused"],
        };

        string told = Assert.Single(Look().Causes).Checks.First().Detail[^1];

        Assert.Matches("resume the schedule.*accept-lapse vms/db'", told);
        Assert.DoesNotContain("--replace", told, StringComparison.Ordinal);
    }

    [Fact]
    public void TheRetriesOfAJobAndItsScheduleAreOneThingWithItsWholeRemedy()
    {
        _jobs = new JobHealth([], [$"job 1-a (backup vms/db to far): {Error}"]);
        Cause first = Assert.Single(Look().Causes);
        Assert.Contains(Error, first.What, StringComparison.Ordinal);
        MuteCause("JOB_FAILED");

        _jobs = new JobHealth(
            [$"schedule nightly (due at 03:00): {Error}"],
            [.. _jobs.Failed, $"job 1-b (backup vms/db to far): {Error}", "job 1-c (backup vms/db to far): no room"]
        );

        Cause again = Assert.Single(Look().Causes);
        Assert.Equal(first.Things, again.Things);
        Assert.True(again.HasMute);
        Assert.Matches("1-c .*no room.*1-a and 1-b", again.Checks.First().Detail[0]);

        _jobs = _jobs with { Failed = [.. _jobs.Failed, "job 1-d (backup vms/web to far): no room"] };
        Assert.Equal((2, false), (Look().Causes[0].Things.Count, Look().Causes[0].HasMute));

        _jobs = _jobs with { Missed = ["schedule hourly: no gateway has completed the run"] };
        Assert.Equal(2, Look().Causes.Count);
    }

    [Fact]
    public void AVeryLongErrorLosesItsMiddleAndKeepsItsRemedy()
    {
        _jobs = new JobHealth([], [$"job 1-a (backup vms/db to far): {new string('x', 5000)}: {Error}"]);

        string what = Assert.Single(Look().Causes).What;

        Assert.InRange(what.Length, 200, 1100);
        Assert.Contains("vms/db", what, StringComparison.Ordinal);
        Assert.Contains(Error, what, StringComparison.Ordinal);
    }

    [Fact]
    public void TheTimeOfAStopStaysWhenTheMonitorsHavePaused()
    {
        _core.Leader.HandleStopping(new OsdId(3), 100);
        _core.Leader.HandleStopping(new OsdId(7), 100);
        _core.Settle();

        _core.WallClockError = TimeSpan.FromHours(3); // their common clock has stood still
        _core.Elect();

        Assert.StartsWith("host3 was stopped at 17:46 UTC", Look().Headline, StringComparison.Ordinal);
    }

    [Fact]
    public void AHostIsOneCauseAlthoughOnlyItsMonitorHasItsNewAddress()
    {
        _monitors = ["a", "b", "host3"];
        var moved = new MonitorInfo(3, "host3", new NodeAddress("osd1", 6789), default);
        _core.Change(draft => draft.SetMonitors([.. _core.Map.Monitors, moved]));
        Kill(3, 7);

        Assert.Equal(["osd.3", "osd.7", "mon.host3"], Assert.Single(Look().Causes).Daemons);
    }

    [Fact]
    public void ANodeWithoutOsdsIsOneCause()
    {
        _monitors = ["a", "b", "edge"];
        var node = new Entity("node.edge", Capabilities.Parse("node"), ["key"]);
        _core.Change(draft => draft.Security = draft.Security.With(node));
        Gateway("s3.edge:80", "edge", GatewayState.Down);

        Cause cause = Assert.Single(Look().Causes, cause => cause.Daemons.Count > 0);

        Assert.Equal(("host/edge", "edge is down"), (cause.Id, cause.What));
    }

    [Fact]
    public void TheDamageOfADeadOsdOutlivesTheLeaderUntilTheOsdReportsNone()
    {
        _core.Leader.HandleStatistics(
            new OsdStatistics(new OsdId(1), _core.Map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, [])
            {
                Faults = new StoreFaults { Damage = "the superblock: wrong content" },
            },
            _core.Now
        );
        Kill(1);
        _core.State.Restore(_core.State.Encode());
        _core.Elect();

        HealthFinding damage = Assert.Single(Look().Checks, check => check.Is(HealthCodes.OsdStoreDamaged));
        Assert.Equal("osd.1 on host host1: the superblock: wrong content", damage.Detail[0]);

        _core.Boot(1, 101);
        Pass(2);
        Assert.Empty(_core.State.Records.Under("damage/"));
    }

    [Fact]
    public void TheRecordOfDamageGoesWithItsOsd()
    {
        _core.Leader.HandleStatistics(
            new OsdStatistics(new OsdId(1), _core.Map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, [])
            {
                Faults = new StoreFaults { Damage = "the superblock: wrong content" },
            },
            _core.Now
        );
        Kill(1);
        Assert.Single(_core.State.Records.Under("damage/"));

        _core.Admin("OsdPurge", new Rpc.Admin.OsdPurgeRequest { Osd = 1, Confirmed = true });

        Assert.Empty(_core.State.Records.Under("damage/"));
    }

    [Fact]
    public void TheAdviceToLowerMinSizeIsTakenAsPrinted()
    {
        _core.Change(draft => draft.Set(draft.FindPool("cold")! with { Layout = StripeLayout.Parse("3+1") }));
        Kill(3, 7);

        string advice = Assert.Single(Remedies.In(Look().Causes[0].NextStep), line =>
            line.Contains("min_size", StringComparison.Ordinal)
        );

        Assert.Equal(Refusal.None, Remedies.Run(_core, advice));
        Assert.Equal(DataState.Degraded, Look().Causes[0].Harm);
    }

    [Fact]
    public void WhatIsNotVerifiedIsToldInWholeSentences()
    {
        var proof = new ProofSummary
        {
            UnknownPgs =
            {
                ["copies are missing"] = 120,
                [Proof.Comparing] = 1,
                ["osd.1 has damaged files"] = 7,
            },
        };

        Assert.Equal(
            "not verified: copies are missing in 120 placement groups; 1 placement group is being compared; "
                + "osd.1 has damaged files, which affects 7 placement groups",
            proof.Describe(time => $"{time}")
        );
    }
}
