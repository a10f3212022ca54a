using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

// Monitors whose folders come back from older copies.
public sealed partial class MonitorClusterTests
{
    [Fact]
    public void ARestoredFollowerIsNamedAndGetsItsEntriesAgain()
    {
        Node follower = _nodes.First(node => !node.Daemon!.IsLeader);
        Action restore = BackUp(follower);
        Change(5);
        Wait(1);

        restore();
        Wait(3);

        Assert.Equal(Leader()!.Daemon!.State.Encode(), follower.Daemon!.State.Encode());
        Assert.Contains(follower.Daemon.State.Events, entry =>
            entry.Text.Contains("older copy", StringComparison.Ordinal)
        );
    }

    [Fact]
    public void ARestoredMajorityElectsOnlyTheMonitorThatRemembers()
    {
        Action restore = BackUp(_nodes[0], _nodes[1]);
        CreatePool("late");

        // The third is heard, but its requests for votes get no answer for a while.
        _network.SlowDown("mon1", "mon3", TimeSpan.FromSeconds(6));
        _network.SlowDown("mon2", "mon3", TimeSpan.FromSeconds(6));
        Wait(2);
        restore();
        Assert.False(_loop.RunUntil(() => Leader() is not null, TimeSpan.FromSeconds(5)));
        _network.EndSlowness();
        Wait(15);

        Assert.All(_nodes, node => Assert.NotNull(node.Daemon!.Map!.FindPool("late")));
        Assert.Empty(HealthDetail("MON_FORKED"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(40)]
    public void AMonitorOfAnotherHistoryIsNamedAndKeepsItsState(int epochsOfFork)
    {
        Action restore = BackUp(_nodes[0], _nodes[1]);
        CreatePool("late");
        Change(6);
        Wait(1);
        Kill(_nodes[2]);
        restore();
        Change(epochsOfFork);

        Start(_nodes[2]);
        Wait(10);

        Assert.Contains("mon.c", HealthDetail("MON_FORKED"), StringComparison.Ordinal);
        Assert.NotNull(_nodes[2].Daemon!.Map!.FindPool("late"));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(9)]
    [InlineData(Core.MapState.MostIncrements + 9)]
    public void RestoredMonitorsChangeNothingOnceTheyMeetAnOsd(int epochsOfFork)
    {
        Action restore = BackUp([.. _nodes]);
        MapStamp newest = CreatePool("late").Stamp;
        restore();
        Change(epochsOfFork);

        Claimant osd = Claim(EntityKind.Osd, 0, newest);
        Wait(6);
        osd.Connection!.Close();
        Wait(60);

        Assert.Equal(0, osd.Messages);
        Assert.Contains("mon rebuild", HealthDetail("MON_STATE_OLD"), StringComparison.Ordinal);
        Assert.Contains(
            "mon rebuild",
            Fail(_nodes[0], "PoolCreate", new PoolCreateRequest { Name = "other" }).Message,
            StringComparison.Ordinal
        );
        Assert.Single(_nodes[0].Daemon!.State.Events, entry =>
            entry.Text.Contains("mon rebuild", StringComparison.Ordinal)
        );
    }

    [Theory]
    [InlineData(EntityKind.Client)]
    [InlineData(EntityKind.Osd)]
    public void AClaimOfSomebodyWhoMayRunNoOsdHaltsNothing(EntityKind kind)
    {
        Claim(kind, 0, new MapStamp(new Epoch(5000), 1, 1), NewAuditor());
        Wait(6);

        Assert.Empty(HealthDetail("MON_STATE_OLD"));
        Assert.NotNull(CreatePool("vms").FindPool("vms"));
    }

    [Theory]
    [InlineData(ulong.MaxValue)]
    [InlineData(1UL << 32)] // its lower half is osd.0
    [InlineData(1UL << 24)]
    public void AClaimUnderANumberThatNoOsdCanHaveHaltsNothing(ulong id)
    {
        Claim(EntityKind.Osd, id, new MapStamp(new Epoch(5000), 1, 1));
        Wait(6);

        Assert.Empty(HealthDetail("MON_STATE_OLD"));
        Assert.NotNull(CreatePool("vms").FindPool("vms"));
    }

    [Theory]
    [InlineData(0, true)]
    [InlineData(1UL << 32, false)] // its lower half is osd.0
    public void AnOsdBootsOnlyUnderItsOwnNumber(ulong greetsAs, bool comesUp)
    {
        var request = new OsdCreateRequest { Uuid = CoreHarness.Uuid(0).ToString() };
        Ask(_nodes[0], "OsdCreate", request, OsdCreateReply.Parser);

        new FakeOsd(_network, 0, 55, greetsAs).Connect(_nodes[0].Options.Self.Address);
        Wait(4);

        Assert.Equal(comesUp, Leader()!.Daemon!.Map!.FindOsd(new OsdId(0))!.IsUp);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(28)] // as OSDs are that wait before they boot again
    public void OneStrayOsdIsKeptOutAndHaltsNothing(int secondsThatOthersAreSilent)
    {
        for (int id = 0; id < 2; id++)
        {
            Ask(
                _nodes[0],
                "OsdCreate",
                new OsdCreateRequest { Uuid = CoreHarness.Uuid(id).ToString() },
                OsdCreateReply.Parser
            );
            new FakeOsd(_network, id, 55).Connect(_nodes[0].Options.Self.Address);
        }

        Wait(secondsThatOthersAreSilent);
        Claim(EntityKind.Osd, 2, new MapStamp(new Epoch(2), 1, 1));
        Wait(4);

        Assert.Contains("osd.2", HealthDetail("OSD_MAP_FORKED"), StringComparison.Ordinal);
        Assert.NotNull(CreatePool("vms").FindPool("vms"));
    }

    private void Wait(int seconds) => _loop.RunFor(TimeSpan.FromSeconds(seconds));

    private ClusterMap CreatePool(string name)
    {
        Ask(Leader()!, "PoolCreate", new PoolCreateRequest { Name = name }, PoolCreateReply.Parser);
        Wait(1);
        return Leader()!.Daemon!.Map!;
    }

    private string HealthDetail(string code) =>
        string.Join(
            '\n',
            Ask(Leader()!, "Health", new HealthRequest { Detail = true }, HealthReply.Parser)
                .Checks.Where(check => check.Code == code)
                .SelectMany(check => check.Detail)
        );

    // Returns what starts the monitors again from the copies.
    private Action BackUp(params Node[] nodes)
    {
        MemoryRaftStorage[] copies = [.. nodes.Select(node => node.Storage.Copy())];
        return () =>
        {
            Array.ForEach(nodes, Kill);
            foreach ((Node node, MemoryRaftStorage copy) in nodes.Zip(copies))
            {
                node.Storage = copy;
                Start(node);
            }
        };
    }

    private Claimant Claim(EntityKind kind, ulong id, MapStamp stamp, Principal? principal = null)
    {
        Messaging.Memory.MemoryTransport transport = _network.CreateTransport(
            "claimant",
            new PeerIdentity(kind, id, 1),
            Fsid
        );
        transport.Principal = principal ?? Principal.Anybody;
        var claimant = new Claimant();
        var body = new WireWriter();
        new MapClaim(stamp).Encode(body);
        transport.Connect(_nodes[0].Options.Self.Address, claimant).Send(MessageType.MapSubscribe, body.WrittenSpan);
        return claimant;
    }

    private sealed class Claimant : IConnectionHandler
    {
        public IConnection? Connection { get; private set; }

        public int Messages { get; private set; }

        public void OnOpened(IConnection connection) => Connection = connection;

        public void OnMessage(IConnection connection, in Message message) => Messages++;

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
