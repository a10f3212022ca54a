using System.IO.Compression;
using System.Text.Json.Nodes;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Backend;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Lists of a bucket's objects are written to another bucket.</summary>
public sealed class InventoryTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    [Theory]
    [InlineData("Current", "Bucket, Key, Size", "in/a%2C%22b 6")]
    [InlineData(
        "All",
        "Bucket, Key, VersionId, IsLatest, IsDeleteMarker, Size",
        "in/a%2C%22b 6|in/a%2C%22b 3|in/gone |in/gone 1"
    )]
    public async Task TheManifestNamesFilesWithWhatTheFilterCovers(string versions, string schema, string keysAndSizes)
    {
        string source = await gateway.NewBucketAsync();
        string target = await gateway.NewBucketAsync();
        await gateway.Client.PutBucketVersioningAsync(
            new PutBucketVersioningRequest
            {
                BucketName = source,
                VersioningConfig = new() { Status = "Enabled" },
            }
        );
        await gateway.PutAsync(source, "in/a,\"b", "old");
        await gateway.PutAsync(source, "in/a,\"b", "newest");
        await gateway.PutAsync(source, "in/gone", "x");
        await gateway.PutAsync(source, "out", "x");
        await gateway.Client.DeleteObjectAsync(source, "in/gone");
        await SetAsync(source, target, versions);
        await gateway.Gateway.ReportOnceAsync(default);

        List<S3Object> written = (await gateway.Client.ListObjectsAsync(target, $"lists/{source}/daily/")).S3Objects;
        Assert.Equal([".checksum", ".json", ".gz"], written.Select(one => Path.GetExtension(one.Key)));
        Assert.Equal(written[1].ETag.Trim('"'), await gateway.GetAsync(target, written[0].Key));
        JsonNode manifest = JsonNode.Parse(await gateway.GetAsync(target, written[1].Key))!;
        Assert.Equal(schema, (string?)manifest["fileSchema"]);
        byte[] packed = await gateway.GetBytesAsync(target, (string)manifest["files"]![0]!["key"]!);
        using var text = new StreamReader(new GZipStream(new MemoryStream(packed), CompressionMode.Decompress));
        Assert.Equal(
            keysAndSizes.Split('|'),
            (await text.ReadToEndAsync())
                .TrimEnd()
                .Split('\n')
                .Select(line => line[1..^1].Split("\",\""))
                .Select(row => $"{row[1]} {row[^1]}")
        );

        var list = new ListBucketInventoryConfigurationsRequest { BucketName = source };
        Assert.Single((await gateway.Client.ListBucketInventoryConfigurationsAsync(list)).InventoryConfigurationList);
        Assert.Equal(204, await WireClient.StatusAsync(gateway, "DELETE", $"/{source}?id=daily&inventory"));
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{source}?id=daily&inventory"));
    }

    [Fact]
    public async Task AStrangersBucketAndOtherFormatsAreRefused()
    {
        string source = await gateway.NewBucketAsync();
        AccessKeyPair keys = (await gateway.Users.CreateAsync("stranger", "", "", "", default)).Keys[0];
        using AmazonS3Client stranger = gateway.NewClient(keys.AccessKey, keys.SecretKey);
        await stranger.PutBucketAsync("strangers");
        Assert.Equal("AccessDenied", await RefusalAsync("strangers", "CSV"));
        Assert.Equal("NotImplemented", await RefusalAsync(source, "Parquet"));

        async Task<string> RefusalAsync(string target, string format) =>
            (await Assert.ThrowsAnyAsync<AmazonS3Exception>(() => SetAsync(source, target, "All", format))).ErrorCode;
    }

    private async Task SetAsync(string source, string target, string versions, string format = "CSV") =>
        await gateway.Client.PutBucketInventoryConfigurationAsync(
            new PutBucketInventoryConfigurationRequest
            {
                BucketName = source,
                InventoryId = "daily",
                InventoryConfiguration = new()
                {
                    InventoryId = "daily",
                    IsEnabled = true,
                    IncludedObjectVersions = versions,
                    Schedule = new() { Frequency = "Daily" },
                    InventoryFilter = new() { InventoryFilterPredicate = new InventoryPrefixPredicate("in/") },
                    InventoryOptionalFields = ["Size"],
                    Destination = new()
                    {
                        S3BucketDestination = new()
                        {
                            BucketName = "arn:aws:s3:::" + target,
                            Prefix = "lists",
                            InventoryFormat = format,
                        },
                    },
                },
            }
        );
}
