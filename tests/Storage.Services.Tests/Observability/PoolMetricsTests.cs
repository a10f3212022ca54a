using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Observability.Tests;

public sealed class PoolMetricsTests
{
    [Theory]
    [InlineData(PoolType.Replicated, 3u, 0u, "3", "type=\"replicated\",description=\"replica:3\"", 3000)]
    [InlineData(PoolType.Erasure, 6u, 4u, "4+2", "type=\"erasure\",description=\"ec:4+2\"", 1500)]
    public void APoolsMetricsTellItsRedundancyAndWhatThatCosts(
        PoolType type,
        uint size,
        uint dataShards,
        string redundancy,
        string cephLabels,
        int rawBytes
    )
    {
        var pool = new PoolInfo
        {
            Id = 1,
            Name = "p",
            Type = type,
            Size = size,
            DataChunks = dataShards,
            CodingChunks = dataShards > 0 ? size - dataShards : 0,
            Redundancy = redundancy,
            StoredBytes = 1000,
            Totals = new(),
        };
        var status = new StatusReply
        {
            Quorum = new(),
            Usage = new(),
            Recovery = new(),
            Proof = new(),
        };
        var page = new MetricPage();

        ClusterMetrics.Write(page, new ClusterPicture(status, [], [pool]));
        CephMetrics.Write(page, new ClusterPicture(status, [], [pool]), []);

        Assert.Contains($"storage_pool_info{{pool=\"p\",redundancy=\"{redundancy}\"}} 1\n", page.ToString());
        Assert.Contains(cephLabels, page.ToString());
        Assert.Contains($"ceph_pool_stored_raw{{pool_id=\"1\"}} {rawBytes}\n", page.ToString());
    }

    [Fact]
    public void TiersAppearUnderTheirPoolWithEveryMetricThatAlertsAndBoardsAskFor()
    {
        var pool = new PoolInfo
        {
            Name = "vms",
            Tiers =
            {
                new PoolTierInfo
                {
                    Name = "ssd",
                    StoredBytes = 10,
                    HitRate = 0.75,
                },
                new PoolTierInfo { Name = "hdd", PromotedBytes = 7 },
            },
        };
        var page = new MetricPage();

        TierMetrics.Write(page, pool);

        string text = page.ToString();
        Assert.Contains("storage_pool_tier_stored_bytes{pool=\"vms\",tier=\"ssd\"} 10\n", text);
        Assert.Contains("storage_pool_tier_hit_ratio{pool=\"vms\",tier=\"ssd\"} 0.75\n", text);
        Assert.Contains("_moved_bytes_total{pool=\"vms\",tier=\"hdd\",direction=\"up\"} 7\n", text);
        string asked = PrometheusFiles.Rules() + string.Concat(GrafanaBoards.All.Select(board => board.Board));
        string[] names =
        [
            .. asked
                .Split(['(', '{', '[', ' ', '\n'])
                .Where(word => word.StartsWith("storage_pool_tier_", StringComparison.Ordinal)),
        ];
        Assert.NotEmpty(names);
        Assert.All(names, name => Assert.Contains($"\n{name}{{", text));
    }
}
