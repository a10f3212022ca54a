using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What the monitors make of the crashes that daemons report.</summary>
public sealed class CrashTests
{
    private const string Gateway = "nbd.host1:10809";

    private CoreHarness _core = new(osds: 4, hosts: 4);
    private ulong _life;

    [Theory]
    [InlineData("osd.1", "osd.1 on host1 keeps crashing")]
    [InlineData("mon.a", "mon.a on host1 keeps crashing")]
    [InlineData(Gateway, Gateway + " keeps crashing")]
    public void TheThirdCrashOfADayIsACauseAlsoForTheNextLeader(string daemon, string what)
    {
        AddGateway("");
        Report(daemon, 2);
        Assert.Empty(Causes());

        Report(daemon, 1);
        _core.State.Restore(_core.State.Encode());
        _core.Elect();

        Cause cause = Assert.Single(Causes());
        Assert.Equal(("DAEMON_CRASHING", what), (cause.Id, cause.What));
        Assert.EndsWith(": it broke", cause.Checks.Single().Detail[0], StringComparison.Ordinal);
    }

    [Fact]
    public void OneCrashOfEachDaemonOrARepeatedReportRaisesNothing()
    {
        foreach (string daemon in (string[])["osd.0", "osd.1", "osd.2", "osd.2", "osd.2"])
        {
            _life = 0;
            Report(daemon, 1);
        }

        Assert.Empty(Causes());
        Assert.Equal(3, List().Length);
    }

    [Fact]
    public void AcknowledgedCrashesStayInTheListAndNewOnesCountAgain()
    {
        Report("osd.1", 3);
        Report("osd.2", 3);

        _core.Admin("CrashAcknowledge", new CrashNameRequest { Name = "osd.1" });
        Assert.Equal(["osd.2"], Assert.Single(Causes()).Daemons);
        _core.Admin("CrashAcknowledge", new CrashNameRequest());
        Assert.Empty(Causes());
        Assert.Equal(6, List().Count(crash => crash.Acknowledged));

        Report("osd.1", 3);
        Assert.Equal(["osd.1"], Assert.Single(Causes()).Daemons);
        Assert.Throws<RefusedException>(() => List("osd.9"));
        Assert.Empty(List("osd.3"));
    }

    [Fact]
    public void CrashesCountForADayAndAreForgottenAfterAMonth()
    {
        Report("osd.1", 15);
        Report("osd.1", 15);
        Assert.Equal(Enumerable.Range(11, 20).Reverse(), List().Select(crash => (int)crash.Life));

        _core.WallClockError = TimeSpan.FromHours(25);
        Assert.Empty(Causes());
        Assert.NotEmpty(List());

        _core.WallClockError = TimeSpan.FromDays(31);
        Report("osd.2", 1);
        Assert.Single(_core.State.Records.Under("crash/"));
    }

    [Fact]
    public void CrashesOfATimeWhenTheClocksWereAheadDoNotKeepOutThoseOfToday()
    {
        _core.WallClockError = TimeSpan.FromDays(10);
        Report("osd.1", 20);
        _core.WallClockError = TimeSpan.Zero;
        Assert.Empty(Causes());

        Report("osd.1", 3);

        Assert.Equal(["osd.1"], Assert.Single(Causes()).Daemons);
    }

    [Fact]
    public void OnlyTheAgeOfACrashIsTakenFromItsDaemonsClock()
    {
        Report("osd.1", 3, age: TimeSpan.FromDays(2));

        Assert.Empty(Causes());
        Assert.Equal(_core.Unix - 2 * TimeSpan.MillisecondsPerDay, List()[0].RestartedUnixMs);
    }

    [Fact]
    public void NeitherAHostInMaintenanceNorAReplacedDiskIsBlamed()
    {
        _core.Admin("MaintenanceEnter", new MaintenanceEnterRequest { Name = "host1", LetClientsWait = true });
        Report("osd.1", 3);
        Report("osd.2", 3);
        Assert.Equal(["osd.2"], Causes().Single(cause => cause.Id == "DAEMON_CRASHING").Daemons);

        Assert.Equal(CoreHarness.Uuid(2).ToString(), List("osd.2")[0].Incarnation);
        _core.Admin("OsdDown", new OsdIdsRequest { Osds = { 2 } });
        Assert.True(_core.Admin("OsdPurge", new OsdPurgeRequest { Osd = 2, Confirmed = true }).Refusal.IsNone);
        _core.Admin("OsdCreate", new OsdCreateRequest { Uuid = CoreHarness.Uuid(9).ToString(), CrushWeight = 1 });
        Assert.Equal(CoreHarness.Uuid(9), _core.Osd(2).Uuid);
        Assert.DoesNotContain(Causes(), cause => cause.Id == "DAEMON_CRASHING");
    }

    [Fact]
    public void NothingIsStoredOfUnknownDaemonsOrBeforeTheUpgradeIsFinished()
    {
        Assert.Equal(RefusalReason.NotFound, Report("osd.9", 1).Reason);
        Assert.Throws<RefusedException>(() => Report("osd.1", 21));

        _core = new CoreHarness(osds: 2, level: FormatLevel.SickDisks);
        Assert.Equal(RefusalReason.NotAllowedNow, Report("osd.1", 1).Reason);
        Assert.True(_core.State.Records.IsEmpty);
    }

    [Theory]
    [InlineData("osd.1", "osd", "osd.1", true)]
    [InlineData("osd.1", "osd", "osd.2", false)]
    [InlineData("osd.1", "osd", "mon.a", false)]
    [InlineData("node.host1", "node", "osd.1", true)]
    [InlineData("nbd.host1", "gateway", Gateway, true)]
    [InlineData("nbd.host1", "gateway", "osd.1", false)]
    [InlineData("tenant", "volumes rw", Gateway, false)]
    [InlineData("node.host1", "monitor", "mon.a", true)]
    public void ADaemonSpeaksOnlyForItself(string who, string rights, string daemon, bool may)
    {
        AddGateway("nbd.host1");

        Assert.Equal(may, CrashVerbs.MayReport(new Principal(who, "k"), Capabilities.Parse(rights), _core.Map, daemon));
    }

    private void AddGateway(string owner) =>
        _core.Change(draft =>
            draft.SetConfiguration(
                GatewayRecord.KeyOf(Gateway),
                new GatewayRecord(Gateway, "host1", "0.0.0.0:10809", "1") { Owner = owner }.Encode()
            )
        );

    private Refusal Report(string daemon, int count, TimeSpan age = default)
    {
        const long WrongClock = 1_000_000_000_000;
        IEnumerable<Crash> crashes = Enumerable
            .Range(0, count)
            .Select(_ => new Crash
            {
                Host = "host1",
                Life = ++_life,
                Reason = "it broke",
                RestartedUnixMs = WrongClock - (long)age.TotalMilliseconds,
            });
        var report = new CrashReportRequest
        {
            Daemon = daemon,
            NowUnixMs = WrongClock,
            Crashes = { crashes },
        };
        return _core.Admin("CrashReport", report).Refusal;
    }

    private Crash[] List(string name = "") =>
        [.. ((CrashListReply)_core.Admin("CrashList", new CrashNameRequest { Name = name }).Reply!).Crashes];

    private IReadOnlyList<Cause> Causes() =>
        Diagnosis
            .Make(
                _core.State,
                _core.Leader.Statistics,
                _core.Quorum() with
                {
                    UnixMilliseconds = _core.Unix,
                },
                _core.Leader.Policy,
                _core.Now
            )
            .Causes;
}
