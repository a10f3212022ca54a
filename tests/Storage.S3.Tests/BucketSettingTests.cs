using Amazon.S3;
using Amazon.S3.Model;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>What is set on buckets: kept as it was sent, refused if it is not what the API knows.</summary>
public sealed class BucketSettingTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    [Fact]
    public async Task TagsComeBackUntilTheyAreRemoved()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.Client.PutBucketTaggingAsync(bucket, [new Tag { Key = "team", Value = "blue & <red>" }]);
        GetBucketTaggingResponse got = await gateway.Client.GetBucketTaggingAsync(
            new GetBucketTaggingRequest { BucketName = bucket }
        );
        Assert.Equal([("team", "blue & <red>")], got.TagSet.Select(tag => (tag.Key, tag.Value)));
        await gateway.Client.DeleteBucketTaggingAsync(bucket);
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}?tagging"));
    }

    [Theory]
    [InlineData("tagging", "<Tagging><TagSet><Tag><Key>a</Key></Tag></TagSet></Tagging>")]
    [InlineData("tagging", "<Tagging><TagSet/><More/></Tagging>")]
    [InlineData("tagging", "<TagSet/>")]
    [InlineData("tagging", "<Tagging><TagSet><Tag><Key><b/></Key><Value/></Tag></TagSet></Tagging>")]
    public async Task AnotherDocumentIsRefused(string setting, string document)
    {
        string bucket = await gateway.NewBucketAsync();
        WireAnswer answer = await WireClient.SendAsync(gateway, "PUT", $"/{bucket}?{setting}", body: document);
        Assert.Equal(400, answer.Status);
        Assert.Contains("<Code>MalformedXML</Code>", answer.Text, StringComparison.Ordinal);
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}?{setting}"));
    }

    // As mc sends a rule back that it has read.
    [Fact]
    public async Task AFiltersTagWithoutAValueHasAnEmptyOne()
    {
        string path = $"/{await gateway.NewBucketAsync()}?lifecycle";
        const string Rules =
            "<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter><Tag><Key>e</Key></Tag></Filter>"
            + "<Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>";
        Assert.Equal(200, (await WireClient.SendAsync(gateway, "PUT", path, body: Rules)).Status);
        Assert.Matches("<Key>e</Key><Value( ?/>|></Value>)", (await WireClient.SendAsync(gateway, "GET", path)).Text);
    }

    [Fact]
    public async Task AnUploadThatIsUnderWayOutlastsAChange()
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync("bucket");
        await client.PutObjectAsync(Put("before"));
        bool changed = false;
        var watched = new HookClient(world.Cluster, async name =>
        {
            if (!changed && name.StartsWith("data.", StringComparison.Ordinal))
            {
                changed = true;
                await client.PutBucketTaggingAsync("bucket", [new Tag { Key = "a", Value = "b" }]);
            }
        });
        using AmazonS3Client other = world.Gateway(watched);
        await other.PutObjectAsync(Put("during"));
        Assert.True(changed);
        Assert.Equal("during", await S3World.ReadAsync(client, "bucket", "during"));
        Assert.Equal("before", await S3World.ReadAsync(other, "bucket", "before"));
    }

    private static PutObjectRequest Put(string key) =>
        new()
        {
            BucketName = "bucket",
            Key = key,
            ContentBody = key,
        };

    /// <summary>Does something before an operation.</summary>
    private sealed class HookClient(IObjectClient inner, Func<string, Task> before) : PassingClient(inner)
    {
        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            await before(objectName);
            return await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
        }
    }
}
