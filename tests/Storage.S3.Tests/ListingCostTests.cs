using Microsoft.Extensions.Logging.Abstractions;
using Storage.S3.Buckets;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>What a page of a listing asks of the cluster.</summary>
public sealed class ListingCostTests
{
    [Fact]
    public async Task APageReadsNoMoreShardsAfterTheBucketHasGrown()
    {
        S3World world = await S3World.CreateAsync();
        var options = new S3Options { MostShardEntries = 20 };
        var cluster = new WatchedClient(world.Cluster);
        RawClient client = RawClient.Of(new(cluster, options, TimeProvider.System, NullLogger.Instance), world.User);
        await client.DoAsync("PUT /box");
        for (int key = 0; key < 400; key++)
        {
            await client.DoAsync($"PUT /box/{key:d3}");
        }

        var resharder = new Resharder(IndexSteps.IndexOf(world.Cluster), options, TimeProvider.System);
        Assert.True(await resharder.CheckAsync("box", default));
        await client.DoAsync("GET /box"); // the gateway learns of the new index
        int reads = 0;
        cluster.Before = (name, _) =>
        {
            Interlocked.Add(ref reads, name.StartsWith(IndexLayout.Prefix, StringComparison.Ordinal) ? 1 : 0);
            return Task.CompletedTask;
        };
        Assert.Equal("000", RawClient.Find(await client.DoAsync("GET /box?max-keys=1"), "Key"));
        Assert.Equal(options.IndexShards, reads);
    }
}
