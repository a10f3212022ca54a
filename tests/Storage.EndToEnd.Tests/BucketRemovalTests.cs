using System.Collections.Concurrent;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

/// <summary>Somebody removes a bucket by mistake, over two gateways, and is interrupted at random: nothing in it is
/// lost.</summary>
[Collection(ClusterCollection.Name)]
public sealed class BucketRemovalTests(ClusterFixture cluster)
{
    private const int Rounds = 150;

    [Fact]
    public async Task AnInterruptedRemovalLosesNothingAndDisturbsNobody()
    {
        await cluster.WholeAsync();
        using SecondS3Gateway second = await SecondS3Gateway.StartAsync(cluster);
        using AmazonS3Client here = cluster.S3Client(cluster.S3);
        using AmazonS3Client there = cluster.S3Client("http://" + second.Address);
        await here.PutBucketAsync("kept");
        var acknowledged = new ConcurrentDictionary<string, byte>();
        using var done = new CancellationTokenSource();
        Task writer = WriteAsync(here, acknowledged, done.Token);
        await cluster.WaitAsync("the first objects", () => Task.FromResult(acknowledged.Count > 3));
        var random = new Random(17);
        int refused = 0;

        // The wait before the client hangs up follows the time that a refusal takes, which depends on the machine.
        double longestWait = 60; // ms
        for (int round = 0; round < Rounds; round++)
        {
            using var hangUp = new CancellationTokenSource(
                TimeSpan.FromMilliseconds(random.NextDouble() * longestWait)
            );
            AmazonS3Client client = random.Next(2) == 0 ? here : there;
            try
            {
                await client.DeleteBucketAsync("kept", hangUp.Token);
                Assert.Fail("a bucket with objects was removed");
            }
            catch (OperationCanceledException)
            {
                longestWait *= 1.1; // interrupted: what this test is about
            }
            catch (AmazonS3Exception e) when (e.ErrorCode == "BucketNotEmpty")
            {
                refused++;
                longestWait /= 1.1;
            }

            if (round % (Rounds / 3) == 10)
            {
                Task removal = there.DeleteBucketAsync("kept");
                await second.KillAndStartAsync();
                await Assert.ThrowsAnyAsync<Exception>(() => removal);
            }
        }

        await done.CancelAsync();
        await writer;
        Assert.InRange(refused, 1, Rounds - 1);
        Assert.Equal(acknowledged.Keys.Order(StringComparer.Ordinal), await KeysAsync(here, "kept"));
        Assert.Equal(acknowledged.Keys.Order(StringComparer.Ordinal), await KeysAsync(there, "kept"));
        await here.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = "kept",
                Key = "last",
                ContentBody = "taken",
            }
        );
    }

    [Fact]
    public async Task ABucketMadeAnewIsNotRemovedByAGatewayThatKnewTheOldOne()
    {
        await cluster.WholeAsync();
        using SecondS3Gateway second = await SecondS3Gateway.StartAsync(cluster);
        using AmazonS3Client here = cluster.S3Client(cluster.S3);
        using AmazonS3Client there = cluster.S3Client("http://" + second.Address);
        for (int round = 0; round < 5; round++)
        {
            await here.PutBucketAsync("again");
            Assert.Empty(await KeysAsync(there, "again")); // the second gateway knows this one
            await here.DeleteBucketAsync("again");
            await here.PutBucketAsync("again");
            await here.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = "again",
                    Key = "new",
                    ContentBody = "new",
                }
            );
            AmazonS3Exception refusal = await Assert.ThrowsAsync<AmazonS3Exception>(() =>
                there.DeleteBucketAsync("again")
            );
            Assert.Equal("BucketNotEmpty", refusal.ErrorCode);
            Assert.Equal(["new"], await KeysAsync(here, "again"));
            await there.DeleteObjectAsync("again", "new");
            await there.DeleteBucketAsync("again");
        }
    }

    private static async Task WriteAsync(
        AmazonS3Client client,
        ConcurrentDictionary<string, byte> acknowledged,
        CancellationToken done
    )
    {
        for (int number = 0; !done.IsCancellationRequested; number++)
        {
            string key = $"object {number:00000}";
            await client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = "kept",
                    Key = key,
                    ContentBody = key,
                },
                CancellationToken.None
            );
            acknowledged[key] = 0;
            if (number % 5 == 4)
            {
                string removed = $"object {number - 2:00000}";
                await client.DeleteObjectAsync("kept", removed, CancellationToken.None);
                acknowledged.TryRemove(removed, out _);
            }
        }
    }

    private static async Task<List<string>> KeysAsync(AmazonS3Client client, string bucket)
    {
        var keys = new List<string>();
        var request = new ListObjectsV2Request { BucketName = bucket };
        ListObjectsV2Response page;
        do
        {
            page = await client.ListObjectsV2Async(request);
            keys.AddRange((page.S3Objects ?? []).Select(item => item.Key));
            request.ContinuationToken = page.NextContinuationToken;
        } while (page.IsTruncated == true);
        return keys;
    }
}
