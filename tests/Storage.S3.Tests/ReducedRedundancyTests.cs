using Amazon.S3;
using Storage.Cluster;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>REDUCED_REDUNDANCY is a label, until the operator gives it a pool.</summary>
public sealed class ReducedRedundancyTests
{
    private const string Name = "REDUCED_REDUNDANCY";
    private const string Header = "x-amz-storage-class: " + Name;
    private const long ColdPool = 3;

    [Fact]
    public async Task UploadsCopiesAndPartsKeepIt()
    {
        RawClient owner = (await TwoAccounts.CreateAsync()).Owner;
        await owner.DoAsync("PUT /box/put", "content", Header);
        await owner.DoAsync("PUT /box/copy", "", "x-amz-copy-source: box/put");
        Assert.Equal("", await ClassOfAsync(owner, "box/copy"));
        await owner.DoAsync("PUT /box/copy", "", "x-amz-copy-source: box/copy", Header);
        string upload = RawClient.Find(await owner.DoAsync("POST /box/parts?uploads", "", Header), "UploadId");
        string tag = (await owner.DoAsync($"PUT /box/parts?uploadId={upload}&partNumber=1", "content")).Header("ETag");
        string part = $"<Part><PartNumber>1</PartNumber><ETag>{tag}</ETag></Part>";
        await owner.DoAsync(
            $"POST /box/parts?uploadId={upload}",
            $"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
        );
        foreach (string key in (string[])["put", "copy", "parts"])
        {
            Assert.Equal(Name, await ClassOfAsync(owner, "box/" + key));
            Assert.Equal(Name, RawClient.Find(await owner.DoAsync("GET /box?prefix=" + key), "StorageClass"));
        }
    }

    [Fact]
    public async Task ItsObjectsAreReplicatedAndMovedLikeOthers()
    {
        (S3World world, RawClient owner, _) = await TwoAccounts.CreateAsync();
        using AmazonS3Client sdk = world.Gateway();
        await sdk.MakeVersionedAsync("copies");
        await sdk.SetReplicationAsync("box", ("", "copies"));
        await owner.DoAsync("PUT /box/k", "content", Header);
        await world.ReplicateAsync("box");
        Assert.Equal("", await ClassOfAsync(owner, "copies/k"));

        Assert.Equal(400, await owner.StatusAsync("PUT /box?lifecycle", MoveTo(Name)));
        await owner.DoAsync("PUT /box?lifecycle", MoveTo(S3World.Cold));
        await world.RunLifecycleAsync(TimeSpan.FromDays(3));
        Assert.Equal(S3World.Cold, await ClassOfAsync(owner, "box/k"));

        static string MoveTo(string name) =>
            "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Transition><Days>1</Days>"
            + $"<StorageClass>{name}</StorageClass></Transition></Rule></LifecycleConfiguration>";
    }

    [Fact]
    public async Task BesideOlderGatewaysItNeedsAPool()
    {
        (S3World world, RawClient owner, _) = await TwoAccounts.CreateAsync();
        world.Cluster.SetLevel(FormatLevel.Gateways);
        Assert.Equal(501, await owner.StatusAsync("PUT /box/k", "content", Header));
        world.Cluster.SetForGateways("s3_storage_classes", Name + "=cold");
        await owner.DoAsync("PUT /box/k", "content", Header);
        Assert.Single(world.Cluster.Names(ColdPool));
    }

    private static async Task<string> ClassOfAsync(RawClient client, string path)
    {
        WireAnswer answer = await client.DoAsync("GET /" + path);
        Assert.Equal("content", answer.Text);
        return answer.Header("x-amz-storage-class");
    }
}
