using System.Security.Cryptography;
using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>
/// Data that a released build wrote, and was killed over, opens whole. tests/released/make made the folders; NAME.sums
/// says what must be read.
/// </summary>
[Collection(ClusterCollection.Name)]
public sealed class ReleasedDataTests(ClusterFixture cluster)
{
    private const int Ports = 11000; // the folders name them
    private const int Compared = 8 << 20;
    private const int GrownSize = 20 << 20;
    private const int Piece = 1 << 20;

    [FactWith("aws", "nbdcopy", "nfs-cp", "python:boto3")]
    public Task ThatOfTheLastReleaseOpensWholeAndTakesWrites() => OpensWholeAndTakesWritesAsync(6);

    [TheoryWith("aws", "nbdcopy", "python:boto3")]
    [Trait("Length", "long")]
    [InlineData(1)]
    [InlineData(4)]
    [InlineData(5)]
    public Task ThatOfOlderReleasesOpensWholeAndTakesWrites(int level) => OpensWholeAndTakesWritesAsync(level);

    private async Task OpensWholeAndTakesWritesAsync(int level)
    {
        string release = $"v{level}";
        string packed = Path.Combine(cluster.Root, "tests/released", release);
        (await Tool.RunAsync("tar", "-C", cluster.Folder, "-xJf", packed + ".tar.xz")).Expect();
        await using OwnCluster own = OwnCluster.At(cluster, release, Ports);
        (await own.UpAgainAsync()).Expect();
        string tree = cluster.TempFile(release + ".objects");
        (await AwsAsync(own, "s3", "sync", "--no-progress", "s3://photos", tree)).Expect();
        string plain = cluster.TempFile(release + ".plain");
        await own.OkAsync("object", "get", "plain", plain, "--pool", "squeezed");
        int compared = 0;
        foreach (string line in await File.ReadAllLinesAsync(packed + ".sums"))
        {
            string[] parts = line.Split(' ', 3);
            string found = parts[1] switch
            {
                "volume" => await HashVolumeAsync(own, parts[2]),
                "object" => await TestFiles.HashAsync(Path.Combine(tree, parts[2])),
                "plain" => await TestFiles.HashAsync(plain),
                _ => throw new InvalidDataException(line),
            };
            Assert.True(
                parts[0].Equals(found, StringComparison.OrdinalIgnoreCase),
                $"{parts[1]} {parts[2]} has changed"
            );
            compared++;
        }

        Assert.True(compared > 30, $"only {compared} things were compared");
        if (level == 1)
        {
            await ShowsWhatItHoldsAsync(own);
            await GoesOnAsync(own);
        }
        else
        {
            await FeaturesAsync("check", own, level);
            await FeaturesAsync("go-on", own, level);
        }

        await FinishesTheUpgradeAsync(own, level);
        if (level > 1)
        {
            await FeaturesAsync("check", own, level); // finishing has rewritten or copied some of the records
        }
    }

    // Clones, groups, trash, encryption, backups, streams of changes; versions, locks, replication, IAM; codes, tiers.
    private async Task FeaturesAsync(string mode, OwnCluster own, int level) =>
        (
            await Tool.RunAsync(
                Path.Combine(cluster.Root, "tests/released/features"),
                mode,
                cluster.Root,
                own.Data,
                $"{level}"
            )
        ).Expect();

    // Twice the same text, in a volume and in an object: whole blocks, and compressed on the disks.
    private static async Task ShowsWhatItHoldsAsync(OwnCluster own)
    {
        const int Text = 3_000_000;
        const int Block = 4096;
        using JsonDocument pools = await own.JsonAsync("pool", "ls");
        JsonElement pool = pools
            .RootElement.GetProperty("pools")
            .EnumerateArray()
            .Single(pool => pool.GetProperty("name").GetString() == "squeezed");
        Assert.Equal(0, pool.GetProperty("unreported_pgs").GetInt32());
        long stored = pool.GetProperty("stored_bytes").GetInt64();
        Assert.Equal(2 * ((Text + Block - 1) / Block * Block), stored);
        Assert.InRange(pool.GetProperty("used_bytes").GetInt64(), Block, (3 * stored) - 1);
    }

    // What the older build began goes on: writes, snapshots, an upload, a bucket's removal.
    private async Task GoesOnAsync(OwnCluster own)
    {
        byte[] block = new byte[4096];
        new Random(1).NextBytes(block);
        using (NbdClient client = await NbdClient.ConnectAsync(own.NbdPort, "demo"))
        {
            await client.WriteAsync(8192, block);
            Assert.Equal(block, await client.ReadAsync(8192, block.Length));
        }

        await own.OkAsync("volume", "snapshot", "rm", "demo@first");
        await own.OkAsync("volume", "snapshot", "create", "demo@third");
        using JsonDocument uploads = JsonDocument.Parse(
            (await AwsAsync(own, "s3api", "list-multipart-uploads", "--bucket", "photos", "--output", "json"))
                .Expect()
                .Output
        );
        JsonElement upload = Assert.Single(uploads.RootElement.GetProperty("Uploads").EnumerateArray());
        string id = upload.GetProperty("UploadId").GetString()!;
        (
            await AwsAsync(
                own,
                "s3api",
                "abort-multipart-upload",
                "--bucket",
                "photos",
                "--key",
                "unfinished",
                "--upload-id",
                id
            )
        ).Expect();
        (await AwsAsync(own, "s3", "rb", "s3://empty")).Expect();
        (await AwsAsync(own, "s3", "rm", "s3://photos/none")).Expect();
        Tool.Result full = await AwsAsync(own, "s3", "rb", "s3://photos");
        Assert.Contains("BucketNotEmpty", full.Error, StringComparison.Ordinal);
        (await AwsAsync(own, "s3", "cp", "--no-progress", "s3://photos/again", "-")).Expect();
    }

    private async Task FinishesTheUpgradeAsync(OwnCluster own, int level)
    {
        Assert.Equal(level, await LevelAsync());
        await own.OkAsync("cluster", "finish-upgrade");
        (await own.DownAsync()).Expect();
        (await own.UpAgainAsync()).Expect();
        Assert.True(await LevelAsync() > level);
        (await AwsAsync(own, "s3", "cp", "--no-progress", "s3://photos/again", "-")).Expect();

        async Task<int> LevelAsync()
        {
            using JsonDocument map = await own.JsonAsync("mon", "dump");
            return map.RootElement.GetProperty("format_level").GetInt32();
        }
    }

    private static async Task<string> HashVolumeAsync(OwnCluster own, string name)
    {
        using NbdClient client = await NbdClient.ConnectAsync(own.NbdPort, name);
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        int length = name == "grown" ? GrownSize : Compared;
        for (int at = 0; at < length; at += Piece)
        {
            hash.AppendData(await client.ReadAsync(at, Piece));
        }

        return Convert.ToHexString(hash.GetHashAndReset());
    }

    private async Task<Tool.Result> AwsAsync(OwnCluster own, params string[] arguments)
    {
        using JsonDocument endpoints = await own.JsonAsync("endpoints");
        Dictionary<string, string> environment = new(cluster.AwsEnvironment)
        {
            ["AWS_ACCESS_KEY_ID"] = endpoints.RootElement.GetProperty("s3_access_key").GetString()!,
            ["AWS_SECRET_ACCESS_KEY"] = endpoints.RootElement.GetProperty("s3_secret_key").GetString()!,
        };
        return await Tool.RunAsync(
            environment,
            "aws",
            ["--endpoint-url", endpoints.RootElement.GetProperty("s3").GetString()!, .. arguments]
        );
    }
}
