using System.Text.Json;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

/// <summary>A block that is destroyed on all real disks, as guests, S3 clients and the operator meet it.</summary>
[Collection(ClusterCollection.Name)]
public sealed class LostDataTests(ClusterFixture shared)
{
    private const int Block = 4096;
    private const int At = (4 << 20) + (5 * Block);

    [Trait("Length", "long")]
    [Fact]
    public async Task ADestroyedBlockIsNamedAndFailsUntilItIsWrittenAgain()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "lost", 50, "--mons", "1", "--osds", "3");
        byte[] data = new byte[6 << 20];
        new Random(59).NextBytes(data);
        await cluster.OkAsync("volume", "create", "rotting", "--size", "6MiB");
        using NbdClient disk = await NbdClient.ConnectAsync(cluster.NbdPort, "rotting");
        await disk.WriteAsync(0, data);
        await cluster.OkAsync("volume", "snapshot", "create", "rotting@before");
        await cluster.OkAsync("volume", "clone", "rotting@before", "rotting-clone");
        using JsonDocument endpoints = await cluster.JsonAsync("endpoints");
        using var s3 = new AmazonS3Client(
            Endpoint("s3_access_key"),
            Endpoint("s3_secret_key"),
            new AmazonS3Config
            {
                ServiceURL = Endpoint("s3"),
                ForcePathStyle = true,
                AuthenticationRegion = "us-east-1",
                MaxErrorRetry = 0,
            }
        );
        await s3.PutBucketAsync("rotting");
        await s3.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = "rotting",
                Key = "a/key",
                InputStream = new MemoryStream(data),
            }
        );

        string[] osds = ["osd.0", "osd.1", "osd.2"];
        await cluster.OkAsync(["daemon", "stop", .. osds]);
        Array.ForEach(osds, osd => Spoil(Path.Combine(cluster.Data, osd, "block"), data.AsSpan(At, Block)));
        await cluster.OkAsync(["daemon", "start", .. osds]);

        foreach (string volume in (string[])["rotting", "rotting-clone"])
        {
            (await cluster.StorageAsync("volume", "export", volume, shared.TempFile("rotting.raw"))).Expect(1);
        }

        await Assert.ThrowsAnyAsync<AmazonS3Exception>(() =>
            s3.GetObjectAsync(
                new GetObjectRequest
                {
                    BucketName = "rotting",
                    Key = "a/key",
                    ByteRange = new ByteRange(At, At + 9),
                }
            )
        );
        Assert.Equal(data[..At], await disk.ReadAsync(0, At));
        Assert.Equal(data[(At + Block)..], await disk.ReadAsync(At + Block, data.Length - At - Block));
        await WaitForLossesAsync(cluster, "a/key", "rotting", "rotting-clone", "rotting@before");
        string health = (await cluster.StorageAsync("health", "--detail")).Output;
        Assert.Contains($"volume rotting: 4096 bytes at offset {At}", health, StringComparison.Ordinal);

        foreach (string subject in (string[])["volume rotting", "volume volumes/rotting-clone", "bucket rotting"])
        {
            Tool.Result proof = await cluster.StorageAsync(["prove", .. subject.Split(' '), "--now"]);
            Assert.Contains("data is lost", proof.Expect(1).Output, StringComparison.Ordinal);
        }

        await cluster.OkAsync("prove", "volume", "demo", "--now");
        Assert.Matches(
            @"copies:  not verified: .*data is lost in \d+ placement group",
            (await cluster.StorageAsync("status")).Output
        );

        await disk.WriteAsync(At, data[At..(At + Block)]);
        Assert.Equal(data, await disk.ReadAsync(0, data.Length));
        await WaitForLossesAsync(cluster, "a/key", "rotting-clone", "rotting@before");

        await disk.DisconnectAsync();
        await cluster.OkAsync("volume", "rm", "rotting-clone", "--now");
        await cluster.OkAsync("volume", "snapshot", "rm", "rotting@before");
        await WaitForLossesAsync(cluster, "a/key");

        string Endpoint(string name) => endpoints.RootElement.GetProperty(name).GetString()!;
    }

    private static Task WaitForLossesAsync(OwnCluster cluster, params string[] names) =>
        cluster.WaitAsync($"the losses [{string.Join(", ", names)}]", async () =>
        {
            using JsonDocument list = await cluster.JsonAsync("lost", "ls");
            return list
                .RootElement.GetProperty("losses")
                .EnumerateArray()
                .Select(loss =>
                    string.Concat(
                        ((string[])["key", "volume", "state", "offset", "length"]).Select(field =>
                            loss.GetProperty(field)
                        )
                    )
                )
                .SequenceEqual(names.Select(name => $"{name}lost{At}{Block}"));
        });

    private static void Spoil(string path, ReadOnlySpan<byte> block)
    {
        using var file = File.OpenHandle(path, access: FileAccess.ReadWrite);
        byte[] piece = new byte[1 << 20];
        for (long offset = 0; RandomAccess.Read(file, piece, offset) > 0; offset += piece.Length)
        {
            for (int at = 0; at < piece.Length; at += Block)
            {
                if (piece.AsSpan(at).StartsWith(block))
                {
                    RandomAccess.Write(file, [(byte)~block[0]], offset + at);
                }
            }
        }
    }
}
