using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>
/// Every change of several steps, ended after each of them by the death of its gateway: another gateway finds what was
/// acknowledged, the same request succeeds there, and nothing stays behind.
/// </summary>
public sealed class InterruptedChangeTests
{
    private const string Bucket = "photos";
    private const string Old = "old";
    private const string New = "new";

    // Objects with data of their own, and objects in the index.
    private static readonly int[] s_smallObjectBytes = [-1, 1 << 10];

    private static readonly Dictionary<string, Change> s_changes = new()
    {
        ["create a bucket"] = new Change { Run = run => run.Client.PutBucketAsync("fresh"), Finally = CheckFreshAsync },
        ["remove a bucket"] = new Change
        {
            Prepare = run => run.Client.PutBucketAsync("fresh"),
            Run = run => run.Client.DeleteBucketAsync("fresh"),
            Again = "NoSuchBucket",
            Finally = async run =>
                Assert.DoesNotContain((await run.Client.ListBucketsAsync()).Buckets, bucket =>
                    bucket.BucketName == "fresh"
                ),
        },
        ["put an object"] = new Change
        {
            Key = "another",
            Before = null,
            After = New,
            Run = run => PutAsync(run, "another", New),
        },
        ["put an empty object"] = new Change
        {
            Key = "another",
            Before = null,
            After = "",
            Run = run => PutAsync(run, "another", ""),
        },
        ["replace an object"] = new Change { Run = run => PutAsync(run, "key", New), After = New },
        ["remove an object"] = new Change { Run = run => run.Client.DeleteObjectAsync(Bucket, "key"), After = null },
        ["copy an object"] = new Change
        {
            Key = "copy",
            Before = null,
            After = Old,
            Run = run => run.Client.CopyObjectAsync(Bucket, "key", Bucket, "copy"),
        },
        ["begin an upload"] = new Change { Run = run => run.Client.InitiateMultipartUploadAsync(Bucket, "key") },
        ["upload a part"] = new Change { Prepare = BeginAsync, Run = PartAsync },
        ["replace a part"] = new Change { Prepare = BeginWithPartAsync, Run = PartAsync },
        ["complete an upload"] = new Change
        {
            After = New,
            Prepare = BeginWithPartAsync,
            Run = CompleteAsync,
        },
        ["abort an upload"] = new Change
        {
            Again = "NoSuchUpload",
            Prepare = BeginWithPartAsync,
            Run = run => run.Client.AbortMultipartUploadAsync(Bucket, "key", run.Upload),
        },
        ["put a version"] = new Change
        {
            After = New,
            Prepare = run => TurnAsync(run, VersionStatus.Enabled),
            Run = run => PutAsync(run, "key", New),
            Finally = run => ExpectOldVersionAsync(run),
        },
        ["hide an object"] = new Change
        {
            After = null,
            Prepare = run => TurnAsync(run, VersionStatus.Enabled),
            Run = run => run.Client.DeleteObjectAsync(Bucket, "key"),
            Finally = run => ExpectOldVersionAsync(run),
        },
        ["bring an object back"] = new Change
        {
            Before = null,
            Prepare = async run =>
            {
                await TurnAsync(run, VersionStatus.Enabled);
                run.Version = (await run.Client.DeleteObjectAsync(Bucket, "key")).VersionId;
            },
            Run = run => run.Client.DeleteObjectAsync(Bucket, "key", run.Version),
        },
        ["remove the newest version"] = new Change
        {
            Before = New,
            Prepare = async run =>
            {
                await TurnAsync(run, VersionStatus.Enabled);
                run.Version = (await PutAsync(run, "key", New)).VersionId;
            },
            Run = run => run.Client.DeleteObjectAsync(Bucket, "key", run.Version),
        },
        ["replace the version null"] = new Change
        {
            Before = "between",
            After = New,
            Prepare = async run =>
            {
                await TurnAsync(run, VersionStatus.Enabled);
                await PutAsync(run, "key", "between");
                await TurnAsync(run, VersionStatus.Suspended);
            },
            Run = run => PutAsync(run, "key", New),
        },
        ["complete an upload of a version"] = new Change
        {
            After = New,
            Prepare = async run =>
            {
                await TurnAsync(run, VersionStatus.Enabled);
                await BeginWithPartAsync(run);
            },
            Run = CompleteAsync,
            Finally = run => ExpectOldVersionAsync(run),
        },
        ["move to another storage class"] = new Change
        {
            Prepare = run =>
                run.Client.PutLifecycleConfigurationAsync(
                    new PutLifecycleConfigurationRequest
                    {
                        BucketName = Bucket,
                        Configuration = new LifecycleConfiguration { Rules = [StorageClassTests.ToCold(1)] },
                    }
                ),
            Run = run => run.World.RunLifecycleAsync(TimeSpan.FromDays(3), run.Process).AsTask(),
            Finally = async run =>
                Assert.Equal(
                    S3World.Cold,
                    (await run.World.Gateway().GetObjectMetadataAsync(Bucket, "key")).StorageClass?.Value
                ),
        },
        ["give the index more shards"] = new Change
        {
            Prepare = async run =>
            {
                await TurnAsync(run, VersionStatus.Enabled);
                for (int i = 0; i < 12; i++)
                {
                    await PutAsync(run, $"more/{i}", Old);
                }

                await BeginWithPartAsync(run);
            },
            Run = run => run.World.ReshardAsync(Bucket, default, run.Process).AsTask(),
            Finally = async run =>
            {
                await run.World.ReshardAsync(Bucket, TimeSpan.FromHours(2)); // ends what died
                await run.World.ReshardAsync(Bucket, TimeSpan.FromHours(2));
                Assert.Contains(run.World.Cluster.Names(1), name => name.Split('.').Length == 4);
                run.Client = run.World.Gateway();
                await PutAsync(run, "more/0", New);
                Assert.Equal(14, (await run.Client.ListObjectsAsync(Bucket)).S3Objects.Count);
                await CompleteAsync(run);
                await run.Client.DeleteObjectAsync(Bucket, "key");
                await PutAsync(run, "key", Old);
            },
        },
        ["create a user"] = new Change
        {
            Run = run => run.World.Users(run.Process).CreateAsync("alice", "", "", "", default).AsTask(),
            Again = "exists",
        },
        ["remove a user"] = new Change
        {
            Prepare = run => run.World.Users().CreateAsync("alice", "", "", "", default).AsTask(),
            Run = run => run.World.Users(run.Process).RemoveAsync("alice", default).AsTask(),
            Finally = async run => Assert.Null(await run.World.Users().FindAsync("alice", default)),
        },
        ["collect garbage"] = new Change
        {
            After = New,
            Before = New,
            Prepare = async run =>
            {
                await BeginWithPartAsync(run);
                await run.Client.AbortMultipartUploadAsync(Bucket, "key", run.Upload);
                await BeginAsync(run);
                await PutAsync(run, "key", New);
                await run.Client.PutBucketAsync("fresh");
                await run.Client.DeleteBucketAsync("fresh");
            },
            Run = run => run.World.CollectAsync(TimeSpan.FromDays(8), run.Process).AsTask(),
        },
    };

    public static TheoryData<string> Names => [.. s_changes.Keys];

    [Theory]
    [Sweep]
    [MemberData(nameof(Names))]
    public async Task AnyStepMayBeTheLast(string name)
    {
        Change change = s_changes[name];
        foreach (
            Fate fate in Effort.IsFull ? [Fate.DiesBefore, Fate.DiesAfter, Fate.GivenUp] : (Fate[])[Fate.DiesAfter]
        )
        {
            foreach (int smallObjectBytes in s_smallObjectBytes)
            {
                int step = 0;
                while (await RunAsync(change, step, fate, smallObjectBytes))
                {
                    step += Effort.Stride(3);
                }

                Assert.True(step > 0, "the change writes nothing");
            }
        }
    }

    [Trait("Length", "long")]
    [Theory]
    [MemberData(nameof(Names))]
    public async Task AStepThatIsCarriedOutTwiceDoesNotStandInItsOwnWay(string name)
    {
        foreach (int smallObjectBytes in s_smallObjectBytes)
        {
            int step = 0;
            while (await RunAsync(s_changes[name], step, Fate.Repeated, smallObjectBytes))
            {
                step++;
            }
        }
    }

    // Returns false once the change has fewer steps than that.
    private static async Task<bool> RunAsync(Change change, int step, Fate fate, int smallObjectBytes)
    {
        S3World world = await S3World.CreateAsync(smallObjectBytes);
        var run = new ChangeRun
        {
            World = world,
            Client = world.Gateway(),
            Process = world.Cluster,
        };
        await run.Client.PutBucketAsync(Bucket);
        await PutAsync(run, "key", Old);
        await PutAsync(run, "kept", "kept");
        await change.Prepare(run);

        var mortal = new MortalClient(world.Cluster, step, fate);
        (run.Client, run.Process) = (world.Gateway(mortal), mortal);
        try
        {
            await change.Run(run);
        }
        catch (Exception error)
            when (fate != Fate.Repeated
                && mortal.IsReached
                && error is AmazonServiceException or AmazonClientException or ObjectDisposedException or S3Exception
            )
        {
            // The gateway is dead or has given up, and its client does not know what became of the request.
        }

        (run.Client, run.Process) = (world.Gateway(), world.Cluster);
        await CheckAsync(run, change, fate == Fate.Repeated ? [change.After] : [change.Before, change.After]);
        if (fate != Fate.Repeated)
        {
            try
            {
                await change.Run(run);
            }
            catch (Exception error)
                when (change.Again is { } again
                    && (
                        (error as AmazonS3Exception)?.ErrorCode == again
                        || (error as InvalidOperationException)?.Message.Contains(again, StringComparison.Ordinal)
                            == true
                    )
                )
            {
                // The first request did all of it.
            }
        }

        await CheckAsync(run, change, [change.After]);
        await change.Finally(run);
        await world.CollectAllAsync();
        run.Client = world.Gateway();
        await CheckAsync(run, change, [change.After]);
        LeakCheck.Run(world.Cluster);
        return mortal.IsReached;
    }

    private static async Task CheckAsync(ChangeRun run, Change change, string?[] allowed)
    {
        string? found = await S3World.ReadAsync(run.Client, Bucket, change.Key);
        Assert.Contains(found, allowed);
        Assert.Equal("kept", await S3World.ReadAsync(run.Client, Bucket, "kept"));
        List<S3Object> listed = (
            await run.Client.ListObjectsV2Async(new ListObjectsV2Request { BucketName = Bucket })
        ).S3Objects
            ?? [];
        Assert.Equal(found is not null, listed.Exists(item => item.Key == change.Key));
        Assert.Contains(listed, item => item.Key == "kept");
        Assert.Contains((await run.Client.ListBucketsAsync()).Buckets, bucket => bucket.BucketName == Bucket);
    }

    private static async Task CheckFreshAsync(ChangeRun run)
    {
        Assert.Contains((await run.Client.ListBucketsAsync()).Buckets, bucket => bucket.BucketName == "fresh");
        await run.Client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = "fresh",
                Key = "k",
                ContentBody = New,
            }
        );
        Assert.Equal(New, await S3World.ReadAsync(run.World.Gateway(), "fresh", "k"));
    }

    private static Task CompleteAsync(ChangeRun run) =>
        run.Client.CompleteMultipartUploadAsync(
            new CompleteMultipartUploadRequest
            {
                BucketName = Bucket,
                Key = "key",
                UploadId = run.Upload,
                PartETags = [run.Part!],
            }
        );

    private static Task TurnAsync(ChangeRun run, VersionStatus status) =>
        run.Client.PutBucketVersioningAsync(
            new PutBucketVersioningRequest
            {
                BucketName = Bucket,
                VersioningConfig = new S3BucketVersioningConfig { Status = status },
            }
        );

    private static async Task ExpectOldVersionAsync(ChangeRun run)
    {
        using GetObjectResponse got = await run.World.Gateway().GetObjectAsync(Bucket, "key", "null");
        using var reader = new StreamReader(got.ResponseStream);
        Assert.Equal(Old, await reader.ReadToEndAsync());
    }

    private static Task<PutObjectResponse> PutAsync(ChangeRun run, string key, string content) =>
        run.Client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = Bucket,
                Key = key,
                ContentBody = content,
            }
        );

    private static async Task BeginAsync(ChangeRun run) =>
        run.Upload = (await run.Client.InitiateMultipartUploadAsync(Bucket, "key")).UploadId;

    private static async Task PartAsync(ChangeRun run) =>
        run.Part = await S3World.PutPartAsync(run.Client, Bucket, "key", run.Upload, 1, "new"u8.ToArray());

    private static async Task BeginWithPartAsync(ChangeRun run)
    {
        await BeginAsync(run);
        await PartAsync(run);
    }

    private sealed class ChangeRun
    {
        public required S3World World { get; init; }

        /// <summary>Of the gateway that lives at the time.</summary>
        public required AmazonS3Client Client { get; set; }

        /// <summary>That gateway's way to the cluster.</summary>
        public required Storage.Client.IObjectClient Process { get; set; }

        public string Upload { get; set; } = "";

        public string Version { get; set; } = "";

        public PartETag? Part { get; set; }
    }

    private sealed record Change
    {
        public Func<ChangeRun, Task> Prepare { get; init; } = _ => Task.CompletedTask;

        public required Func<ChangeRun, Task> Run { get; init; }

        /// <summary>The object that changes, with its content before and after; null if there is none.</summary>
        public string Key { get; init; } = "key";

        public string? Before { get; init; } = Old;

        public string? After { get; init; } = Old;

        /// <summary>How the request is refused if it has been carried out before.</summary>
        public string? Again { get; init; }

        public Func<ChangeRun, Task> Finally { get; init; } = _ => Task.CompletedTask;
    }
}
