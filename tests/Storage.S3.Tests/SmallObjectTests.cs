using Amazon.S3;
using Amazon.S3.Model;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Cluster;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Objects that stand in their bucket's index.</summary>
public sealed class SmallObjectTests
{
    private const long DataPool = 2;
    private const string Bucket = "notes";

    [Fact]
    public async Task ANewObjectIsOneOperationAndSoIsReadingIt()
    {
        S3World world = await S3World.CreateAsync(1 << 10);
        var stopped = new TestClock(default, speed: 0, timerSpeed: 1); // what the gateway remembers never expires
        using AmazonS3Client client = world.ClientOf(new(world.Cluster, world.Options, stopped, NullLogger.Instance));
        await client.PutBucketAsync(Bucket);
        await PutAsync(client, "first", "…"); // the gateway knows the user and the bucket then

        long before = world.Cluster.Operations;
        await PutAsync(client, "k", "a note");
        Assert.Equal(1, world.Cluster.Operations - before);
        Assert.Equal("a note", await S3World.ReadAsync(client, Bucket, "k"));
        Assert.Equal(2, world.Cluster.Operations - before);
        Assert.Empty(world.Cluster.Names(DataPool));
    }

    [Fact]
    public async Task SmallAndLargeObjectsReplaceEachOther()
    {
        S3World world = await S3World.CreateAsync(10);
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        foreach (string content in (string[])["small", "", "not so small", "small again", "0123456789", "tiny"])
        {
            await PutAsync(client, "k", content);
            Assert.Equal(content, await S3World.ReadAsync(client, Bucket, "k"));
            await client.CopyObjectAsync(Bucket, "k", Bucket, "copy");
            Assert.Equal(content, await S3World.ReadAsync(client, Bucket, "copy"));
        }

        await client.DeleteObjectAsync(Bucket, "copy");
        await world.CollectAllAsync();
        Assert.Equal("tiny", await S3World.ReadAsync(world.Gateway(), Bucket, "k"));
        LeakCheck.Run(world.Cluster);
    }

    [Fact]
    public async Task EachVersionKeepsItsContent()
    {
        S3World world = await S3World.CreateAsync(1 << 10);
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        await PutAsync(client, "k", "null");
        await client.PutBucketVersioningAsync(
            new PutBucketVersioningRequest
            {
                BucketName = Bucket,
                VersioningConfig = new S3BucketVersioningConfig { Status = VersionStatus.Enabled },
            }
        );
        Assert.Equal("null", await S3World.ReadAsync(client, Bucket, "k"));
        string first = await PutAsync(client, "k", "first");
        string second = await PutAsync(client, "k", "second");
        Assert.Equal("second", await S3World.ReadAsync(client, Bucket, "k"));
        Assert.Equal("first", await ReadAsync(client, first));
        Assert.Equal("null", await ReadAsync(client, "null"));
        await client.DeleteObjectAsync(Bucket, "k", second);
        await client.DeleteObjectAsync(Bucket, "k", first);
        Assert.Equal("null", await S3World.ReadAsync(client, Bucket, "k"));
        await client.DeleteObjectAsync(Bucket, "k", "null");
        await client.DeleteBucketAsync(Bucket);
        await world.CollectAllAsync();
        LeakCheck.Run(world.Cluster);
    }

    // The gateway has read the body when the index tells it that it remembers another bucket.
    [Fact]
    public async Task AGatewayThatRemembersAnOlderBucketPutsTheObjectIntoTheNewOne()
    {
        S3World world = await S3World.CreateAsync(1 << 10);
        using AmazonS3Client one = world.Gateway();
        using AmazonS3Client other = world.Gateway();
        await one.PutBucketAsync(Bucket);
        await PutAsync(one, "old", "old");
        await one.DeleteObjectAsync(Bucket, "old");
        await other.DeleteBucketAsync(Bucket);
        await other.PutBucketAsync(Bucket);

        await PutAsync(one, "k", "new");
        Assert.Equal("new", await S3World.ReadAsync(other, Bucket, "k"));
    }

    [Fact]
    public async Task WhileOlderGatewaysMayServeTheBucketDataStandsWhereTheyLook()
    {
        S3World world = await S3World.CreateAsync(1 << 10);
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        ClusterMap older = ClusterMap.Create(Guid.Empty, 0, [], TestMaps.Crush(1), level: FormatLevel.First);
        var pools = new ClusterMapIncrement { Epoch = older.Epoch.Next };
        pools.Pools.AddRange(world.Cluster.Map!.Pools);
        world.Cluster.Map = older.Apply(pools);
        await PutAsync(client, "k", "a note");
        Assert.Single(world.Cluster.Names(DataPool));
        Assert.Equal("a note", await S3World.ReadAsync(client, Bucket, "k"));
    }

    private static async Task<string> PutAsync(AmazonS3Client client, string key, string content) =>
        (
            await client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = Bucket,
                    Key = key,
                    ContentBody = content,
                }
            )
        ).VersionId;

    private static async Task<string> ReadAsync(AmazonS3Client client, string version)
    {
        using GetObjectResponse got = await client.GetObjectAsync(Bucket, "k", version);
        using var reader = new StreamReader(got.ResponseStream);
        return await reader.ReadToEndAsync();
    }
}
