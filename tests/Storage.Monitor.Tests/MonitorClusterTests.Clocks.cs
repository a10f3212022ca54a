using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Reactor;
using Xunit;

namespace Storage.Monitor.Tests;

// The cluster's time, while wall clocks are set.
public sealed partial class MonitorClusterTests
{
    private static readonly TimeSpan s_step = TimeSpan.FromDays(40);

    private DateTimeOffset TrueTime => _loop.TimeProvider.GetUtcNow();

    [Theory]
    [InlineData(true, 40)]
    [InlineData(true, -40)]
    [InlineData(false, 40)]
    [InlineData(false, -40)]
    public void OneMonitorsWrongClockIsOutvotedAndNamed(bool leads, int days)
    {
        Node wrong = _nodes.First(node => node.Daemon!.IsLeader == leads);
        using ObjectClient client = ClientOf(wrong);
        wrong.Clock!.Ahead = TimeSpan.FromDays(days);
        _loop.RunFor(TimeSpan.FromSeconds(15));

        AssertTrusted(TimeOf(client), TrueTime);
        Assert.All(_nodes, node => AssertNear(TrueTime, node.Daemon!.Clock.GetUtcNow()));
        Assert.Contains("this machine's clock", wrong.Daemon!.Clock.Judge().Doubt, StringComparison.Ordinal);
        Assert.Equal(["CLOCK_WRONG", "MON_CLOCK_SKEW"], ClockChecks().Keys);
        Assert.All(ClockChecks().Values, text => Assert.EndsWith(Named(text), text, StringComparison.Ordinal));

        // A start with the wrong clock changes nothing either, also if all monitors start.
        _nodes.ForEach(Kill);
        _nodes.ForEach(Start);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        AssertTrusted(TimeOf(client), TrueTime);

        string Named(string text) =>
            $"mon.{wrong.Options.Self.Name}"
            + (text.StartsWith("clock skew", StringComparison.Ordinal) ? "" : " is wrong");
    }

    [Fact]
    public void AClientGoesByTheMonitorsFromItsFirstMapOnAndDestroysNothingWithAWrongClock()
    {
        _loop.RunFor(TimeSpan.FromSeconds(3));
        using ObjectClient client = ClientOf(_nodes[0]);
        var machine = new SteppedClock(_loop.TimeProvider) { Ahead = -s_step };
        TimeProvider time = client.TimeOn(machine);
        Assert.Contains("have not told", time.Judge().Doubt, StringComparison.Ordinal);
        Assert.True(_loop.RunUntil(() => client.Map is not null, TimeSpan.FromSeconds(1)));

        AssertNear(TrueTime, time.GetUtcNow());
        Assert.Contains("h behind the cluster's time", time.Judge().Doubt, StringComparison.Ordinal);
        Assert.False(time.Judge().HasReached(TrueTime - s_step));
        machine.Ahead = TimeSpan.FromMinutes(4);
        AssertTrusted(time, TrueTime);
    }

    [Fact]
    public void UnderMonitorsOfTheReleaseBeforeNothingExpiresAndNothingIsDatedBeforeTheMap()
    {
        _nodes.ForEach(Kill);
        _nodes.ForEach(node => node.Level = FormatLevel.SickDisks);
        _nodes.ForEach(Start);
        using ObjectClient client = ClientOf(_nodes[0]);
        _loop.RunFor(TimeSpan.FromSeconds(10));
        Assert.Contains("release 1.5", TimeOf(client).Judge().Doubt, StringComparison.Ordinal);

        var follower = new TimeFollower(new SteppedClock(_loop.TimeProvider) { Ahead = -s_step });
        follower.OnMap(client.Map!);
        AssertNear(TrueTime, follower.Clock.GetUtcNow());
        Assert.NotNull(follower.Clock.Judge().Doubt);
    }

    [Fact]
    public void AClockThatStepsBackBeforeTheMonitorKnowsTheTimeDatesNothingBeforeTheMap()
    {
        using ObjectClient client = ClientOf(_nodes[0]);
        Assert.True(_loop.RunUntil(() => client.Map is not null, TimeSpan.FromSeconds(10)));
        var machine = new SteppedClock(_loop.TimeProvider);
        var follower = new TimeFollower(machine);
        var answer = new Wire.WireWriter();
        default(TimeQuestion).Answer(answer, new TimeReading(TimeState.Unknown, TrueTime));
        follower.OnAnswer(null!, answer.WrittenSpan);
        follower.OnMap(client.Map!);

        machine.Ahead = -s_step;

        AssertNear(TrueTime, follower.Clock.GetUtcNow());
        Assert.NotNull(follower.Clock.Judge().Doubt);
    }

    [Fact]
    public void WithoutAQuorumTheTimeRunsOnAndNothingExpires()
    {
        using ObjectClient client = ClientOf(_nodes[0]);
        _loop.RunFor(TimeSpan.FromSeconds(5));
        Kill(_nodes[1]);
        Kill(_nodes[2]);
        _nodes[0].Clock!.Ahead = s_step;
        _loop.RunFor(TimeSpan.FromSeconds(30));
        AssertNear(TrueTime, TimeOf(client).GetUtcNow());
        Assert.Contains("no majority", TimeOf(client).Judge().Doubt, StringComparison.Ordinal);

        // Two monitors that disagree have a quorum, but no majority for a time. The kept time shows who is wrong.
        Start(_nodes[1]);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        AssertNear(TrueTime, _nodes[1].Daemon!.Clock.GetUtcNow());
        Assert.Contains("no majority", TimeOf(client).Judge().Doubt, StringComparison.Ordinal);
        Assert.Equal(["CLOCK_DISPUTED", "CLOCK_WRONG", "MON_CLOCK_SKEW"], ClockChecks().Keys);
        Assert.Equal("the clock of mon.a is wrong", ClockChecks()["CLOCK_WRONG"]);

        Start(_nodes[2]);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        AssertTrusted(TimeOf(client), TrueTime);

        _nodes.ForEach(Kill);
        _loop.RunFor(TimeSpan.FromSeconds(61));
        Assert.Contains("no majority", TimeOf(client).Judge().Doubt, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(3, false, 40)]
    [InlineData(3, true, 40)]
    [InlineData(3, true, -40)]
    [InlineData(1, false, 40)]
    [InlineData(1, false, -40)]
    [InlineData(1, true, 40)]
    public void AfterALeapOfAllClocksNothingExpiresUntilAnOperatorConfirmsIt(int monitors, bool whileOff, int days)
    {
        ShrinkTo(monitors);
        TimeSpan leap = TimeSpan.FromDays(days);
        using ObjectClient client = ClientOf(_nodes[0]);
        var leapt = new SteppedClock(_loop.TimeProvider) { Ahead = leap };
        _loop.RunFor(TimeSpan.FromSeconds(5));
        _nodes.Where(_ => whileOff).ToList().ForEach(Kill);
        _nodes.ForEach(node => node.Clock!.Ahead = leap);
        _nodes.Where(_ => whileOff).ToList().ForEach(Start);
        Assert.False(
            _loop.RunUntil(() => client.TimeOn(leapt).Judge().Doubt is null, TimeSpan.FromSeconds(20)),
            "the leapt time was trusted"
        );

        Assert.Equal(["CLOCK_LEAP"], ClockChecks().Keys);
        Assert.Contains("confirm-time", TimeOf(client).Judge().Doubt, StringComparison.Ordinal);
        AssertNear(TrueTime, TimeOf(client).GetUtcNow());
        AssertNear(days > 0 ? TrueTime + leap : TrueTime, client.TimeOn(leapt).GetUtcNow());

        // The wait outlives all monitors.
        _nodes.ForEach(Kill);
        _nodes.ForEach(Start);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        Assert.Equal(["CLOCK_LEAP"], ClockChecks().Keys);

        Assert.True(Ask(_nodes[0], "MonConfirmTime", new MonConfirmTimeRequest(), ChangeReply.Parser).Changed);
        Assert.False(Ask(_nodes[0], "MonConfirmTime", new MonConfirmTimeRequest(), ChangeReply.Parser).Changed);
        _nodes.ForEach(Kill);
        _nodes.ForEach(Start);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        AssertTrusted(client.TimeOn(leapt), TrueTime + leap);

        // Now the client's own clock is the one that is left behind.
        Assert.Equal(["CLOCK_WRONG"], ClockChecks().Keys);
        Assert.Contains("a client at", ClockChecks()["CLOCK_WRONG"], StringComparison.Ordinal);
    }

    [Fact]
    public void ALeapEndsWhenTheClocksReturnOrWhenItsWaitIsOver()
    {
        WaitAMinuteAfterLeaps();
        _nodes.ForEach(node => node.Clock!.Ahead = s_step);
        _loop.RunFor(TimeSpan.FromSeconds(45));
        _nodes.ForEach(node => node.Clock!.Ahead = TimeSpan.Zero);
        _loop.RunFor(TimeSpan.FromSeconds(10));
        Assert.Empty(ClockChecks());
        AssertTrusted(_nodes[0].Daemon!.Clock, TrueTime);

        _nodes.ForEach(node => node.Clock!.Ahead = s_step);
        _loop.RunFor(TimeSpan.FromSeconds(30));
        Kill(Leader()!); // the next leader knows how long is left
        _loop.RunFor(TimeSpan.FromSeconds(25));
        Assert.NotNull(Leader()!.Daemon!.Clock.Judge().Doubt);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        AssertTrusted(Leader()!.Daemon!.Clock, TrueTime + s_step);
    }

    [Fact]
    public void ManySmallStepsOfALoneMonitorsClockAddUpToALeap()
    {
        ShrinkTo(1);
        for (int i = 0; i < 20; i++)
        {
            _nodes[0].Clock!.Ahead += TimeSpan.FromMinutes(4);
            _loop.RunFor(TimeSpan.FromSeconds(1));
            Assert.False(_nodes[0].Daemon!.Clock.Judge().HasReached(TrueTime.AddSeconds(1)));
        }

        Assert.Equal(["CLOCK_LEAP"], ClockChecks().Keys);
    }

    [Theory]
    [InlineData(1, 40, 0)]
    [InlineData(1, -40, 0)]
    [InlineData(1, 40, 20)]
    [InlineData(1, -40, 20)]
    [InlineData(3, 40, 0)]
    public void NoWaitEndsALeapThatTheOtherDaemonsHaveNotMade(int monitors, int days, int minutesOff)
    {
        ShrinkTo(monitors);
        WaitAMinuteAfterLeaps();
        using ObjectClient witness = ClientOf(_nodes[^1]);
        TimeSpan leap = TimeSpan.FromDays(days);
        _nodes.ForEach(node => node.Clock!.Ahead = leap);

        // The daemons on a monitor's host read its clock, so they have one vote.
        Array.ForEach<ulong>([6, 7, 8], id => ShowClock("mon1", id, () => leap));
        _loop.RunFor(TimeSpan.FromSeconds(90));
        AssertNear(TrueTime, TimeOf(witness).GetUtcNow());
        Node leader = Leader()!;
        Kill(leader);
        _loop.RunFor(TimeSpan.FromMinutes(minutesOff));
        Start(leader);
        _loop.RunFor(TimeSpan.FromSeconds(90));

        AssertNear(TrueTime, TimeOf(witness).GetUtcNow());
        Assert.Contains("clocks are set right", TimeOf(witness).Judge().Doubt, StringComparison.Ordinal);
        Assert.Equal(["CLOCK_LEAP"], ClockChecks().Keys);
        Assert.StartsWith("the time has leapt on mon.a,", ClockChecks()["CLOCK_LEAP"], StringComparison.Ordinal);

        _nodes.ForEach(node => node.Clock!.Ahead = leap = TimeSpan.Zero);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        Assert.Empty(ClockChecks());
        AssertTrusted(TimeOf(witness), TrueTime);
    }

    [Theory]
    [InlineData(30 * 24 * 60, true)]
    [InlineData(-30, true)]
    [InlineData(-90, false)]
    public void AfterALeapOfMostHostsTheClusterGoesOnByItselfUnlessItLeadsFarBack(int minutes, bool follows)
    {
        WaitAMinuteAfterLeaps();
        TimeSpan leap = TimeSpan.FromMinutes(minutes);
        _nodes.ForEach(Kill);
        _nodes.ForEach(node => node.Clock!.Ahead = leap);
        _nodes.ForEach(Start);
        ShowClock("one", 6, () => leap);
        ShowClock("two", 7, () => leap);
        ShowClock("three", 8, () => TimeSpan.Zero);
        _loop.RunFor(TimeSpan.FromSeconds(90));

        Assert.Equal([follows ? "CLOCK_WRONG" : "CLOCK_LEAP"], ClockChecks().Keys);
        AssertNear(follows ? TrueTime + leap : TrueTime, Leader()!.Daemon!.Clock.GetUtcNow());
    }

    [Theory]
    [InlineData(2, 40)]
    [InlineData(20, 40)]
    [InlineData(20, -40)]
    public void MonitorsThatHaveStartedWithWrongClocksTakeTheRightTimeAtOnce(int minutesOff, int days)
    {
        _loop.RunFor(TimeSpan.FromSeconds(5));
        _nodes.ForEach(Kill);
        _loop.RunFor(TimeSpan.FromMinutes(minutesOff));
        _nodes.ForEach(node => node.Clock!.Ahead = TimeSpan.FromDays(days));
        _nodes.ForEach(Start);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        Assert.Equal(["CLOCK_LEAP"], ClockChecks().Keys);

        Node first = Leader()!;
        Kill(first); // the next leader knows that the outage is missing from the kept time
        _loop.RunFor(TimeSpan.FromSeconds(10));
        Start(first);
        _nodes.ForEach(node => node.Clock!.Ahead = TimeSpan.Zero);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        Assert.Empty(ClockChecks());
        Assert.All(_nodes, node => AssertTrusted(node.Daemon!.Clock, TrueTime));
    }

    [Theory]
    [InlineData(0, 4, null)]
    [InlineData(20, 4, null)]
    [InlineData(0, 50, "CLOCK_LEAP")]
    [InlineData(20, 30, "CLOCK_LEAP")]
    [InlineData(40, 0, null)]
    public void ALoneMonitorThatStartsWithAFastClockTakesTheTimeOfTheOsds(int minutesOff, int ahead, string? code)
    {
        ShrinkTo(1);
        TimeSpan step = TimeSpan.Zero;
        StartOsdClocks(() => step, () => TimeSpan.Zero, () => TimeSpan.Zero);
        Kill(_nodes[0]);
        _loop.RunFor(TimeSpan.FromMinutes(minutesOff));
        _nodes[0].Clock!.Ahead = step = TimeSpan.FromMinutes(ahead);
        Start(_nodes[0]);

        Assert.False(
            _loop.RunUntil(
                () => _nodes[0].Daemon!.Clock.Judge().HasReached(TrueTime.AddSeconds(6)),
                TimeSpan.FromSeconds(60)
            ),
            "something could have expired early"
        );
        Assert.Equal(code, ClockChecks().Keys.SingleOrDefault());
        _nodes[0].Clock!.Ahead = step = TimeSpan.Zero;
        _loop.RunFor(TimeSpan.FromSeconds(15));
        Assert.Empty(ClockChecks());
        AssertTrusted(_nodes[0].Daemon!.Clock, TrueTime);
    }

    [Theory]
    [InlineData(-15)]
    [InlineData(-40 * 24 * 60)]
    public void OneOsdsSlowClockDoesNotShortenALoneMonitorsOutage(int minutes)
    {
        ShrinkTo(1);
        StartOsdClocks(() => TimeSpan.FromMinutes(minutes), () => TimeSpan.Zero, () => TimeSpan.Zero);
        Kill(_nodes[0]);
        _loop.RunFor(TimeSpan.FromMinutes(20));
        Start(_nodes[0]);
        _loop.RunFor(TimeSpan.FromSeconds(10));
        AssertTrusted(_nodes[0].Daemon!.Clock, TrueTime);
    }

    [Fact]
    public void AnOperatorConfirmsAStepThatIsTooSmallForALeap()
    {
        _loop.RunFor(TimeSpan.FromSeconds(5));
        _nodes.ForEach(node => node.Clock!.Ahead = TimeSpan.FromMinutes(3));
        _loop.RunFor(TimeSpan.FromSeconds(5));
        Assert.True(Ask(_nodes[0], "MonConfirmTime", new MonConfirmTimeRequest(), ChangeReply.Parser).Changed);
        AssertTrusted(Leader()!.Daemon!.Clock, TrueTime.AddMinutes(3));
    }

    [Fact]
    public void ProgramsOfOneNameAreNamedOnceForEachWrongTime()
    {
        ShowClock("one", 6, () => s_step);
        ShowClock("one", 7, () => s_step);
        ShowClock("one", 8, () => -s_step);
        _loop.RunFor(TimeSpan.FromSeconds(15));
        Assert.Equal("2 clocks are wrong", ClockChecks()["CLOCK_WRONG"]);
    }

    private void WaitAMinuteAfterLeaps()
    {
        var wait = new ConfigSetRequest
        {
            Section = "mon",
            Key = "mon_clock_leap_wait",
            Value = "60s",
        };
        AskRaw(_nodes[0], "ConfigSet", Google.Protobuf.MessageExtensions.ToByteArray(wait));
        _loop.RunFor(TimeSpan.FromSeconds(3));
    }

    private void StartOsdClocks(params Func<TimeSpan>[] ahead)
    {
        for (int osd = 0; osd < ahead.Length; osd++)
        {
            var create = new OsdCreateRequest { Uuid = CoreHarness.Uuid(osd).ToString() };
            Ask(_nodes[0], "OsdCreate", create, OsdCreateReply.Parser);
            Ask(_nodes[0], "OsdIn", new OsdIdsRequest { Osds = { osd } }, ChangeReply.Parser);
            ShowClock($"host{osd}", (ulong)osd, ahead[osd], EntityKind.Osd);
        }

        _loop.RunFor(TimeSpan.FromSeconds(5));
    }

    // Stands for a daemon with a wall clock of its own, which asks the first monitor for the time.
    private void ShowClock(string host, ulong id, Func<TimeSpan> ahead, EntityKind kind = EntityKind.Client)
    {
        ITransport transport = _network.CreateTransport(host, new PeerIdentity(kind, id, id + 1), Fsid);
        var machine = new SteppedClock(_loop.TimeProvider);
        var asker = new TimeAsker(new TimeFollower(machine));
        IConnection? connection = null;
        Tick();

        void Tick()
        {
            machine.Ahead = ahead();
            if (connection is { IsAlive: true })
            {
                asker.Follower.Tick(connection);
            }
            else
            {
                connection = transport.Connect(_nodes[0].Options.Self.Address, asker);
            }

            _loop.Schedule(TimeSpan.FromSeconds(1), _ => Tick(), null);
        }
    }

    private static TimeProvider TimeOf(IObjectClient client) => client.Clock!;

    private static void AssertNear(DateTimeOffset expected, DateTimeOffset found) =>
        Assert.InRange(found, expected.AddMinutes(-1), expected.AddSeconds(1));

    private static void AssertTrusted(TimeProvider time, DateTimeOffset expected)
    {
        Assert.Null(time.Judge().Doubt);
        AssertNear(expected, time.Judge().Now);
    }

    private SortedDictionary<string, string> ClockChecks() =>
        new(
            Ask(Leader()!, "Status", new StatusRequest(), StatusReply.Parser)
                .Checks.Where(check => check.Code.Contains("CLOCK", StringComparison.Ordinal))
                .ToDictionary(check => check.Code, check => check.Summary),
            StringComparer.Ordinal
        );

    private ObjectClient ClientOf(Node node) =>
        new(
            _loop,
            _network.CreateTransport("client", new PeerIdentity(EntityKind.Client, 5, 5), Fsid),
            new ClientOptions { MonitorAddresses = [node.Options.Self.Address], ClientId = 5 },
            _random
        );

    private void ShrinkTo(int monitors)
    {
        while (_nodes.Count > monitors)
        {
            Node gone = _nodes[^1];
            Ask(_nodes[0], "MonRemove", new MonRemoveRequest { Name = gone.Options.Self.Name }, ChangeReply.Parser);
            AwaitVoters(_nodes.Count - 1, except: gone);
            Kill(gone);
            gone.Storage.Dispose();
            _nodes.Remove(gone);
        }

        _loop.RunFor(TimeSpan.FromSeconds(3));
    }

    private sealed record TimeAsker(TimeFollower Follower) : IConnectionHandler
    {
        public void OnOpened(IConnection connection) => Follower.Ask(connection);

        public void OnMessage(IConnection connection, in Message message) =>
            Follower.OnAnswer(connection, message.Body);

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
