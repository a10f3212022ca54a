using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Gateways;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What the leader makes of gateways' reports, and of their silence.</summary>
public sealed class GatewayTrackerTests
{
    private static readonly GatewayReport s_nbd = new("nbd.host1:10809", "host1", "10.0.0.1:10809", "1.4 +%x");
    private static readonly GatewayReport s_older = new("nbd.host1", "host1", "", "1.3") { Level = 4 };

    private CoreHarness _core = new();

    private GatewayRecord? Record => GatewayRecord.Find(_core.Map, s_nbd.Name);

    private HealthFinding? Alarm =>
        HealthReport
            .Make(_core.State, _core.Leader.Statistics, new(["a"], ["a"], "a", 1, default), new(), _core.Now)
            .SingleOrDefault(finding => finding.Code == "GATEWAY_DOWN");

    [Fact]
    public void ASilentGatewayRaisesAnAlarmUntilItReportsAgain()
    {
        Live(2);
        Assert.Equal((GatewayState.Up, s_nbd.Build), (Record!.State, Record.Build));
        Epoch quiet = _core.Map.Epoch;
        Live(120);
        _core.Pass(5);
        Assert.Equal((quiet, null), (_core.Map.Epoch, Alarm));

        _core.Pass(2);
        Assert.Equal("1 of 1 nbd gateway down", Alarm!.Summary);
        Assert.StartsWith("nbd.host1:10809 on host1 (10.0.0.1:10809) is down since 20", Alarm.Detail[0]);
        Live(1, instance: 2);
        Assert.Null(Alarm);
    }

    [Fact]
    public void ANewLeaderWaitsForTheGatewaysOfTheMapAndThenMissesThem()
    {
        Live(2);
        _core.Pass(5);
        _core.Elect();
        _core.Pass(5);
        Assert.Null(Alarm);
        _core.Pass(2);
        Assert.NotNull(Alarm);
        _core.Elect();
        Assert.NotNull(Alarm);
    }

    [Fact]
    public void AGatewayIsUpSinceItsLastStartThoughNoLeaderHasSeenItDown()
    {
        Live(2);
        long first = Record!.SinceUnixMilliseconds;
        _core.Elect();
        Live(2);
        Assert.Equal(first, Record!.SinceUnixMilliseconds);

        _core.WallClockError = TimeSpan.FromHours(1);
        _core.Elect();
        Live(2, instance: 2);
        Assert.InRange(_core.Unix - Record!.SinceUnixMilliseconds, 0, 2000);
    }

    [Fact]
    public void ALeaderThatStoodStillBlamesNoGateway()
    {
        Live(2);
        _core.Leader.Tick(_core.Now + TimeSpan.FromSeconds(30), _core.Unix);
        _core.Settle();
        Assert.Null(Alarm);
    }

    [Fact]
    public void AStoppedGatewayRaisesNoAlarmThoughItsLastSignOfLifeComesLateAndIsForgottenAfterADay()
    {
        Live(2);
        Send(s_nbd with { IsStopping = true });
        Live(1);
        _core.Elect();
        Live(1);
        _core.Pass(20);
        Assert.Equal((GatewayState.Stopped, null), (Record!.State, Alarm));

        _core.WallClockError = TimeSpan.FromHours(25);
        _core.Pass(1);
        Assert.Null(Record);
    }

    [Fact]
    public void AnOperatorForgetsADeadGatewayButNoLivingOne()
    {
        Live(2);
        Assert.Equal(RefusalReason.NotAllowedNow, Remove(s_nbd.Name));
        Assert.Equal(RefusalReason.NotFound, Remove("nbd.host2:10809"));
        Assert.Equal(RefusalReason.InvalidRequest, Remove("../mute/OSD_DOWN"));
        _core.Pass(7);
        Assert.Equal(RefusalReason.None, Remove(s_nbd.Name));
        _core.Pass(20);
        Assert.Equal((null, null), (Record, Alarm));

        Live(1);
        Assert.Equal(GatewayState.Up, Record!.State);

        RefusalReason Remove(string name) =>
            _core.Admin("GatewayRemove", new GatewayRemoveRequest { Name = name }).Refusal.Reason;
    }

    [Fact]
    public void OnlyItsOwnIdentitySpeaksForAGatewayAndItGoesWithThatIdentity()
    {
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "volumes" });
        Principal owner = Admit("vm-host", "volumes rw"),
            other = Admit("other", "volumes rw"),
            viewer = Admit("viewer", "cluster r");
        Assert.Contains("no rights", Send(s_nbd, sender: viewer));
        Assert.Null(Send(s_nbd, sender: owner));
        _core.Pass(1);
        Assert.Contains("vm-host runs", Send(s_nbd with { IsStopping = true }, sender: other));
        _core.Pass(7);
        Assert.NotNull(Alarm);

        _core.Change(draft =>
            draft.Security = draft.Security with { Entities = draft.Security.Entities.Remove("vm-host") }
        );
        _core.Pass(1);
        Assert.Null(Record);
    }

    [Fact]
    public void OneIdentityCannotFillTheMap()
    {
        string?[] refusals =
        [
            .. Enumerable
                .Range(0, GatewayTracker.MostPerIdentity + 1)
                .Select(i => Send(s_nbd with { Name = $"s3.h{i}" })),
        ];
        Epoch before = _core.Map.Epoch;
        _core.Pass(1);
        Assert.Contains("gateway rm", Assert.Single(refusals, refusal => refusal is not null));
        Assert.Equal(
            (GatewayTracker.MostPerIdentity, before.Next),
            (GatewayRecord.AllOf(_core.Map).Count(), _core.Map.Epoch)
        );
    }

    [Fact]
    public void TheUpgradeWaitsForOlderGatewaysAndForThoseThatHaveNotReported()
    {
        _core = new CoreHarness(level: FormatLevel.Receipts);
        _core.Leader.Gateways.HandleOlder(s_older, 9, Principal.Anybody, _core.Now);
        Assert.StartsWith("gateway nbd.host1 runs an older release", Finish().Message);

        _core.Leader.Gateways.HandleOlder(s_older with { IsStopping = true }, 9, Principal.Anybody, _core.Now);
        Live(1);
        _core.Elect();
        Assert.StartsWith("gateway nbd.host1:10809 has not reported yet", Finish().Message);
        Live(1);
        Assert.True(Finish().IsNone);
        Assert.Equal(FormatLevel.Newest, _core.Map.Level);

        Refusal Finish() => _core.Admin("FinishUpgrade", new FinishUpgradeRequest()).Refusal;
    }

    [Fact]
    public void AGatewayThatWentBackToTheOlderReleaseIsNotMissed()
    {
        _core = new CoreHarness(level: FormatLevel.Receipts);
        Live(2);
        for (int second = 0; second < 10; second++)
        {
            _core.Leader.Gateways.HandleOlder(s_older, 9, Principal.Anybody, _core.Now);
            _core.Pass(1);
            Assert.Null(Alarm);
        }

        Assert.Equal(s_older.Name, Assert.Single(_core.Leader.Gateways.List()).Record.Name);
    }

    [Fact]
    public void GatewaysThatComeTogetherGetDifferentPortalIdsAndKeepThemOverRestarts()
    {
        int[] hosts = [1, 2, 3];
        Assert.All(hosts, host => Assert.Null(Send(WithPortals(host))));
        _core.Pass(1);
        Assert.Equal([1, 2, 3], hosts.Select(PortalIdOf));

        Send(WithPortals(1) with { IsStopping = true });
        _core.Pass(8);
        _core.Elect();
        Assert.All([4, 3, 2], host => Send(WithPortals(host), instance: 2));
        _core.Pass(1);
        Send(WithPortals(1), instance: 2);
        _core.Pass(1);
        Assert.Equal([1, 2, 3, 4], hosts.Append(4).Select(PortalIdOf));
    }

    [Fact]
    public void AChangedPortalReachesTheMapWithinASecond()
    {
        Send(WithPortals(1));
        _core.Pass(1);
        GatewayPortals moved = new(Nvme: "10.0.0.9:4420");
        Send(WithPortals(1) with { Portals = moved });
        _core.Pass(1);
        Assert.Equal((1, moved), (Record!.PortalId, Record.Portals));
    }

    [Fact]
    public void ATenantsGatewayIsNoPortalEvenUnderTheNameOfAFormerOne()
    {
        _core.Admin("PoolCreate", new PoolCreateRequest { Name = "vms" });
        Principal tenant = Admit("tenant", "volumes rw pool=vms");
        Send(WithPortals(1));
        _core.Pass(1);
        Send(WithPortals(1) with { IsStopping = true });
        _core.Pass(1);

        Assert.Null(Send(WithPortals(1) with { SharedAddresses = "10.0.0.100" }, instance: 2, tenant));
        _core.Pass(1);
        Assert.Equal((GatewayState.Up, 0, null), (Record!.State, Record.PortalId, Record.Portals));
        Assert.Empty(Record.SharedAddresses);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheMapNamesASharedAddressAndItsMovesMakeNoEpoch(bool hasPortals)
    {
        GatewayReport plain = hasPortals ? WithPortals(1) : s_nbd;
        GatewayReport holding = plain with { SharedAddresses = "10.0.0.100 fd00::1", HeldAddresses = "fd00::1" };
        var writer = new WireWriter();
        (holding with { SharedAddresses = "10.0.0.100 ;reboot fd00::1" }).Encode(writer);
        Assert.Equal(holding, GatewayReport.Decode(writer.WrittenSpan));

        Send(plain);
        _core.Pass(1);
        GatewayRecord before = Record!;
        Send(holding);
        _core.Pass(1);
        Assert.Equal(before with { SharedAddresses = holding.SharedAddresses }, Record);
        Epoch quiet = _core.Map.Epoch;
        Send(holding with { HeldAddresses = "" });
        _core.Pass(1);
        Assert.Equal(quiet, _core.Map.Epoch);
    }

    [Fact]
    public void ASharedAddressIsAstrayAfterAWhileWithoutExactlyOneHolder()
    {
        const string Shared = "10.0.0.100";
        IReadOnlyList<string> After(int seconds, string first, string second)
        {
            GatewayReport one = s_nbd with { SharedAddresses = Shared, HeldAddresses = first };
            for (int i = 0; i < seconds; i++)
            {
                Send(one);
                Send(one with { Name = "s3.host1:10808" });
                Send(one with { Name = "nbd.host2:10809", Host = "host2", HeldAddresses = second });
                _core.Pass(1);
            }

            return _core.Leader.Gateways.AstrayAddresses;
        }

        Assert.Empty(After(20, Shared, ""));
        Assert.Empty(After(12, Shared, Shared));
        Assert.Equal([$"{Shared} is held by host1 and host2 at once"], After(5, Shared, Shared));
        Assert.Empty(After(1, "", Shared));
        Assert.Empty(After(12, "", ""));
        Assert.StartsWith($"{Shared} is held by no node of nbd.host1", Assert.Single(After(5, "", "")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void DroppedClientsMakeNoEpochAndAreToldOnlyWhileTheGatewayReportsThem(bool hasPortals)
    {
        GatewayReport quiet = hasPortals ? WithPortals(1) : s_nbd;
        GatewayReport dropping = quiet with { DroppedClients = new string('x', 1000) };
        var writer = new WireWriter();
        dropping.Encode(writer);
        Assert.Equal(dropping, GatewayReport.Decode(writer.WrittenSpan));

        Assert.Null(Send(quiet));
        _core.Pass(1);
        Epoch before = _core.Map.Epoch;
        Assert.Null(Send(dropping));
        _core.Pass(1);
        Assert.Equal([$"{quiet.Name}: {dropping.DroppedClients}"], _core.Leader.Gateways.ListDroppedClients());
        Assert.Equal(before, _core.Map.Epoch);
        Assert.Null(Send(quiet));
        Assert.Empty(_core.Leader.Gateways.ListDroppedClients());
        Assert.Null(Send(dropping));
        _core.Pass(7);
        Assert.Empty(_core.Leader.Gateways.ListDroppedClients());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void FailingChoresAreToldOnlyWhileTheGatewayReportsThem(bool hasPortals)
    {
        GatewayReport quiet = hasPortals ? WithPortals(1) : s_nbd;
        GatewayReport failing = quiet with { FailingChores = new string('x', 400) };
        var writer = new WireWriter();
        (failing with { FailingChores = new string('x', 5000) }).Encode(writer);
        Assert.Equal(failing, GatewayReport.Decode(writer.WrittenSpan));

        Assert.Null(Send(failing));
        _core.Pass(1);
        Assert.Equal([$"{quiet.Name}: {failing.FailingChores}"], _core.Leader.Gateways.ListFailingChores());
        Assert.Empty(_core.Leader.Gateways.ListDroppedClients());
        Assert.Null(Send(quiet));
        Assert.Empty(_core.Leader.Gateways.ListFailingChores());
    }

    [Theory]
    [InlineData("")]
    [InlineData("a client")]
    public void DamagedReportsAreRefusedOrHarmless(string dropped)
    {
        var writer = new WireWriter();
        GatewayPortals portals = new("10.0.0.1:3260", "[::1]:4420", "", "no room") { Contended = "p/a" };
        (s_nbd with { Portals = portals, DroppedClients = dropped }).Encode(writer);
        var random = new Random(5);
        int taken = 0;
        for (int round = 0; round < 3000; round++)
        {
            byte[] body = writer.ToArray();
            body[random.Next(body.Length)] = (byte)random.Next(256);
            GatewayReport report;
            try
            {
                report = GatewayReport.Decode(body.AsSpan(0, round % 4 == 0 ? random.Next(body.Length) : body.Length));
            }
            catch (MalformedDataException)
            {
                continue;
            }

            taken++;
            var record = new GatewayRecord(report.Name, report.Host, report.Address, report.Build)
            {
                Portals = report.Portals,
            };
            Assert.Equal(record, GatewayRecord.Decode(record.Name, record.Encode()));
            Assert.DoesNotContain(
                report.Name + report.Host + report.Address + report.Build + report.Portals + report.DroppedClients,
                char.IsControl
            );
        }

        Assert.InRange(taken, 500, 2500);
    }

    private static GatewayReport WithPortals(int host) =>
        s_nbd with
        {
            Name = $"nbd.host{host}:10809",
            Portals = new(Iscsi: $"10.0.0.{host}:3260"),
        };

    private int PortalIdOf(int host) => GatewayRecord.Find(_core.Map, WithPortals(host).Name)!.PortalId;

    private Principal Admit(string name, string rights)
    {
        _core.Change(draft =>
            draft.Security = draft.Security.With(new Entity(name, Capabilities.Parse(rights), ["key-" + name]))
        );
        return new Principal(name, "key-" + name);
    }

    private string? Send(GatewayReport report, ulong instance = 1, Principal? sender = null) =>
        _core.Leader.Gateways.Handle(report, instance, sender ?? Principal.Anybody, _core.Now);

    private void Live(int seconds, ulong instance = 1)
    {
        for (int second = 0; second < seconds; second++)
        {
            Assert.Null(Send(s_nbd, instance));
            _core.Pass(1);
        }

        Assert.Null(Send(s_nbd, instance));
    }
}
