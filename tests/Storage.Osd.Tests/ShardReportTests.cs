using System.Text.Json.Nodes;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>What operators see of a PG of a 4+2 pool.</summary>
public sealed class ShardReportTests
{
    private readonly OsdCluster _cluster = new(6, layout: new StripeLayout(4, 2));

    public ShardReportTests() => _cluster.WaitClean();

    [Fact]
    public void EachMemberReportsItsShardAndTheDataShardsHoldEachBlockOnce()
    {
        const int Block = StripeLayout.BlockBytes;
        Write("small", 100);
        Write("sparse", Block, offset: 3 * StripeLayout.DefaultUnitBytes);
        Write("large", 1 << 20);
        Write("large", Block);
        _cluster.RunFor(10);

        ShardStatistics[] reported =
        [
            .. _cluster.Monitor.Statistics.Values.Select(osd => osd.Shards[_cluster.Group]).OrderBy(one => one.Shard),
        ];

        Assert.Equal([65, 64, 64, 65, 66, 66], reported.Select(one => one.DataBytes / Block));
        Assert.Equal(
            Holders().Select(osd => _cluster.Monitor.Statistics[new OsdId(osd!.Value)].Shards[_cluster.Group].Shard),
            Enumerable.Range(0, 6)
        );
    }

    [Fact]
    public void APgWithKMembersSaysThatItReadsAndWhomItsWritesWaitFor()
    {
        byte[] data = Write("a", 300_000);
        Lose(1);
        _cluster.RunUntil(() => State == "active+undersized+degraded", "five members");
        Lose(4);
        _cluster.RunUntil(() => State == "peered+readonly+undersized+degraded", "four members");

        Assert.Equal(data, _cluster.Read("a"));
        Assert.Contains("; writes wait: start osd.1 or osd.4;", (string)Query()["waiting_for"]!);
        Assert.Equal([null, null, 0, 2, 3, 5], Holders().Order());

        Lose(5);
        _cluster.RunUntil(() => State is "down" or "incomplete", "three members");
        Assert.Contains("osd.5", (string)Query()["waiting_for"]!);
    }

    private string State => _cluster.StateOf(_cluster.Group);

    private JsonNode Query() =>
        JsonNode.Parse(_cluster.Daemon(_cluster.Primary(_cluster.Group)).QueryJson(_cluster.Group)!)!;

    private IEnumerable<int?> Holders() => Query()["shards"]!.AsArray().Select(shard => (int?)shard!["osd"]);

    private void Lose(int osd)
    {
        _cluster.Crash(osd);
        _cluster.Monitor.MarkDown(new OsdId(osd));
    }

    private byte[] Write(string name, int bytes, long offset = 0)
    {
        byte[] data = new byte[bytes];
        new Random(bytes).NextBytes(data);
        Assert.Equal(ResultCode.Ok, _cluster.Write(name, data, offset));
        return data;
    }
}
