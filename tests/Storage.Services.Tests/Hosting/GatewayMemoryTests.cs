using Storage.Daemons.Gateways;
using Storage.Machine;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class GatewayMemoryTests
{
    // All sizes are in MiB. A host of 0 is one that is not known, as in a local cluster.
    [Theory]
    [InlineData(0, null, 256, 1024, 256, 1000)]
    [InlineData(2048, null, 256, 512, 256, 1000)]
    [InlineData(8192, null, 256, 1024, 256, 1000)]
    [InlineData(32_768, null, 1024, 1024, 256, 1024)]
    [InlineData(131_072, null, 4096, 2048, 1024, 4096)]
    [InlineData(1_048_576, null, 4096, 4096, 2048, 4096)]
    [InlineData(131_072, 2048, 512, 512, 512, 1000)]
    [InlineData(131_072, 32, 16, 64, 16, 1000)]
    public void BudgetsFollowTheHostAndStayWithinTheLimitOfTheUnit(
        long host,
        int? limit,
        long s3,
        long requests,
        long caches,
        int connections
    )
    {
        var memory = new GatewayMemory(new HostMemory(host << 20, (long?)limit << 20 ?? long.MaxValue));
        Assert.Equal(
            (s3, requests, caches),
            (memory.S3Bytes >> 20, memory.RequestBytes >> 20, memory.CacheBytes >> 20)
        );
        Assert.Equal(connections, GatewayMemory.S3ConnectionsFor(memory.S3Bytes));
    }
}
