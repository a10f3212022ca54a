using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Notifications;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

// Notifications and the audit log, through Raft.
public sealed partial class MonitorClusterTests
{
    private const string SecretUrl = "https://hooks.test/T0/hush";

    [Fact]
    public void TheDeathOfTheLeaderIsAnnouncedOnceWithinAMinuteAndSoIsItsReturn()
    {
        AddReceiver();
        Node first = Leader()!;
        Kill(first);

        Assert.True(_loop.RunUntil(() => Notices().Length > 0, TimeSpan.FromSeconds(30)));
        Assert.Equal($"mon.{first.Options.Self.Name} is down", Notices()[0].Cause.What);

        Start(first);
        Assert.True(_loop.RunUntil(() => Notices().Length > 1, TimeSpan.FromSeconds(30)));
        _loop.RunUntil(() => false, TimeSpan.FromMinutes(2));
        Assert.Equal([NoticeKind.Began, NoticeKind.Ended], Notices().Select(notice => notice.Kind));
        Assert.All(_nodes, node => Assert.Null(node.Daemon!.Alarm));
    }

    [Fact]
    public void TheLastMonitorRaisesTheAlarmAndStillKnowsTheReceivers()
    {
        AddReceiver();
        Change(2);
        _nodes.ForEach(Kill);
        Start(_nodes[2]);

        Assert.True(_loop.RunUntil(() => _nodes[2].Daemon!.Alarm is not null, TimeSpan.FromSeconds(30)));
        Assert.Matches(
            "^mon.c has no quorum since .*, and does not hear mon.a and mon.b$",
            _nodes[2].Daemon!.Alarm!.Cause.What
        );
        Assert.Equal(SecretUrl, new Outbox(_nodes[2].Daemon!.State.Records).Find("ops")!.Url);

        Start(_nodes[0]);
        Assert.True(_loop.RunUntil(() => _nodes[2].Daemon!.Alarm is null, TimeSpan.FromSeconds(10)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void WithoutAQuorumTheLastMonitorFindsOutWhoWaits(bool isRestarted)
    {
        const string GoOn = "connected clients go on",
            Waits = "osd.0 does not answer, so reads and writes to pool vms wait";
        Node last = _nodes[2];
        FakeOsd osd = StartPoolOnOneOsd(last);
        Kill(_nodes[0]);
        Kill(_nodes[1]);

        Assert.True(_loop.RunUntil(() => last.Daemon!.Alarm is not null, TimeSpan.FromSeconds(30)));
        long began = last.Daemon!.Alarm!.BeganUnixMs;
        AssertSaid(GoOn);

        _network.Crash(osd.Transport);
        if (isRestarted)
        {
            new FakeOsd(_network, 0, 56) { Answers = true }.Connect(last.Options.Self.Address);
        }

        Assert.True(_loop.RunUntil(() => last.Daemon.Alarm!.Cause.Harm == "unavailable", TimeSpan.FromSeconds(30)));
        AssertSaid(Waits);
        Assert.Equal(began, last.Daemon.Alarm.BeganUnixMs);

        void AssertSaid(string effect) =>
            Assert.All(
                [
                    last.Daemon!.Alarm!.Cause.Effect,
                    Fail(last, "Status", new StatusRequest()).Message,
                    Ask(last, "MonStatus", new MonStatusRequest(), MonStatusReply.Parser).Effect,
                ],
                (string text) => Assert.Contains(effect, text, StringComparison.Ordinal)
            );
    }

    [Fact]
    public void AMonitorThatIsCutOffLeadsWithWhatItKnows()
    {
        Node last = _nodes[2];
        StartPoolOnOneOsd(last);
        _network.Partition(["mon3"], ["mon1", "mon2", "osd0"]);

        Assert.True(_loop.RunUntil(() => last.Daemon!.Alarm?.Cause.Harm == "unavailable", TimeSpan.FromSeconds(60)));

        HealthCause cause = last.Daemon!.Alarm!.Cause;
        Assert.Matches(
            "^mon.c reaches no other host, and has no quorum since [^;]*; if only mon.c is cut off, the others go on; "
                + "otherwise reads and writes to pool vms wait",
            cause.Sentence
        );
        Assert.StartsWith("run 'storage status' on another node", cause.NextStep, StringComparison.Ordinal);
    }

    private FakeOsd StartPoolOnOneOsd(Node last)
    {
        Ask(
            last,
            "OsdCreate",
            new OsdCreateRequest
            {
                Uuid = $"{CoreHarness.Uuid(0)}",
                CrushWeight = 1,
                Location = { ["root"] = "default", ["host"] = "h" },
            },
            OsdCreateReply.Parser
        );
        var osd = new FakeOsd(_network, 0, 55) { Answers = true };
        osd.Connect(last.Options.Self.Address);
        Assert.True(_loop.RunUntil(() => last.Daemon!.Map!.IsUp(new OsdId(0)), TimeSpan.FromSeconds(3)));
        Ask(
            last,
            "PoolCreate",
            new PoolCreateRequest
            {
                Name = "vms",
                Size = 1,
                Confirmed = true,
            },
            PoolCreateReply.Parser
        );
        Wait(1);
        return osd;
    }

    [Fact]
    public void AReceiversSecretIsInNoMapListOrLog()
    {
        AddReceiver();

        string[] shown =
        [
            System.Text.Encoding.UTF8.GetString(Leader()!.Daemon!.Map!.Encode()),
            Ask(_nodes[0], "NotifyList", new NotifyListRequest(), NotifyListReply.Parser).ToString(),
            Ask(_nodes[0], "LogLast", new LogLastRequest(), LogLastReply.Parser).ToString(),
            Assert.Single(Audit()).ToString(),
        ];

        Assert.All(shown, text => Assert.DoesNotContain("hush", text, StringComparison.Ordinal));
        Assert.All(shown[1..], text => Assert.Contains("ops", text, StringComparison.Ordinal));
    }

    [Fact]
    public void AChangeIsAuditedWithItsAddressAndItsResultThroughAFollower()
    {
        Node follower = _nodes.First(node => !node.Daemon!.IsLeader);
        byte[] flag = new OsdFlagRequest { Flag = "noout" }.ToByteArray();
        for (int i = 0; i < 2; i++)
        {
            var request = new AdminRequest("OsdSetFlag", flag) { From = "192.0.2.7" };
            _loop.Run(
                () => follower.Daemon!.HandleAdminAsync(request, Principal.Anybody, default).AsTask(),
                TimeSpan.FromSeconds(5)
            );
        }

        Fail(follower, "OsdOut", new OsdIdsRequest { Osds = { 9 } });
        Assert.Throws<RefusedException>(() => AskRaw(follower, "OsdSetFlag", flag, new Principal("eve", "0f")));

        Assert.Equal(
            [
                "anybody 192.0.2.7 OsdSetFlag noout ok",
                "anybody 192.0.2.7 OsdSetFlag noout unchanged",
                "anybody  OsdOut 9 failed",
                "eve  OsdSetFlag noout refused",
            ],
            Audit().Select(entry => $"{entry.Who} {entry.From} {AuditText.DeedOf(entry)} {entry.Result}")
        );
    }

    [Fact]
    public void ACommandThatAsksUntilItIsAllowedGetsOneEntryAMinute()
    {
        Kill(_nodes.First(node => !node.Daemon!.IsLeader));
        _loop.RunUntil(() => false, TimeSpan.FromSeconds(20));
        Node needed = _nodes.First(node => node.Daemon is { IsLeader: false });

        for (int second = 0; second < 90; second++)
        {
            Fail(needed, "MonRemove", new MonRemoveRequest { Name = needed.Options.Self.Name });
            _loop.RunUntil(() => false, TimeSpan.FromSeconds(1));
        }

        Assert.Equal(["failed", "failed"], Audit().Select(entry => entry.Result));
    }

    [Fact]
    public void NoChangeIsMadeWithoutItsEntryWhenTheLeaderDiesAtAnyMoment()
    {
        for (int round = 0; round < 12; round++)
        {
            Node leader = Leader()!;
            var request = new AdminRequest(
                "ConfigSet",
                new ConfigSetRequest { Key = $"x_{round}", Value = "1" }.ToByteArray()
            );
            _ = leader.Daemon!.HandleAdminAsync(request, Principal.Anybody, default).AsTask();
            _loop.RunUntil(() => false, TimeSpan.FromMilliseconds(0.25 * round * round));
            Kill(leader);
            Assert.True(_loop.RunUntil(() => Leader() is not null, TimeSpan.FromSeconds(10)));
            Start(leader);
            _loop.RunUntil(() => false, TimeSpan.FromSeconds(3));
        }

        string[] made =
        [
            .. Leader()!.Daemon!.Map!.Configuration.Keys.Where(key => key.Contains("/x_", StringComparison.Ordinal)),
        ];
        Assert.InRange(made.Length, 1, 11);
        Assert.Equal(made, Audit().Select(entry => "global/" + entry.Subject).Order(StringComparer.Ordinal));
    }

    [Fact]
    public void AMonitorThatWasAwayGetsTheLogAndTheReceiversBySnapshot()
    {
        Node away = _nodes.Last(node => !node.Daemon!.IsLeader);
        Kill(away);
        AddReceiver();
        Change(40);
        Start(away);

        Assert.True(_loop.RunUntil(() => away.Daemon!.State.Audit.Last == 41, TimeSpan.FromSeconds(10)));
        Assert.Equal(Leader()!.Daemon!.State.Encode(), away.Daemon!.State.Encode());
        Assert.NotNull(new Outbox(away.Daemon.State.Records).Find("ops"));
    }

    [Fact]
    public void EndlessRefusalsCostFewEntries()
    {
        byte[] flag = new OsdFlagRequest { Flag = "noout" }.ToByteArray();
        for (int i = 0; i < 500; i++)
        {
            Assert.Throws<RefusedException>(() => AskRaw(Leader()!, "OsdSetFlag", flag, new Principal("eve", "0f")));
        }

        Assert.InRange(Audit().Length, 100, 150);
    }

    private void AddReceiver() =>
        Ask(
            _nodes.First(node => node.Daemon is not null),
            "NotifyAdd",
            new NotifyAddRequest
            {
                Receiver = new()
                {
                    Name = "ops",
                    Kind = "slack",
                    Url = SecretUrl,
                    Secret = "hush",
                },
            },
            ChangeReply.Parser
        );

    private Notice[] Notices() => Leader() is { } leader ? [.. new Outbox(leader.Daemon!.State.Records).Notices] : [];

    private AuditEntry[] Audit()
    {
        _loop.RunUntil(() => false, TimeSpan.FromSeconds(1));
        return [.. Ask(Leader()!, "AuditList", new AuditListRequest { Count = 1000 }, AuditListReply.Parser).Entries];
    }
}
