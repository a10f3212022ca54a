using System.Diagnostics;
using System.Text.Json;
using Amazon.S3;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Backups into a bucket of the cluster's own gateway.</summary>
[Collection(ClusterCollection.Name)]
public sealed class BackupTests(ClusterFixture cluster)
{
    [FactWith("qemu-io", "qemu-img")]
    public async Task AVolumeIsBackedUpWhileItIsWrittenToAndRestoredToAnyPoint()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("64MiB");
        string bucket = await BucketAsync("restored");
        await WriteAsync(volume, "write -P 1 0 20M");
        string first = await BackUpAsync(volume, bucket);
        await WriteAsync(volume, "write -P 2 1M 64k");
        await NextSecondAsync();
        string second = await BackUpAsync(volume, bucket);
        await WriteAsync(volume, "write -P 3 0 64M");
        foreach (
            (string time, string expected) in ((string, string)[])
                [(first, "read -P 1 1M 64k"), (second, "read -P 2 1M 64k")]
        )
        {
            string copy = $"{volume}-{time.Replace(":", "", StringComparison.Ordinal)}";
            (await StorageAsync("volume", "restore", $"{volume}@{time}", copy, "-b", bucket)).Expect();
            await ReadAsync(copy, expected);
            await ReadAsync(copy, "read -P 1 2M 18M");
            await ReadAsync(copy, "read -P 0 20M 44M");
        }

        (await StorageAsync("volume", "backup", "verify", "-b", bucket)).Expect();
        (await StorageAsync("volume", "backup", "rm", $"{volume}@{first}", "-b", bucket)).Expect();
        using JsonDocument left = JsonDocument.Parse(
            (await StorageAsync("volume", "backup", "ls", "-b", bucket, "--json")).Expect().Output
        );
        Assert.Equal(second, Assert.Single(left.RootElement.EnumerateArray()).GetProperty("time").GetString());
        (await StorageAsync("volume", "backup", "verify", volume, "-b", bucket)).Expect();
    }

    [FactWith("qemu-io")]
    [Trait("Length", "long")]
    public async Task ABackupThatIsKilledIsRepeatedAndSendsTheRest()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("512MiB");
        string bucket = await BucketAsync("killed");
        string file = cluster.TempFile("random");
        await TestFiles.RandomAsync(file, 256 << 20, 4);
        (await cluster.StorageAsync("volume", "rm", volume, "--now")).Expect();
        (await cluster.StorageAsync("volume", "import", file, volume)).Expect();
        var start = new ProcessStartInfo(
            Path.Combine(cluster.Root, "cluster/storage"),
            ["--data", cluster.Data, "volume", "backup", "create", volume, "-b", bucket]
        );
        foreach ((string name, string value) in Environment)
        {
            start.Environment[name] = value;
        }

        using (Process killed = Process.Start(start)!)
        {
            await cluster.WaitAsync("a part of the backup", async () => await ChunksAsync(bucket) > 20);
            killed.Kill(entireProcessTree: true);
            await killed.WaitForExitAsync();
        }

        int before = await ChunksAsync(bucket);
        (await StorageAsync("volume", "backup", "create", volume, "-b", bucket)).Expect();
        using JsonDocument backups = JsonDocument.Parse(
            (await StorageAsync("volume", "backup", "ls", "-b", bucket, "--json")).Expect().Output
        );
        long added = Assert.Single(backups.RootElement.EnumerateArray()).GetProperty("added_bytes").GetInt64();
        Assert.InRange(added, 1 << 20, (257 - before + 1L) << 20);
        (await StorageAsync("volume", "restore", volume, volume + "-back", "-b", bucket)).Expect();
        (await cluster.StorageAsync("volume", "export", volume + "-back", file + ".back")).Expect();
        Assert.Equal(await TestFiles.HashAsync(file), await TestFiles.HashAsync(file + ".back"));
    }

    [FactWith("qemu-io")]
    [Trait("Length", "long")]
    public async Task AGroupsVolumesAreBackedUpAtOneTimeAndThenOnlyWhatChanged()
    {
        await cluster.WholeAsync();
        string data = await cluster.VolumeAsync("16MiB");
        string log = await cluster.VolumeAsync("16MiB");
        string bucket = await BucketAsync("grouped");
        (await StorageAsync("volume", "group", "create", "backed-up", data, log)).Expect();
        await WriteAsync(data, "write -P 1 0 8M");
        (await StorageAsync("volume", "group", "backup", "backed-up", "-b", bucket)).Expect();
        await WriteAsync(log, "write -P 2 0 64k");
        await NextSecondAsync();
        using JsonDocument made = JsonDocument.Parse(
            (await StorageAsync("volume", "group", "backup", "backed-up", "-b", bucket, "--json")).Expect().Output
        );
        JsonElement[] backups = [.. made.RootElement.EnumerateArray()];
        Assert.Equal(2, backups.Length);
        Assert.InRange(backups.Sum(backup => backup.GetProperty("read_bytes").GetInt64()), 1, 1 << 20);
        string? time = Assert.Single(backups.Select(backup => backup.GetProperty("time").GetString()).Distinct());
        (await StorageAsync("volume", "restore", $"{log}@{time}", log + "-back", "-b", bucket)).Expect();
        await ReadAsync(log + "-back", "read -P 2 0 64k");
    }

    private IReadOnlyDictionary<string, string> Environment =>
        new Dictionary<string, string>(cluster.AwsEnvironment) { ["AWS_ENDPOINT_URL"] = cluster.S3 };

    private Task<Tool.Result> StorageAsync(params string[] arguments) =>
        Tool.RunAsync(
            Environment,
            Path.Combine(cluster.Root, "cluster/storage"),
            ["--data", cluster.Data, .. arguments]
        );

    // Backups are told apart by the second.
    private Task NextSecondAsync()
    {
        long now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        return cluster.WaitAsync("the next second", () =>
            Task.FromResult(DateTimeOffset.UtcNow.ToUnixTimeSeconds() > now)
        );
    }

    private async Task<string> BucketAsync(string name)
    {
        using AmazonS3Client s3 = cluster.S3Client(cluster.S3);
        await s3.PutBucketAsync(name);
        return $"{name}/some/prefix";
    }

    // Not by a program: on a busy machine a backup is over before one has started.
    private async Task<int> ChunksAsync(string repository)
    {
        using AmazonS3Client s3 = cluster.S3Client(cluster.S3);
        string[] parts = repository.Split('/', 2);
        return (await s3.ListObjectsV2Async(new() { BucketName = parts[0], Prefix = parts[1] + "/chunks/" })).KeyCount
            ?? 0;
    }

    private async Task<string> BackUpAsync(string volume, string bucket)
    {
        using JsonDocument made = JsonDocument.Parse(
            (await StorageAsync("volume", "backup", "create", volume, "-b", bucket, "--json")).Expect().Output
        );
        return Assert.Single(made.RootElement.EnumerateArray()).GetProperty("time").GetString()!;
    }

    private Task WriteAsync(string volume, string command) => ReadAsync(volume, command);

    private async Task ReadAsync(string volume, string command) =>
        Assert.DoesNotContain(
            "failed",
            (await Tool.RunAsync("qemu-io", "-f", "raw", "-c", command, $"{cluster.Nbd}/{volume}")).Expect().Output,
            StringComparison.Ordinal
        );
}
