using System.Text.Json;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

/// <summary>Erasure-coded pools as their users meet them.</summary>
[Collection(ClusterCollection.Name)]
public sealed class ErasureCodeTests(ClusterFixture cluster)
{
    private const int Bytes = 9 << 20; // two chunks of S3 in this code

    [Fact]
    public async Task AVolumeAndABucketGoOnWithoutOneOsdAndAreReadFromItsRecoveredShards()
    {
        await cluster.WholeAsync();
        await RunAsync("pool create cold --redundancy 2+1 --pg-num 4");
        await RunAsync("pool create cold-s3 --redundancy 2+1 --pg-num 4 --application object");
        await RunAsync("volume create cold/disk --size 16MiB");
        await RunAsync("s3 bucket create coded --owner demo --pool cold-s3");
        using AmazonS3Client s3 = cluster.S3Client(cluster.S3);
        using NbdClient guest = await NbdClient.ConnectAsync(cluster.NbdPort, "cold/disk");
        byte[] before = new byte[Bytes];
        new Random(1).NextBytes(before);
        await guest.WriteAsync(0, before);
        await PutAsync(s3, "before", before);
        await RunAsync("volume snapshot create cold/disk@before");

        await cluster.KillAsync("osd.0");
        byte[] after = [.. before];
        var random = new Random(2);
        for (int i = 0; i < 20; i++)
        {
            int at = random.Next(Bytes - 5000);
            random.NextBytes(after.AsSpan(at, 5000));
            await guest.WriteAsync(at, after[at..(at + 5000)]);
        }

        await PutAsync(s3, "after", after);
        await cluster.WholeAsync();

        await cluster.KillAsync("osd.1");
        using NbdClient snapshot = await NbdClient.ConnectAsync(cluster.NbdPort, "cold/disk@before");
        AssertSame(before, await snapshot.ReadAsync(0, Bytes));
        AssertSame(after, await guest.ReadAsync(0, Bytes));
        AssertSame(before, await GetAsync(s3, "before"));
        AssertSame(after, await GetAsync(s3, "after"));
        await Task.WhenAll(guest.DisconnectAsync(), snapshot.DisconnectAsync());
        await cluster.WholeAsync();

        using JsonDocument groups = await cluster.JsonAsync("pg", "ls", "--pool", "cold-s3");
        Assert.Equal(
            4,
            groups.RootElement.GetProperty("pgs").EnumerateArray().Sum(pg => pg.GetProperty("objects").GetInt32())
        );
        await Task.WhenAll(s3.DeleteObjectAsync("coded", "before"), s3.DeleteObjectAsync("coded", "after"));
        await s3.DeleteBucketAsync("coded");
        await RunAsync("pool rm cold --now --yes-i-really-mean-it");
        await RunAsync("pool rm cold-s3 --now --yes-i-really-mean-it");
    }

    private static void AssertSame(byte[] expected, byte[] found) =>
        Assert.Equal(expected.Length, expected.AsSpan().CommonPrefixLength(found));

    private static Task<PutObjectResponse> PutAsync(AmazonS3Client s3, string key, byte[] content) =>
        s3.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = "coded",
                Key = key,
                InputStream = new MemoryStream(content),
                ServerSideEncryptionMethod = ServerSideEncryptionMethod.AES256,
            }
        );

    private static async Task<byte[]> GetAsync(AmazonS3Client s3, string key)
    {
        using GetObjectResponse got = await s3.GetObjectAsync("coded", key);
        using var copy = new MemoryStream();
        await got.ResponseStream.CopyToAsync(copy);
        return copy.ToArray();
    }

    private async Task RunAsync(string line) => (await cluster.StorageAsync(line.Split(' '))).Expect();
}
