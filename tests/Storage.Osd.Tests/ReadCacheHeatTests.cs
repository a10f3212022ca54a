using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class ReadCacheHeatTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Clients_reads_count_in_the_read_caches_and_background_reads_do_not(bool isCoded)
    {
        using var stores = new DiskStores(3);
        var cluster = new OsdCluster(
            3,
            layout: isCoded ? new StripeLayout(2, 1, 8192) : null,
            openStore: stores.Create
        );
        byte[] content = new byte[512 << 10];
        new Random(1).NextBytes(content);
        Assert.Equal(ResultCode.Ok, cluster.Write("object", content));

        Read(100_000, new OperationContext { Use = DataUsage.Background });
        Assert.All(stores.All, store => Assert.Equal(0, store.ReadCache!.Value.Misses));
        Read(300_000, default);
        Assert.Equal(isCoded ? 2 : 1, stores.All.Count(store => store.ReadCache!.Value.Misses > 0));

        // Long enough to need both data shards.
        void Read(int offset, OperationContext context)
        {
            ObjectOperation read = new ObjectOperation().Add(OperationCode.Read, offset, 20_000);
            using OperationResult result = cluster.Execute("object", read, context);
            Assert.Equal(content[offset..(offset + 20_000)], result.DataOf(0).Span.ToArray());
        }
    }
}
