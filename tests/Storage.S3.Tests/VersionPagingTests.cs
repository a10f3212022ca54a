using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>A list of versions goes on where its last page ended, whatever was removed meanwhile.</summary>
public sealed class VersionPagingTests
{
    private const string Bucket = "bucket";

    [Theory]
    [InlineData(1, true)]
    [InlineData(3, true)]
    [InlineData(4, true)]
    [InlineData(1, false)]
    [InlineData(3, false)]
    [InlineData(20, false, 1)]
    [InlineData(20, true, 1)]
    public async Task PagesShowEachVersionOnceAlsoToAClientThatDeletesThem(int pageSize, bool deletes, int keys = 3)
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        await client.WriteAsync(Bucket, "a");
        await client.SetVersioningAsync(Bucket, VersionStatus.Enabled);
        var random = new Random(pageSize);
        for (int i = 0; i < 24; i++)
        {
            string key = ((string[])["a", "a/b", "b"])[i % keys];
            await (random.Next(4) == 0 ? client.DeleteObjectAsync(Bucket, key) : (Task)client.WriteAsync(Bucket, key));
        }

        string[] all = [.. (await client.VersionsAsync(Bucket)).Select(one => one.Key + one.VersionId)];
        var seen = new List<string>();
        var request = new ListVersionsRequest { BucketName = Bucket, MaxKeys = pageSize };
        ListVersionsResponse page;
        do
        {
            page = await client.ListVersionsAsync(request);
            foreach (S3ObjectVersion version in page.Versions ?? [])
            {
                seen.Add(version.Key + version.VersionId);
                if (deletes)
                {
                    await client.DeleteObjectAsync(Bucket, version.Key, version.VersionId);
                }
            }

            (request.KeyMarker, request.VersionIdMarker) = (page.NextKeyMarker, page.NextVersionIdMarker);
        } while (page.IsTruncated == true && seen.Count < 100);

        Assert.Equal(25, all.Length);
        Assert.Equal(all, seen);
    }

    // A script that keeps each key's first versions would take repeated ones for older, and remove the object.
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task APageThatEndsWithARemovedNullVersionIsFollowedByTheOlderOnesOnly(int newer)
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        foreach (
            (VersionStatus status, int writes) in new[]
            {
                (VersionStatus.Enabled, 1),
                (VersionStatus.Suspended, 1),
                (VersionStatus.Enabled, newer),
            }
        )
        {
            await client.SetVersioningAsync(Bucket, status);
            for (int i = 0; i < writes; i++)
            {
                await client.WriteAsync(Bucket, "a");
            }
        }

        string oldest = (await client.VersionsAsync(Bucket)).Last().VersionId;
        var request = new ListVersionsRequest { BucketName = Bucket, MaxKeys = newer + 1 };
        ListVersionsResponse page = await client.ListVersionsAsync(request);
        Assert.Equal("null", page.Versions[^1].VersionId);
        await client.DeleteObjectAsync(Bucket, "a", "null");

        (request.KeyMarker, request.VersionIdMarker) = (page.NextKeyMarker, page.NextVersionIdMarker);
        Assert.Equal([oldest], (await client.ListVersionsAsync(request)).Versions?.Select(one => one.VersionId));
    }
}
