using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What a PG of a 4+2 pool holds, by the reports of its members.</summary>
public sealed class ShardSumTests
{
    private const long Absent = -1;
    private static readonly PgId s_group = new(1, 0);

    [Theory]
    [InlineData(400, 100, 100, 100, 100, 100)] // large objects
    [InlineData(100, 100, 0, 0, 0, 100)] // objects of one block
    [InlineData(100, 30, 20, 10, 40, 100)] // scattered blocks
    public void TheDataShardsAddUpToWhatClientsStored(long stored, long a, long b, long c, long d, long parity) =>
        Assert.Equal(stored, Sum(limit: 9000, a, b, c, d, parity, parity));

    [Theory]
    [InlineData(400, 400, 100, 100)] // large objects
    [InlineData(100, 100, 0, 100)] // objects of one block
    [InlineData(9000, 100, 25, 100)] // scattered blocks
    public void TheFigureStaysWhicheverTwoMembersAreLost(long limit, long stored, long laterShards, long parity)
    {
        for (int first = 0; first < 6; first++)
        {
            for (int second = 0; second <= first; second++)
            {
                long[] shards = [stored - (3 * laterShards), laterShards, laterShards, laterShards, parity, parity];
                shards[first] = shards[second] = Absent;
                Assert.Equal(stored, Sum(limit, shards));
            }
        }
    }

    [Fact]
    public void ThePrimarysReportAloneDoesNotMultiplySmallObjects() =>
        Assert.Equal(101, Sum(limit: 101, 100, Absent, Absent, Absent, Absent, Absent));

    /// <summary>The shards lie on the OSDs in reverse order, and the reports pass through the wire format.</summary>
    private static long Sum(long limit, params long[] shards)
    {
        var statistics = new ClusterStatistics();
        ClusterMap map = new CoreHarness().Map;
        OsdId[] acting = [.. Enumerable.Range(0, shards.Length).Select(osd => new OsdId(osd))];
        foreach ((int shard, long bytes) in shards.Index().Where(one => one.Item != Absent))
        {
            var writer = new WireWriter();
            new OsdStatistics(acting[^(shard + 1)], map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, [])
            {
                Database = new DatabaseSpace(1, 0, 1, default),
                Shards = new Dictionary<PgId, ShardStatistics> { [s_group] = new(shard, bytes) },
            }.Encode(writer);
            statistics.Record(OsdStatistics.Decode(writer.WrittenSpan), map, TimeSpan.Zero);
        }

        var report = new PgStatistics(s_group, "active", acting, acting, PgVersion.Zero, 1, limit, 0, 0, 0, 0);
        return ShardSum.Of(new StripeLayout(4, 2), report, statistics);
    }
}
