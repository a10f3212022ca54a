using System.Text;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor.Virtual;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>What becomes of buckets and their objects beside other gateways, earlier and later ones, and on a full
/// cluster.</summary>
public sealed class BucketLifeTests
{
    private const string Bucket = "photos";
    private const long IndexPool = 1;
    private const long DataPool = 2;

    [Fact]
    public async Task RemovingABucketWithObjectsChangesNothing()
    {
        S3World world = await S3World.CreateAsync();
        await FillAsync(world.Gateway());
        var watched = new MortalClient(world.Cluster, int.MaxValue, Fate.DiesBefore);
        await ExpectAsync("BucketNotEmpty", () => world.Gateway(watched).DeleteBucketAsync(Bucket));
        Assert.Equal(0, watched.Writes);
    }

    [Fact]
    public async Task AGatewayThatRemembersAnEarlierBucketServesTheOneThatIsThere()
    {
        S3World world = await S3World.CreateAsync();
        AmazonS3Client one = world.Gateway(),
            other = world.Gateway();
        await one.PutBucketAsync(Bucket);
        await ReplaceAsync();
        Assert.Equal("content", await S3World.ReadAsync(other, Bucket, "key"));
        await ReplaceAsync();
        await other.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = Bucket,
                Key = "more",
                ContentBody = "more",
            }
        );
        await ReplaceAsync();
        Assert.Single((await other.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })).S3Objects);
        await ReplaceAsync();
        await ExpectAsync("BucketNotEmpty", () => other.DeleteBucketAsync(Bucket));
        Assert.Equal("content", await S3World.ReadAsync(one, Bucket, "key"));

        async Task ReplaceAsync()
        {
            await other.GetBucketLocationAsync(Bucket);
            foreach (
                S3Object item in (
                    await one.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })
                ).S3Objects
                    ?? []
            )
            {
                await one.DeleteObjectAsync(Bucket, item.Key);
            }

            await one.DeleteBucketAsync(Bucket);
            await FillAsync(one);
        }
    }

    [Theory]
    [InlineData("open")]
    [InlineData("closed")]
    public async Task BucketsOfTheFirstGatewaysKeepTheirObjects(string state)
    {
        S3World world = await S3World.CreateAsync();
        await FillAsync(world.Gateway());
        await MakeOldAsync(world, state); // closed: their DELETE of a full bucket was cut short
        await world.CollectAllAsync();
        AmazonS3Client client = world.Gateway();
        Assert.Equal("content", await S3World.ReadAsync(client, Bucket, "key"));
        Assert.Single((await client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })).S3Objects);
        await ExpectAsync("BucketNotEmpty", () => client.DeleteBucketAsync(Bucket));
        for (int i = 0; i < 12; i++)
        {
            await client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = Bucket,
                    Key = $"new{i}",
                    ContentBody = "new",
                }
            );
        }

        Assert.Equal(
            13,
            (await client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })).S3Objects.Count
        );
        foreach (
            S3Object item in (
                await client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })
            ).S3Objects
        )
        {
            await client.DeleteObjectAsync(Bucket, item.Key);
        }

        await MakeOldAsync(world, state);
        await client.DeleteBucketAsync(Bucket);
        Assert.Empty((await client.ListBucketsAsync()).Buckets ?? []);
        await world.CollectAllAsync();
        LeakCheck.Run(world.Cluster);
    }

    [Fact]
    public async Task AFullClusterCanBeEmptied()
    {
        S3World world = await S3World.CreateAsync();
        AmazonS3Client client = world.Gateway();
        await FillAsync(client);
        string upload = (await client.InitiateMultipartUploadAsync(Bucket, "big")).UploadId;
        await S3World.PutPartAsync(client, Bucket, "big", upload, 1, new byte[9]);
        var full = new FullCluster(world.Cluster);
        client = world.Gateway(full);
        await ExpectAsync("InsufficientStorage", () => client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = Bucket,
                    Key = "more",
                    ContentBody = "more",
                }
            ));
        await client.DeleteObjectAsync(Bucket, "key");
        await client.AbortMultipartUploadAsync(Bucket, "big", upload);
        await client.DeleteBucketAsync(Bucket);
        await world.CollectAsync(TimeSpan.FromDays(2), full);
        Assert.Empty(world.Cluster.Names(DataPool));
        await world.Users(full).RemoveAsync("tester", default);
        await world.CollectAsync(TimeSpan.FromDays(4), full);
        Assert.Equal(
            [RecordPlace.SecondNameOf(Incarnations.ObjectName), Incarnations.ObjectName, WorkLists.ObjectName],
            world.Cluster.Names(IndexPool)
        );
    }

    [Fact]
    public async Task RecordsOfLaterGatewaysAreRefusedAndKept()
    {
        S3World world = await S3World.CreateAsync();
        await FillAsync(world.Gateway());
        string shard = ShardOfKey(world);
        byte[] later = """{"version":9,"deleted":true}"""u8.ToArray();
        await ExecuteAsync(
            world,
            shard,
            new ObjectOperation().Add(OperationCode.SetOmap, key: IndexNames.Object("key"), value: later)
        );
        AmazonS3Client client = world.Gateway();
        await ExpectAsync("NotImplemented", () => client.GetObjectAsync(Bucket, "key"));
        await ExpectAsync("NotImplemented", () => client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = Bucket,
                    Key = "key",
                    ContentBody = "new",
                }
            ));
        await ExpectAsync("NotImplemented", () => client.DeleteObjectAsync(Bucket, "key"));
        await ExpectAsync("NotImplemented", () =>
            client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })
        );
        Assert.Equal(later, world.Cluster.Find(IndexPool, shard)!.Omap[IndexNames.Object("key")]);
    }

    [Fact]
    public async Task ARecordThatCannotBeReadHoldsUpOnlyItsOwnShard()
    {
        S3World world = await S3World.CreateAsync();
        AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        foreach (
            string shard in world
                .Cluster.Names(IndexPool)
                .Where(name => name.StartsWith("index.", StringComparison.Ordinal))
        )
        {
            await ExecuteAsync(
                world,
                shard,
                new ObjectOperation().Add(OperationCode.SetOmap, key: "d:broken"u8, value: "{"u8)
            );
        }

        await client.PutBucketAsync("other");
        await client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = "other",
                Key = "key",
                ContentBody = "content",
            }
        );
        await client.DeleteObjectAsync("other", "key");
        await world.CollectAsync(TimeSpan.FromDays(2));
        Assert.Empty(world.Cluster.Names(DataPool));
    }

    [Fact]
    public async Task AKeyWithANulIsRefused()
    {
        S3World world = await S3World.CreateAsync();
        AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        await ExpectAsync("InvalidArgument", () => client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = Bucket,
                    Key = "a\0b",
                    ContentBody = "x",
                }
            ));
        await ExpectAsync("InvalidArgument", () => client.InitiateMultipartUploadAsync(Bucket, "a\0b"));
    }

    [Fact]
    public async Task AnObjectWhoseListOfDataIsMissingFailsAndCanBeReplaced()
    {
        S3World world = await S3World.CreateAsync();
        AmazonS3Client client = world.Gateway();
        await FillAsync(client);
        string shard = ShardOfKey(world);
        byte[] apart = Json.Write(
            new ObjectEntry
            {
                Size = 7,
                ETag = "x",
                Owner = "tester",
                Apart = true,
            },
            RecordContext.Default.ObjectEntry
        );
        await ExecuteAsync(
            world,
            shard,
            new ObjectOperation().Add(OperationCode.SetOmap, key: IndexNames.Object("key"), value: apart)
        );
        await ExpectAsync("InternalError", () => client.GetObjectAsync(Bucket, "key"));
        await client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = Bucket,
                Key = "key",
                ContentBody = "new",
            }
        );
        Assert.Equal("new", await S3World.ReadAsync(client, Bucket, "key"));
    }

    [Fact]
    public async Task AKeyStopsWorkingSoonAfterItsUserWasRemoved()
    {
        var world = new S3World();
        var loop = new VirtualLoop();
        var gateway = new UserStore(world.Cluster, world.Options, loop.TimeProvider);
        UserStore operators = world.Users();
        string key = (await operators.CreateAsync("alice", "", "", "", default)).Keys[0].AccessKey;
        Assert.NotNull(await gateway.FindSecretAsync(key, default));
        Assert.True(await operators.RemoveAsync("alice", default));
        loop.RunFor(TimeSpan.FromSeconds(10));
        Assert.Null(await gateway.FindSecretAsync(key, default));
    }

    private static async Task FillAsync(AmazonS3Client client)
    {
        await client.PutBucketAsync(Bucket);
        await client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = Bucket,
                Key = "key",
                ContentBody = "content",
            }
        );
    }

    // As the first gateways wrote them: without ids, and with states that do not say who closed a shard.
    private static async Task MakeOldAsync(S3World world, string state)
    {
        foreach (string name in world.Cluster.Names(IndexPool))
        {
            if (name.StartsWith("bucket.", StringComparison.Ordinal))
            {
                await ExecuteAsync(
                    world,
                    name,
                    new ObjectOperation()
                        .AddAttribute(OperationCode.RemoveAttribute, "id")
                        .AddAttribute(OperationCode.RemoveAttribute, "removal")
                );
            }
            else if (name.StartsWith("index.", StringComparison.Ordinal))
            {
                await ExecuteAsync(
                    world,
                    name,
                    new ObjectOperation()
                        .AddAttribute(OperationCode.RemoveAttribute, BucketShards.BucketAttribute)
                        .AddAttribute(
                            OperationCode.SetAttribute,
                            BucketShards.StateAttribute,
                            Encoding.UTF8.GetBytes(state)
                        )
                );
            }
            else if (name.StartsWith("user.", StringComparison.Ordinal))
            {
                await ExecuteAsync(
                    world,
                    name,
                    new ObjectOperation().Add(OperationCode.RemoveOmap, key: Encoding.UTF8.GetBytes("i:" + Bucket))
                );
            }
        }
    }

    [Fact]
    public async Task EachShardIsCollectedByOneGatewayInARound()
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        string shard = world.Cluster.Names(1).First(name => name.StartsWith("index.", StringComparison.Ordinal));
        var time = new TestClock(default, 50);
        ShardTurns one = new(new Pool(world.Cluster, "s3.index"), "collector", time);
        ShardTurns other = new(new Pool(world.Cluster, "s3.index"), "collector", time);
        Assert.True(await one.TryTakeAsync(shard, TimeSpan.FromMinutes(9), default));
        Assert.False(await other.TryTakeAsync(shard, TimeSpan.FromMinutes(9), default));
        ShardTurns later = new(
            new Pool(world.Cluster, "s3.index"),
            "collector",
            new TestClock(TimeSpan.FromHours(1), 50)
        );
        Assert.True(await later.TryTakeAsync(shard, TimeSpan.FromMinutes(9), default));
        Assert.False(await one.TryTakeAsync("index.gone.0", TimeSpan.FromMinutes(9), default));
    }

    private static string ShardOfKey(S3World world) =>
        world
            .Cluster.Names(IndexPool)
            .Single(name =>
                name.StartsWith("index.", StringComparison.Ordinal)
                && world.Cluster.Find(IndexPool, name)!.Omap.ContainsKey(IndexNames.Object("key"))
            );

    private static async Task ExecuteAsync(S3World world, string name, ObjectOperation operation)
    {
        using OperationResult result = await world.Cluster.ExecuteAsync(IndexPool, name, operation);
        Assert.True(result.IsOk);
    }

    private static async Task ExpectAsync(string code, Func<Task> action) =>
        Assert.Equal(code, (await Assert.ThrowsAnyAsync<AmazonS3Exception>(action)).ErrorCode);
}
