using Amazon.S3.Model;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Buckets as clients make them and ask about them.</summary>
public sealed class BucketRequestTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    [Theory]
    [InlineData("?x-id=CreateBucket", "", 200)]
    [InlineData(
        "",
        "<CreateBucketConfiguration><LocationConstraint>us-east-1</LocationConstraint></CreateBucketConfiguration>",
        200
    )]
    [InlineData(
        "",
        "<CreateBucketConfiguration><LocationConstraint>eu-west-1</LocationConstraint></CreateBucketConfiguration>",
        200
    )]
    [InlineData(
        "",
        "<CreateBucketConfiguration><LocationConstraint>aws-global</LocationConstraint></CreateBucketConfiguration>",
        200
    )]
    [InlineData("", "this is no XML", 400)]
    [InlineData("?x-id=PutObject", "", 400)]
    public async Task ABucketIsMadeAsAskedFor(string query, string body, int status)
    {
        string name = "new-" + Guid.NewGuid().ToString("N")[..12];
        Assert.Equal(status, await WireClient.StatusAsync(gateway, "PUT", $"/{name}{query}", body: body));
        Assert.Equal(status == 200 ? 200 : 404, await WireClient.StatusAsync(gateway, "HEAD", $"/{name}"));
    }

    [Theory]
    [InlineData("20240101", 200)]
    [InlineData("192.168.5.4", 400)]
    [InlineData("label-.end", 400)]
    [InlineData("label.-begin", 400)]
    public async Task ANumberIsANameAndAnAddressIsNone(string name, int status) =>
        Assert.Equal(status, await WireClient.StatusAsync(gateway, "PUT", "/" + name));

    [Theory]
    [InlineData("allow-unordered=true", 200, "<Key>a/b</Key>")]
    [InlineData("allow-unordered=true&delimiter=%2F", 400, "InvalidArgument")]
    [InlineData("list-type=2&continuation-token=", 200, "<ContinuationToken>")]
    [InlineData("lifecycle&withUpdatedAt=true", 404, "NoSuchLifecycleConfiguration")]
    public async Task WhatOtherStoresClientsAskForIsUnderstood(string query, int status, string text)
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "a/b", "x");
        WireAnswer answer = await WireClient.SendAsync(gateway, "GET", $"/{bucket}?{query}");
        Assert.Equal(status, answer.Status);
        Assert.Contains(text, answer.Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AnObjectMeantForABucketsOwnHostMakesNoBucket()
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(400, await WireClient.StatusAsync(gateway, "PUT", "/photo-1", host: $"{bucket}.storage.example"));
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "HEAD", "/photo-1"));
    }

    [Theory]
    [InlineData("localhost:9000")]
    [InlineData("s3.example.org")]
    public async Task AHostBelowADomainNamesTheBucketAndThePathIsTheKey(string domain)
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(
            200,
            await WireClient.StatusAsync(gateway, "PUT", "//a//b", body: "x", host: $"{bucket}.{domain}")
        );
        ListObjectsV2Response list = await gateway.Client.ListObjectsV2Async(
            new ListObjectsV2Request { BucketName = bucket }
        );
        Assert.Equal(["/a//b"], list.S3Objects.Select(item => item.Key));
        Assert.Equal("x", (await WireClient.SendAsync(gateway, "GET", $"/{bucket}//a//b", host: domain)).Text);
    }

    [Fact]
    public async Task EachObjectIsOneVersionWithoutAName()
    {
        string bucket = await gateway.NewBucketAsync();
        foreach (string key in (string[])["a", "b", "c/1", "c/2"])
        {
            await gateway.PutAsync(bucket, key, "x");
        }

        var keys = new List<string>();
        var request = new ListVersionsRequest { BucketName = bucket, MaxKeys = 3 };
        ListVersionsResponse page;
        do
        {
            page = await gateway.Client.ListVersionsAsync(request);
            keys.AddRange(page.Versions.Select(version => $"{version.Key} {version.VersionId} {version.IsLatest}"));
            (request.KeyMarker, request.VersionIdMarker) = (page.NextKeyMarker, page.NextVersionIdMarker);
        } while (page.IsTruncated == true);
        Assert.Equal(["a null True", "b null True", "c/1 null True", "c/2 null True"], keys);
        Assert.Equal("x", (await WireClient.SendAsync(gateway, "GET", $"/{bucket}/a?versionId=null")).Text);
        Assert.Equal(400, await WireClient.StatusAsync(gateway, "DELETE", $"/{bucket}/a?versionId=v7"));
    }

    [Theory]
    [InlineData("versioning", 200, "VersioningConfiguration")]
    [InlineData("requestPayment", 200, "<Payer>BucketOwner</Payer>")]
    [InlineData("logging", 200, "BucketLoggingStatus")]
    [InlineData("policy", 404, "NoSuchBucketPolicy")]
    [InlineData("object-lock", 404, "ObjectLockConfigurationNotFoundError")]
    [InlineData("uploads&max-uploads=0", 200, "<IsTruncated>false</IsTruncated>")]
    [InlineData("max-keys=0", 200, "<IsTruncated>false</IsTruncated>")]
    public async Task APlainBucketSaysSo(string query, int status, string expected)
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "x");
        await gateway.Client.InitiateMultipartUploadAsync(bucket, "k");
        WireAnswer answer = await WireClient.SendAsync(gateway, "GET", $"/{bucket}?{query}");
        Assert.Equal(status, answer.Status);
        Assert.Contains(expected, answer.Text, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AnObjectWithoutTagsHasAnEmptySet()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "x");
        Assert.Empty(
            (
                await gateway.Client.GetObjectTaggingAsync(
                    new GetObjectTaggingRequest { BucketName = bucket, Key = "k" }
                )
            ).Tagging
                ?? []
        );
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}/missing?tagging"));
    }

    [Fact]
    public async Task AListOfNoPartsIsEmpty()
    {
        string bucket = await gateway.NewBucketAsync();
        string upload = (await gateway.Client.InitiateMultipartUploadAsync(bucket, "k")).UploadId;
        WireAnswer answer = await WireClient.SendAsync(gateway, "GET", $"/{bucket}/k?uploadId={upload}&max-parts=0");
        Assert.Contains("<IsTruncated>false</IsTruncated>", answer.Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("\u0001")]
    [InlineData("&#1;")]
    public async Task KeysWithControlCharactersAreDeletedAsClientsWriteThem(string written)
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}/a%01b", body: "x"));
        string document = $"<Delete><Object><Key>a{written}b</Key></Object></Delete>";
        WireAnswer answer = await WireClient.SendAsync(gateway, "POST", $"/{bucket}?delete", body: document);
        Assert.Equal("Deleted", System.Xml.Linq.XDocument.Parse(answer.Text).Root!.Elements().Single().Name.LocalName);
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "HEAD", $"/{bucket}/a%01b"));
    }

    [Theory]
    [InlineData("bytes=-5", 200)]
    [InlineData("bytes=0-", 416)]
    public async Task TheLastBytesOfNothingAreNothing(string range, int status)
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "");
        Assert.Equal(status, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}/k", [$"Range: {range}"]));
    }

    [Fact]
    public async Task UploadsArePagedWithTheirGroups()
    {
        string bucket = await gateway.NewBucketAsync();
        foreach (string key in (string[])["a", "a", "b/1", "b/2", "c"])
        {
            await gateway.Client.InitiateMultipartUploadAsync(bucket, key);
        }

        var found = new List<string>();
        var request = new ListMultipartUploadsRequest
        {
            BucketName = bucket,
            MaxUploads = 1,
            Delimiter = "/",
        };
        ListMultipartUploadsResponse page;
        do
        {
            page = await gateway.Client.ListMultipartUploadsAsync(request);
            found.AddRange(
                (page.MultipartUploads ?? []).Select(upload => upload.Key).Concat(page.CommonPrefixes ?? [])
            );
            (request.KeyMarker, request.UploadIdMarker) = (page.NextKeyMarker, page.NextUploadIdMarker);
        } while (page.IsTruncated == true);
        Assert.Equal(["a", "a", "b/", "c"], found);
    }
}
