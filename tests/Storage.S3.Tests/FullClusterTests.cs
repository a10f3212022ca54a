using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Messaging;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Deleting objects helps soon when there is no room.</summary>
public sealed class FullClusterTests
{
    [Fact]
    public async Task DeletedDataGoesEarlyOnceARequestHasFoundNoRoom()
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync("bucket");
        await client.PutObjectAsync(Put("kept"));
        await client.PutObjectAsync(Put("deleted"));
        await client.DeleteObjectAsync("bucket", "deleted");
        var later = new S3Gateway(
            world.Cluster,
            world.Options,
            new TestClock(TimeSpan.FromMinutes(1), 1),
            NullLogger.Instance
        );
        Assert.Equal(0, await later.CollectGarbageOnceAsync(default));

        world.Cluster.Fault = (_, _, operation) => operation.IsWrite ? ResultCode.NoSpace : ResultCode.Ok;
        using AmazonS3Client refused = world.ClientOf(later);
        await Assert.ThrowsAnyAsync<AmazonServiceException>(() => refused.PutObjectAsync(Put("more")));
        world.Cluster.Fault = null;
        Assert.Equal(1, await later.CollectGarbageOnceAsync(default));
        Assert.Equal("kept", await S3World.ReadAsync(client, "bucket", "kept"));

        static PutObjectRequest Put(string key) =>
            new()
            {
                BucketName = "bucket",
                Key = key,
                ContentBody = key,
            };
    }
}
