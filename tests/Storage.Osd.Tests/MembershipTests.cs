using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>When OSDs join the cluster. Those that it has no place for end, and say why.</summary>
public sealed class MembershipTests
{
    [Fact]
    public void AnOsdWhoseNumberWasGivenToAnotherDiskEnds() =>
        Assert.Contains(
            "it was replaced",
            WhyItEnds((osd, _) => osd with { Uuid = new Guid(9, 0, 0, new byte[8]) }),
            StringComparison.Ordinal
        );

    [Fact]
    public void AnOsdThatRunsElsewhereWithACopyOfItsDiskEnds() =>
        Assert.Contains(
            "runs a second time, at host9",
            WhyItEnds((osd, now) => osd with { Instance = 1, UpFrom = now, Address = new NodeAddress("host9", 0) }),
            StringComparison.Ordinal
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void OnlyAnOsdThatIsNotUpEndsWhenItIsCalledAClone(bool isUp)
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        string? reason = null;
        if (!isUp)
        {
            cluster.Network.Block("host1", "mon");
            cluster.Crash(1);
            cluster.Start(1);
        }

        cluster.Daemon(1).Failed += failure => reason = failure.Message;
        var body = new Wire.WireWriter();
        body.WriteString("host9:6800");
        cluster
            .Network.CreateTransport("leader", new PeerIdentity(EntityKind.Monitor, 2, 1), MapAuthority.Fsid)
            .Connect(cluster.Daemon(1).Address, new Deaf())
            .Send(MessageType.CloneRefused, body.WrittenSpan);
        cluster.Loop.RunFor(TimeSpan.FromSeconds(1));

        Assert.Equal(
            isUp ? null : "osd.1 runs already, at host9:6800, and this is a copy of its disk: remove the copy",
            reason
        );
    }

    [Theory]
    [InlineData("host1", false)]
    [InlineData("host2", true)]
    public void OnlyAnOsdThatReturnsFromAMaintenanceLetsItsStartPassBeforeItServes(string host, bool isUpAtOnce)
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        cluster.Monitor.ChangeNow(change => change.Configuration[HostMaintenance.KeyOf(host)] = "1");
        cluster.Stop(1);
        cluster.RunUntil(() => !cluster.IsAlive(1), "osd.1 stops");

        cluster.Start(1);
        cluster.RunFor(4);

        Assert.Equal(isUpAtOnce, cluster.Daemon(1).IsUp);
        cluster.RunUntil(() => cluster.Daemon(1).IsUp, "osd.1 is up", 2);
    }

    private static string WhyItEnds(Func<OsdInfo, Epoch, OsdInfo> edit)
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        string? reason = null;
        cluster.Daemon(1).Failed += failure => reason = failure.Message;
        cluster.Monitor.Edit(new OsdId(1), osd => edit(osd, cluster.Monitor.Map.Epoch.Next));
        cluster.RunUntil(() => reason is not null, "osd.1 ends", 10);
        return reason!;
    }

    private sealed class Deaf : IConnectionHandler
    {
        public void OnOpened(IConnection connection) { }

        public void OnMessage(IConnection connection, in Message message) { }

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
