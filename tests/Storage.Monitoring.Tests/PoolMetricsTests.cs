using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitoring.Tests;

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
}
