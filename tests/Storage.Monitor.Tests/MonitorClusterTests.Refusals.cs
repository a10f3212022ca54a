using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

// Daemons of an older release, and clones of running ones.
public sealed partial class MonitorClusterTests
{
    private static readonly OsdId s_first = new(0);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnOsdOfAnOlderReleaseIsRefusedAndNamedUntilItIsUpdated(bool asksLeader)
    {
        CreateFirstOsd();
        Node monitor = _nodes.First(node => node.Daemon!.IsLeader == asksLeader);

        var old = new Daemon(this, monitor, "node1", new PeerIdentity(EntityKind.Osd, 0, 5) { Level = 6 }, "osd.0");
        Wait(3);

        Assert.False(Leader()!.Daemon!.Map!.IsUp(s_first));
        Assert.Equal(
            [
                [FormatLevel.Newest, FormatLevel.Newest],
            ],
            old.Maps
        );
        Assert.StartsWith(
            "osd.0 on node1 runs release 1.5.0 of format level 6",
            HealthDetail("DAEMON_TOO_OLD"),
            StringComparison.Ordinal
        );
        Assert.DoesNotContain(Leader()!.Daemon!.Health().Causes, cause =>
            cause.Daemons.Contains("osd.0") && cause.NextStep.Contains("start", StringComparison.Ordinal)
        );

        _network.Crash(old.Transport);
        _ = new Daemon(this, monitor, "node1", new PeerIdentity(EntityKind.Osd, 0, 6), "osd.0");
        Wait(2);
        Assert.True(Leader()!.Daemon!.Map!.IsUp(s_first));
        Assert.Empty(HealthDetail("DAEMON_TOO_OLD"));
    }

    [Theory]
    [InlineData("nbd.0", true)]
    [InlineData("s3.0", true)]
    [InlineData(null, false)]
    public void AnOlderGatewayIsRefusedAndAnOlderClientIsNot(string? name, bool isRefused)
    {
        var old = new Daemon(this, _nodes[0], "node1", new PeerIdentity(EntityKind.Client, 9, 5) { Level = 6 }, name);
        Wait(2);

        Assert.Equal(isRefused, Assert.Single(old.Maps).Length == 2);
        Assert.Equal(isRefused, HealthDetail("DAEMON_TOO_OLD").StartsWith($"{name} on", StringComparison.Ordinal));
    }

    [Fact]
    public void AMonitorOfAnOlderReleaseGetsNoEntriesAndIsNamed()
    {
        Node old = _nodes.First(node => !node.Daemon!.IsLeader);
        Kill(old);
        var self = new PeerIdentity(EntityKind.Monitor, old.Options.Id, 77) { Level = 6 };
        MemoryTransport transport = _network.CreateTransport(old.Options.Self.Address.Host, self, Fsid);
        using var daemon = new MonitorDaemon(_loop, transport, old.Storage, old.Options with { Level = 6 }, _random);
        daemon.Start();

        CreatePool("late");
        Wait(3);

        Assert.Null(daemon.Map?.FindPool("late"));
        Assert.StartsWith($"mon.{old.Options.Self.Name} on", HealthDetail("DAEMON_TOO_OLD"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("runs", 1)]
    [InlineData("has ended", 1)]
    [InlineData("is cut off", 4)]
    public void AnOsdAtAnotherAddressIsRefusedOnlyWhileTheFirstAnswers(string fate, int seconds)
    {
        CreateFirstOsd();
        var first = new Daemon(this, _nodes[0], "node1", new PeerIdentity(EntityKind.Osd, 0, 5), "osd.0");
        Wait(1);
        if (fate == "has ended")
        {
            _network.Crash(first.Transport);
        }
        else if (fate == "is cut off")
        {
            _network.Partition(["node1"], ["mon1", "mon2", "mon3"]);
        }

        var second = new Daemon(this, _nodes[1], "node2", new PeerIdentity(EntityKind.Osd, 0, 6), "osd.0");
        Wait(seconds);

        bool isClone = fate == "runs";
        Assert.Equal(isClone ? 5UL : 6UL, Leader()!.Daemon!.Map!.FindOsd(s_first)!.Instance);
        Assert.Equal(isClone ? "node1:6800" : null, second.DismissedFor);
        Assert.Equal(isClone, HealthDetail("DAEMON_CLONED").Contains("at node2:6800", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void ACloneOfAMonitorEndsAndIsNamed(bool ofLeader)
    {
        Node first = _nodes.First(node => node.Daemon!.IsLeader == ofLeader);
        ulong term = first.Daemon!.Raft!.Term;
        MonitorOptions options = first.Options with
        {
            Monitors =
            [
                .. first.Options.Monitors.Select(monitor =>
                    monitor.Id == first.Options.Id ? monitor with { Address = new NodeAddress("clone", 6789) } : monitor
                ),
            ],
        };
        MemoryTransport transport = _network.CreateTransport("clone", new(EntityKind.Monitor, options.Id, 77), Fsid);
        using var clone = new MonitorDaemon(_loop, transport, first.Storage.Copy(), options, _random);
        clone.Start();

        Wait(8);

        Assert.Contains("runs already", clone.Failure?.Message, StringComparison.Ordinal);
        Assert.Contains("started at clone", HealthDetail("DAEMON_CLONED"), StringComparison.Ordinal);
        Assert.Equal((null, term), (first.Daemon.Failure, first.Daemon.Raft.Term));
    }

    [Fact]
    public void ACloneOfTheOnlyMonitorEndsAndIsNamed()
    {
        var storage = new Consensus.MemoryRaftStorage();
        using MonitorDaemon first = StartAt("only", instance: 1, storage);
        Wait(3);
        using MonitorDaemon clone = StartAt("clone", instance: 2, storage.Copy());

        Wait(3);

        Assert.Contains("runs already, at only:6789", clone.Failure?.Message, StringComparison.Ordinal);
        Assert.Contains(first.Health().Checks, finding => finding.Code == "DAEMON_CLONED");

        MonitorDaemon StartAt(string host, ulong instance, Consensus.MemoryRaftStorage disk)
        {
            var options = new MonitorOptions
            {
                Fsid = Fsid,
                Id = 9,
                Instance = instance,
                Monitors = [new Cluster.MonitorInfo(9, "z", new NodeAddress(host, 6789), default)],
            };
            if (instance == 1)
            {
                MonitorStore.BootstrapRaft(disk, options);
            }

            MemoryTransport transport = _network.CreateTransport(host, new(EntityKind.Monitor, 9, instance), Fsid);
            var daemon = new MonitorDaemon(_loop, transport, disk, options, _random);
            daemon.Start();
            return daemon;
        }
    }

    private void CreateFirstOsd() =>
        Ask(Leader()!, "OsdCreate", new OsdCreateRequest { Uuid = $"{CoreHarness.Uuid(0)}" }, OsdCreateReply.Parser);

    // Asks for maps, and as an OSD to boot.
    private sealed class Daemon : IConnectionHandler
    {
        public Daemon(MonitorClusterTests test, Node monitor, string host, PeerIdentity self, string? name)
        {
            Transport = test._network.CreateTransport(host, self, Fsid);
            Transport.Label = name is null ? null : new DaemonLabel(name, host, "1.5.0");
            NodeAddress address = Transport.Listen(new NodeAddress(host, 6800), _ => this).Address;
            IConnection connection = Transport.Connect(monitor.Options.Self.Address, this);
            var writer = new WireWriter();
            new MapSubscribe(Epoch.None).Encode(writer);
            connection.Send(MessageType.MapSubscribe, writer.WrittenSpan);
            if (self.Kind == EntityKind.Osd)
            {
                writer.Clear();
                Epoch newest = test.Leader()!.Daemon!.Map!.Epoch;
                new OsdBoot(s_first, CoreHarness.Uuid(0), self.Instance, address, newest).Encode(writer);
                connection.Send(MessageType.OsdBoot, writer.WrittenSpan);
            }
        }

        public MemoryTransport Transport { get; }

        public List<byte[]> Maps { get; } = [];

        public string? DismissedFor { get; private set; }

        public void OnOpened(IConnection connection) { }

        public void OnMessage(IConnection connection, in Message message)
        {
            if (message.Type == MessageType.CloneRefused)
            {
                DismissedFor = new WireReader(message.Body).ReadString();
            }
            else if (MapUpdate.Decode(message.Body).Full is { IsEmpty: false } map)
            {
                Maps.Add(map.ToArray());
            }
        }

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
