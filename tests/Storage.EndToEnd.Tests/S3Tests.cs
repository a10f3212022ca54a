using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class S3Tests(ClusterFixture cluster)
{
    // Version 2, whatever else is installed.
    private const string DebianAws = "/usr/bin/aws";

    [FactWith("aws")]
    public async Task AwsPutsAndGetsAMultipartObjectWhileAnOsdIsKilled()
    {
        await cluster.WholeAsync();
        string file = cluster.TempFile("s3.in");
        string hash = await TestFiles.RandomAsync(file, 64 << 20, 4);
        (await AwsAsync("s3", "mb", "s3://aws")).Expect();
        Task<Tool.Result> copy = AwsAsync("s3", "cp", "--no-progress", file, "s3://aws/big");
        await cluster.KillAsync("osd.1");
        (await copy).Expect();
        (await AwsAsync("s3", "cp", "--no-progress", "s3://aws/big", file + ".back")).Expect();
        Assert.Equal(hash, await TestFiles.HashAsync(file + ".back"));
        await cluster.StartAsync("osd.1");
        await cluster.WaitHealthyAsync();
        (await AwsAsync("s3", "cp", "--no-progress", "s3://aws/big", file + ".back")).Expect();
        Assert.Equal(hash, await TestFiles.HashAsync(file + ".back"));
    }

    [FactWith("rclone")]
    public async Task RcloneSyncsAndChecksATreeWhileAnOsdIsKilled()
    {
        await cluster.WholeAsync();
        string tree = cluster.TempFile("tree");
        Directory.CreateDirectory(Path.Combine(tree, "deep/er"));
        for (int i = 0; i < 40; i++)
        {
            await TestFiles.RandomAsync(
                Path.Combine(tree, i % 2 == 0 ? $"file {i}" : $"deep/er/{i}"),
                (i * 20_000) + 1,
                i
            );
        }

        Task<Tool.Result> sync = RcloneAsync("sync", tree, "s:rclone");
        await cluster.KillAsync("osd.2");
        (await sync).Expect();
        (await RcloneAsync("check", "--download", tree, "s:rclone")).Expect();
        await cluster.StartAsync("osd.2");
        await cluster.WaitHealthyAsync();
        (await RcloneAsync("check", "--download", tree, "s:rclone")).Expect();
    }

    [FactWith("aws")]
    public async Task WrongKeysAreRefusedWithS3Codes()
    {
        Dictionary<string, string> environment = new(cluster.AwsEnvironment) { ["AWS_SECRET_ACCESS_KEY"] = "wrong" };
        Tool.Result wrongSecret = await AwsAsync(environment, "s3", "ls");
        Assert.NotEqual(0, wrongSecret.ExitCode);
        Assert.Contains("SignatureDoesNotMatch", wrongSecret.Error, StringComparison.Ordinal);
        environment["AWS_ACCESS_KEY_ID"] = "AKIANOBODY0000000000";
        Assert.Contains(
            "InvalidAccessKeyId",
            (await AwsAsync(environment, "s3", "ls")).Error,
            StringComparison.Ordinal
        );
    }

    [FactWith(DebianAws)]
    public async Task AwsSyncsATreeBothWays()
    {
        await cluster.WholeAsync();
        string tree = cluster.TempFile("sync");
        Directory.CreateDirectory(Path.Combine(tree, "Größe über alles"));
        foreach (
            (string name, int bytes) in ((string, int)[])
                [
                    ("leer 1", 0),
                    ("leer 2", 0),
                    ("Größe über alles/ä ö.txt", 100),
                    ("Größe über alles/nichts", 0),
                    ("zuletzt", 9 << 20),
                ]
        )
        {
            await TestFiles.RandomAsync(Path.Combine(tree, name), bytes, bytes);
        }

        (await DebianAwsAsync("s3", "mb", "s3://sync")).Expect();
        (
            await DebianAwsAsync(
                "s3",
                "sync",
                "--no-progress",
                "--metadata",
                "sprache=de,ort=a b",
                "--content-disposition",
                "attachment; filename=\"ä.txt\"",
                tree,
                "s3://sync"
            )
        ).Expect();
        (await DebianAwsAsync("s3", "sync", "--no-progress", "s3://sync", tree + ".back")).Expect();
        (await Tool.RunAsync("diff", "-r", tree, tree + ".back")).Expect();
        Assert.Empty((await DebianAwsAsync("s3", "sync", "--no-progress", tree, "s3://sync")).Expect().Output);
    }

    [FactWith(DebianAws)]
    [Trait("Length", "long")]
    public async Task AwsCopiesALargeObjectBetweenBuckets()
    {
        await cluster.WholeAsync();
        string file = cluster.TempFile("copy.in");
        string hash = await TestFiles.RandomAsync(file, 100 << 20, 5);
        (await DebianAwsAsync("s3", "mb", "s3://copy-from")).Expect();
        (await DebianAwsAsync("s3", "mb", "s3://copy-to")).Expect();
        (
            await DebianAwsAsync("s3", "cp", "--no-progress", "--metadata", "colour=blue", file, "s3://copy-from/a")
        ).Expect();
        (await DebianAwsAsync("s3", "cp", "--no-progress", "s3://copy-from/a", "s3://copy-to/b")).Expect();
        (await DebianAwsAsync("s3", "cp", "--no-progress", "s3://copy-to/b", file)).Expect();
        Assert.Equal(hash, await TestFiles.HashAsync(file));
        Assert.Contains(
            "blue",
            (await DebianAwsAsync("s3api", "head-object", "--bucket", "copy-to", "--key", "b")).Expect().Output,
            StringComparison.Ordinal
        );
    }

    [FactWith(Programs.Boto)]
    public async Task BotoGoesOnAfterARefusedUploadAndPresignsAddresses()
    {
        const string Script = """
            import boto3, sys, urllib.request
            from botocore.config import Config
            from botocore.exceptions import ClientError
            s3 = boto3.client("s3", endpoint_url=sys.argv[1], 
                config=Config(retries={"max_attempts": 1}, s3={"addressing_style": "path"}))
            s3.create_bucket(Bucket="boto")
            s3.put_object(Bucket="boto", Key="k", Body=b"content")
            for size in (0, 1, 100):
                try:
                    s3.put_object(Bucket="nosuch", Key="k", Body=b"x" * size)
                    sys.exit("not refused")
                except ClientError as error:
                    assert error.response["Error"]["Code"] == "NoSuchBucket", error
                assert s3.get_object(Bucket="boto", Key="k")["Body"].read() == b"content"
            url = s3.generate_presigned_url("get_object", Params={"Bucket": "boto", "Key": "k"})
            assert "AWSAccessKeyId" in url and urllib.request.urlopen(url).read() == b"content", url
            """;
        await cluster.WholeAsync();
        (await Tool.RunAsync(cluster.AwsEnvironment, "python3", "-c", Script, cluster.S3)).Expect();
    }

    [TheoryWith("aws", "s3cmd", "restic")]
    [Trait("Length", "long")]
    [InlineData(
        "s3cmd",
        """
            s3() { s3cmd -qc /dev/null --no-ssl --region us-east-1 --host "${S3#*//}" --host-bucket "${S3#*//}" "$@"; }
            s3 sync --limit-rate 8m in/ s3://s3cmd/; s3 sync s3://s3cmd/ out/
            """
    )]
    [InlineData(
        "restic",
        """
            export RESTIC_PASSWORD=secret RESTIC_REPOSITORY=s3:$S3/restic RESTIC_CACHE_DIR=$PWD/cache
            restic init; (cd in; restic backup --limit-upload 8000 .); restic check --read-data
            restic restore latest --target out
            """
    )]
    public Task AToolStoresATreeWhileItsGatewayAndAnOsdAreKilled(string bucket, string script) =>
        StoreATreeDuringKillsAsync(bucket, script);

    [FactWith("aws", "s3fs", Programs.Fuse)]
    [Trait("Length", "long")]
    public Task AMountedBucketStoresATreeWhileItsGatewayAndAnOsdAreKilled() =>
        StoreATreeDuringKillsAsync(
            "s3fs",
            """
            mkdir mounted; s3fs s3fs mounted -o "url=$S3,use_path_request_style,retries=20"; trap 'umount mounted' EXIT
            for file in in/*; do cp "$file" mounted; sleep 0.5; done; cp mounted/* out
            """
        );

    private async Task StoreATreeDuringKillsAsync(string bucket, string script)
    {
        await cluster.WholeAsync();
        string folder = cluster.TempFile(bucket);
        Directory.CreateDirectory(Path.Combine(folder, "in"));
        for (int i = 0; i < 16; i++)
        {
            await TestFiles.RandomAsync(Path.Combine(folder, "in", $"file {i:d2}"), 1000 << i, i);
        }

        (await AwsAsync("s3", "mb", "s3://" + bucket)).Expect();
        Task<Tool.Result> tool = Tool.RunAsync(
            new Dictionary<string, string>(cluster.AwsEnvironment) { ["S3"] = cluster.S3 },
            "bash",
            "-ec",
            $"cd '{folder}'; mkdir out\n{script}\ndiff -r in out"
        );
        await cluster.WaitAsync("the first object", async () =>
            tool.IsCompleted || (await AwsAsync("s3", "ls", "s3://" + bucket)).Output.Length > 0
        );
        await cluster.KillAsync("osd.1");
        await cluster.KillAsync("s3.0");
        bool wasRunning = !tool.IsCompleted;
        await cluster.StartAsync("s3.0");
        await cluster.StartAsync("osd.1");
        (await tool).Expect();
        Assert.True(wasRunning, "the tool had ended before the kills");
    }

    private Task<Tool.Result> AwsAsync(params string[] arguments) => AwsAsync(cluster.AwsEnvironment, arguments);

    private Task<Tool.Result> DebianAwsAsync(params string[] arguments) =>
        Tool.RunAsync(cluster.AwsEnvironment, DebianAws, ["--endpoint-url", cluster.S3, .. arguments]);

    private Task<Tool.Result> AwsAsync(IReadOnlyDictionary<string, string> environment, params string[] arguments) =>
        Tool.RunAsync(environment, "aws", ["--endpoint-url", cluster.S3, .. arguments]);

    private Task<Tool.Result> RcloneAsync(params string[] arguments) =>
        Tool.RunAsync(
            new Dictionary<string, string>
            {
                ["RCLONE_CONFIG_S_TYPE"] = "s3",
                ["RCLONE_CONFIG_S_PROVIDER"] = "Other",
                ["RCLONE_CONFIG_S_ENDPOINT"] = cluster.S3,
                ["RCLONE_CONFIG_S_ACCESS_KEY_ID"] = cluster.AccessKey,
                ["RCLONE_CONFIG_S_SECRET_ACCESS_KEY"] = cluster.SecretKey,
                ["RCLONE_CONFIG_S_REGION"] = "us-east-1",
                ["RCLONE_CONFIG_S_FORCE_PATH_STYLE"] = "true",
            },
            "rclone",
            arguments
        );
}
