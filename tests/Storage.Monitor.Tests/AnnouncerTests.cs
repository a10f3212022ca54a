using Storage.Cluster;
using Storage.Monitor.Notifications;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>Which messages a course of causes makes.</summary>
public sealed class AnnouncerTests
{
    private static readonly Cause s_host = Down("host/host3", DataState.Degraded, "osd.3", "osd.7", "nbd.host3:1");
    private static readonly Cause s_osd = Down("osd.3", DataState.Degraded, "osd.3");

    private readonly CoreHarness _core = new();
    private Announcer _announcer;
    private Cause[] _causes = [];

    public AnnouncerTests()
    {
        _core.Change(draft =>
            Outbox.Set(
                draft,
                new Receiver
                {
                    Name = "ops",
                    Kind = "json",
                    Url = "http://ops.test/",
                }
            )
        );
        _announcer = NewAnnouncer();
    }

    private string[] Told => [.. new Outbox(_core.State.Records).Notices.Select(one => $"{one.Kind} {one.Cause.Id}")];

    [Fact]
    public void AHostThatDiesAndReturnsBitByBitMakesTwoMessages()
    {
        Pass(8, s_osd);
        Pass(20, s_host);
        Assert.Equal(["Began host/host3"], Told);

        Pass(3600, s_host);
        Pass(40, Down("nbd.host3:1", DataState.Healthy, "nbd.host3:1"), Check("PG_DEGRADED"));
        Pass(300, Check("PG_DEGRADED"));
        Pass(60);

        Assert.Equal(["Began host/host3", "Ended host/host3"], Told);
    }

    [Fact]
    public void ARestartIsNoNewsAndARelapseIsNoEnd()
    {
        Pass(10, s_osd);
        Pass(30);
        Assert.Empty(Told);

        Pass(20, s_osd);
        Pass(6);
        Pass(60, s_osd);
        Assert.Equal(["Began osd.3"], Told);
    }

    [Fact]
    public void AnOsdWhoseHostThenDiesIsNotCalledWell()
    {
        Pass(60, s_osd);
        Pass(60, s_host);
        Pass(60);

        Assert.Equal(["Began osd.3", "Began host/host3", "Replaced osd.3", "Ended host/host3"], Told);
    }

    [Fact]
    public void AnOsdThatStaysDownWhenItsHostIsBackGetsAMessageOfItsOwn()
    {
        Pass(60, s_host);
        Pass(90, s_osd);

        Assert.Equal(["Began host/host3", "Began osd.3", "Ended host/host3"], Told);
    }

    [Fact]
    public void ACauseThatBeginsToStopClientsIsToldAgainUnlessAnotherOneSaysSo()
    {
        Pass(60, s_osd);
        Pass(60, Down("osd.3", DataState.ReadOnly, "osd.3"), Down("osd.4", DataState.ReadOnly, "osd.4"));
        Assert.Equal(["Began osd.3", "Began osd.4"], Told);

        Pass(60, Down("osd.3", DataState.ReadOnly, "osd.3"));
        Pass(60, Down("osd.3", DataState.Unavailable, "osd.3"));
        Assert.Equal(["Began osd.3", "Began osd.4", "Ended osd.4", "Worse osd.3"], Told);
    }

    [Fact]
    public void ACauseThatLastsAndNoLongerStopsClientsIsNoLongerCritical()
    {
        Pass(60, Down("osd.3", DataState.ReadOnly, "osd.3"));
        Pass(20, s_osd);
        Pass(60, Down("osd.3", DataState.ReadOnly, "osd.3"));
        Assert.Equal(["Began osd.3"], Told);

        Pass(120, s_osd);
        Assert.Equal(DataState.Degraded.Word(), Assert.Single(new Outbox(_core.State.Records).Open).Cause.Harm);
        Pass(60);
        Assert.Equal(["Began osd.3", "Better osd.3", "Ended osd.3"], Told);
    }

    [Fact]
    public void ANewLeaderRepeatsNothingAndEndsNothingThatItCannotKnowYet()
    {
        Pass(60, s_osd, Check("JOB_FAILED"));
        _core.Elect();
        _announcer = NewAnnouncer();

        Pass(120, s_osd);
        Assert.Equal(["Began osd.3", "Began JOB_FAILED"], Told);

        Pass(200, s_osd);
        Assert.Equal("Ended JOB_FAILED", Told[2]);
    }

    [Fact]
    public void AnOsdThatFillsUpIsNotCalledWell()
    {
        Pass(60, Check("OSD_NEARFULL"));
        Pass(60, Check("OSD_BACKFILLFULL"));

        Assert.Equal(["Began OSD_NEARFULL", "Began OSD_BACKFILLFULL"], Told);
    }

    [Fact]
    public void ASecondFailingDiskIsTold()
    {
        Cause one = Check("OSD_DISK_FAILING");
        Pass(60, new Cause(one.Id, "", "") { Own = one.Own, Things = ["/dev/sdb"] });
        Pass(60, new Cause(one.Id, "", "") { Own = one.Own, Things = ["/dev/sdb", "/dev/sdc"] });

        Assert.Equal(["Began OSD_DISK_FAILING", "Worse OSD_DISK_FAILING"], Told);
    }

    [Fact]
    public void AFailureThatStaysIsRecalledDailyAlsoByTheNextLeaderButNotWhileItIsMuted()
    {
        Pass(60, s_osd, Check("OSD_NEARFULL"));
        _core.WallClockError += TimeSpan.FromHours(23);
        Pass(60, s_osd, Check("OSD_NEARFULL"));
        Assert.Equal(2, Told.Length);

        _core.Elect();
        _announcer = NewAnnouncer();
        _core.WallClockError += TimeSpan.FromHours(1);
        Pass(600, s_osd, Check("OSD_NEARFULL", isMuted: true));
        Assert.Equal(["Reminder osd.3"], Told[2..]);

        _core.WallClockError += TimeSpan.FromHours(24);
        Pass(60, s_osd, Check("OSD_NEARFULL", isMuted: true));
        Pass(60, Check("OSD_NEARFULL", isMuted: true));
        Assert.Equal(["Reminder osd.3", "Reminder osd.3", "Ended osd.3"], Told[2..]);
    }

    [Fact]
    public void RetriesUnderNewNamesMakeNoStreamOfMessages()
    {
        Cause one = Check("JOB_FAILED");
        for (int retry = 0; retry < 20; retry++)
        {
            Pass(40, new Cause(one.Id, "", "") { Own = one.Own, Things = [$"job {retry}"] });
        }

        Assert.Equal(["Began JOB_FAILED"], Told);
    }

    [Fact]
    public void ACheckThatComesAndGoesStaysOpenFromItsThirdTimeUntilItIsQuiet()
    {
        for (int retry = 0; retry < 10; retry++)
        {
            Pass(30, Check("JOB_FAILED"));
            Pass(60);
        }

        Assert.Equal((5, "Began JOB_FAILED"), (Told.Length, Told[^1]));
        Pass(900);
        Assert.Equal((6, "Ended JOB_FAILED"), (Told.Length, Told[^1]));
    }

    [Fact]
    public void AReceiverOfCriticalMessagesHearsWhenClientsSufferAndWhenThatIsOver()
    {
        Pass(60, s_osd, Check("OSD_NEARFULL"));
        Pass(60, Down("osd.3", DataState.ReadOnly, "osd.3"));
        Pass(60, s_osd);
        Pass(60);

        Assert.Equal(
            [NoticeKind.Worse, NoticeKind.Better, NoticeKind.Ended],
            new Outbox(_core.State.Records)
                .DueFor(new Receiver { Name = "ops", OnlyCritical = true }, 0)
                .Select(notice => notice.Kind)
        );
    }

    [Fact]
    public void AnAlertmanagerThatWantsOnlyWhatIsCriticalHearsTheEndOfACauseThatHadEased()
    {
        Pass(60, Down("osd.3", DataState.ReadOnly, "osd.3"));
        Pass(60, s_osd);
        Pass(60);

        var receiver = new Receiver
        {
            Name = "ops",
            Kind = ReceiverRules.Alertmanager,
            OnlyCritical = true,
        };
        Assert.Equal(
            [NoticeKind.Began, NoticeKind.Better, NoticeKind.Ended],
            new Outbox(_core.State.Records).DueFor(receiver, 0).Select(notice => notice.Kind)
        );
    }

    [Fact]
    public void ManyMessagesDoNotPushOutTheOneOfACauseThatLasts()
    {
        for (int i = 0; i < 105; i++)
        {
            Pass(20, Check("OSD_NEARFULL"), s_osd);
            Pass(14, Check("OSD_NEARFULL"));
        }

        Assert.DoesNotContain("Began OSD_NEARFULL", Told);
        Assert.Equal(
            "OSD_NEARFULL",
            new Outbox(_core.State.Records).DueFor(new() { Name = "ops" }, 0).First().Cause.Id
        );
    }

    [Fact]
    public void ANewReceiverLearnsOfWhatIsStillWrongAndOfNothingEarlier()
    {
        Pass(60, s_host);
        Pass(60);
        Pass(60, s_osd);
        var late = new Receiver
        {
            Name = "late",
            Kind = "json",
            Url = "http://late.test/",
        };
        _core.Change(draft => Outbox.Set(draft, late));

        Assert.Equal("osd.3", Assert.Single(new Outbox(_core.State.Records).DueFor(late, 0)).Cause.Id);
    }

    [Fact]
    public void AMuteNeitherAnnouncesNorEnds()
    {
        Cause muted = Check("OSD_NEARFULL", isMuted: true);
        Pass(60, muted);
        Assert.Empty(Told);

        Pass(60, Check("OSD_NEARFULL"));
        Pass(60, muted);
        Assert.Equal(["Began OSD_NEARFULL"], Told);
    }

    [Fact]
    public void OnlyTheNewestNoticesAreKeptAndNoneTakesAnEpoch()
    {
        Epoch before = _core.Map.Epoch;
        for (int i = 0; i < 105; i++)
        {
            Pass(20, s_osd);
            Pass(14);
        }

        Assert.Equal((200, 210UL), (Told.Length, new Outbox(_core.State.Records).Last));
        Assert.Equal(before, _core.Map.Epoch);
    }

    private static Cause Down(string id, DataState harm, params string[] daemons)
    {
        var cause = new Cause(id, $"{id} is down", "start it")
        {
            Daemons = daemons,
            Own = [new HealthFinding("OSD_DOWN", HealthLevel.Warn, "down", 1, [])],
            Effect = harm.Word(),
        };
        cause.Harms(1, harm);
        return cause;
    }

    private static Cause Check(string code, bool isMuted = false) =>
        new(code, code, "look")
        {
            Own = [new HealthFinding(code, HealthLevel.Warn, code, 1, []) { IsMuted = isMuted }],
        };

    private Announcer NewAnnouncer() => new(_core.Leader, _core.State, () => new Diagnosis("", _causes, []));

    private void Pass(int seconds, params Cause[] causes)
    {
        _causes = causes;
        for (int i = 0; i < seconds; i++)
        {
            _core.Pass(1);
            _announcer.Tick(_core.Now, _core.Unix);
            _core.Settle();
        }
    }
}
