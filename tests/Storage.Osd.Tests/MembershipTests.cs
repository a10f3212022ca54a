using Storage.Cluster;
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
}
