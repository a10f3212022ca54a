using System.Collections.Concurrent;
using Amazon.S3;
using Amazon.S3.Model;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;
using static Storage.S3.Tests.Kit.BucketSteps;
using RemoteStore = Storage.S3.Replication.RemoteStore;

namespace Storage.S3.Tests;

/// <summary>Copies in another store are checked, known again, and kept as locked as their versions.</summary>
public sealed class RemoteReplicaTests : IAsyncLifetime
{
    private const string Source = "source";
    private const string Target = "target";

    private readonly ConcurrentQueue<(string Request, bool HasMd5)> _heard = new();
    private Func<HttpContext, Task> _before = _ => Task.CompletedTask;
    private S3World _world = null!;
    private S3World _other = null!;
    private WebApplication _server = null!;
    private AmazonS3Client _here = null!;
    private AmazonS3Client _there = null!;

    public async ValueTask InitializeAsync()
    {
        (_world, _other) = (await S3World.CreateAsync(), await S3World.CreateAsync());
        (_here, _there) = (_world.Gateway(), _other.Gateway());
        var gateway = new S3Gateway(_other.Cluster, _other.Options, TimeProvider.System, NullLogger.Instance);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        _server = builder.Build();
        _server.Run(async context =>
        {
            HttpRequest request = context.Request;
            _heard.Enqueue(($"{request.Method} {request.QueryString}", request.Headers.ContainsKey("Content-MD5")));
            await _before(context);
            await gateway.HandleAsync(context);
        });
        await _server.StartAsync();
        await AddStoreAsync("other");
        await _here.MakeVersionedAsync(Source, isLocked: true);
        await _there.MakeVersionedAsync(Target, isLocked: true);
        await _here.WriteAsync(Source, "older");
        await _here.SetReplicationAsync(Source, ("", "other:" + Target));
    }

    public async ValueTask DisposeAsync()
    {
        _here.Dispose();
        _there.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task LocksThatAreSetOrProlongedLaterReachTheCopyOfTheirOwnVersion()
    {
        string old = await _here.WriteAsync(Source, "k", 10);
        await _here.WriteAsync(Source, "k", 20);
        await ReplicateAsync();
        string copy = (await _there.VersionsAsync(Target))[1].VersionId;

        await _here.RetainAsync(Source, "k", ObjectLockRetentionMode.Governance, 2, old);
        await _here.HoldAsync(Source, "k", true, old);
        await ReplicateAsync();
        Assert.Equal(("GOVERNANCE", 2, true), await _there.LocksAsync(Target, "k", copy));

        await _here.RetainAsync(Source, "k", ObjectLockRetentionMode.Compliance, 7, old);
        await _here.HoldAsync(Source, "k", false, old);
        await ReplicateAsync();
        Assert.Equal(("COMPLIANCE", 7, false), await _there.LocksAsync(Target, "k", copy));
        Assert.Equal((null, 0, false), await _there.LocksAsync(Target, "k"));
        Assert.Equal("COMPLETED", await _here.StatusAsync(Source, "k", old));
    }

    [Fact]
    public async Task TheLocksOfTheOtherStoreStay()
    {
        await _here.WriteAsync(Source, "k");
        await ReplicateAsync();
        await _there.RetainAsync(Target, "k", ObjectLockRetentionMode.Governance, 9);
        await _there.HoldAsync(Target, "k", true);
        await _here.RetainAsync(Source, "k", ObjectLockRetentionMode.Governance, 1);
        await _here.HoldAsync(Source, "k", false);
        await ReplicateAsync();
        Assert.Equal(("GOVERNANCE", 9, true), await _there.LocksAsync(Target, "k"));
    }

    // The versions here are dated a minute back, as if this site had been away since.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ALateVersionDoesNotHideWhatAClientHasWrittenThereSince(bool isMarker)
    {
        var past = new TestClock(TimeSpan.FromMinutes(-1), 1);
        using AmazonS3Client before = _world.ClientOf(
            new S3Gateway(_world.Cluster, _world.Options, past, NullLogger.Instance)
        );
        await (isMarker ? before.DeleteObjectAsync(Source, "k") : (Task)before.WriteAsync(Source, "k", 10));
        await before.WriteAsync(Source, "twice", 11);
        await before.WriteAsync(Source, "twice", 12);
        string theirs = await _there.WriteAsync(Target, "k", 20);
        await ReplicateAsync();

        Assert.Equal(theirs, (await _there.GetObjectMetadataAsync(Target, "k")).VersionId);
        Assert.Equal(12, (await _there.GetObjectMetadataAsync(Target, "twice")).ContentLength);
        if (!isMarker)
        {
            Assert.Equal("FAILED", await _here.StatusAsync(Source, "k"));
        }

        await _here.WriteAsync(Source, "k", 30);
        await ReplicateAsync();
        Assert.Equal(30, (await _there.GetObjectMetadataAsync(Target, "k")).ContentLength);
    }

    [Fact]
    public async Task TheSameBytesWrittenAgainAreAnotherVersionThere()
    {
        await _here.WriteAsync(Source, "k");
        await ReplicateAsync();
        await _here.WriteAsync(Source, "k");
        await _here.RetainAsync(Source, "k", ObjectLockRetentionMode.Compliance, 3);
        await ReplicateAsync();
        Assert.Equal(2, (await _there.VersionsAsync(Target)).Count);
        Assert.Equal(("COMPLIANCE", 3, false), await _there.LocksAsync(Target, "k"));
    }

    [Fact]
    public async Task EveryBodyHasAChecksumAndAnEncryptedVersionArrivesEncrypted()
    {
        InitiateMultipartUploadResponse begun = await _here.InitiateMultipartUploadAsync(
            new InitiateMultipartUploadRequest
            {
                BucketName = Source,
                Key = "k",
                ServerSideEncryptionMethod = ServerSideEncryptionMethod.AES256,
            }
        );
        CompleteMultipartUploadResponse done = await _here.CompleteMultipartUploadAsync(
            new CompleteMultipartUploadRequest
            {
                BucketName = Source,
                Key = "k",
                UploadId = begun.UploadId,
                PartETags =
                [
                    await S3World.PutPartAsync(_here, Source, "k", begun.UploadId, 1, Bytes(5 << 20)),
                    await S3World.PutPartAsync(_here, Source, "k", begun.UploadId, 2, Bytes(7)),
                ],
            }
        );
        await ReplicateAsync();
        await _here.TagAsync(Source, "k", "new");
        await ReplicateAsync();

        GetObjectMetadataResponse copy = await _there.GetObjectMetadataAsync(Target, "k");
        Assert.Equal(
            (done.ETag, "AES256", "REPLICA"),
            (copy.ETag, copy.ServerSideEncryptionMethod?.Value, copy.ReplicationStatus?.Value)
        );
        Assert.Equal(
            [true, true, true],
            _heard.Where(one => one.Request.StartsWith("PUT", StringComparison.Ordinal)).Select(one => one.HasMd5)
        );
    }

    [Fact]
    public async Task ACopyThatTheStoreShowsWithAnotherChecksumIsNotConfirmed()
    {
        _before = context =>
        {
            context.Response.OnStarting(() =>
            {
                context.Response.Headers.ETag = $"\"{new string('a', 32)}\"";
                return Task.CompletedTask;
            });
            return Task.CompletedTask;
        };
        await _here.WriteAsync(Source, "k");
        await ReplicateAsync();
        await ReplicateAsync();
        Assert.Equal("PENDING", await _here.StatusAsync(Source, "k"));
    }

    [Fact]
    public async Task AWrongCopyThatCannotBeRemovedIsNeitherConfirmedNorSentAgain()
    {
        await _there.SetDefaultRetentionAsync(Target, 1);
        await ACopyThatTheStoreShowsWithAnotherChecksumIsNotConfirmed();
        Assert.Single(await _there.VersionsAsync(Target));
    }

    [Fact]
    public async Task AVersionThatWouldHideANewerOneThereSaysFailed()
    {
        string old = (await _here.GetObjectMetadataAsync(Source, "older")).VersionId;
        await _here.WriteAsync(Source, "older", 20);
        await ReplicateAsync();
        await _here.TagAsync(Source, "older", "new", old);
        await ReplicateAsync();
        Assert.Equal("FAILED", await _here.StatusAsync(Source, "older", old));
        Assert.Equal(20, Assert.Single(await _there.VersionsAsync(Target)).Size);

        // It has no copy, so lifecycle rules leave it for as long as a replication rule covers it.
        await _world.StoreLifecycleAsync(
            Source,
            "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
        );
        await _world.RunLifecycleAsync(TimeSpan.FromDays(5));
        Assert.Equal(2, (await _here.VersionsAsync(Source)).Count);
        await _here.DeleteBucketReplicationAsync(new DeleteBucketReplicationRequest { BucketName = Source });
        await _world.RunLifecycleAsync(TimeSpan.FromDays(5));
        Assert.Single(await _here.VersionsAsync(Source));
    }

    [Fact]
    public async Task AVersionThatWaitsIsNeitherMovedNorEndedByLifecycleRules()
    {
        await _here.WriteAsync(Source, "k");
        await _here.WriteAsync(Source, "k");
        await _world.StoreLifecycleAsync(
            Source,
            $"<Prefix>k</Prefix><Transition><Days>1</Days><StorageClass>{S3World.Cold}</StorageClass></Transition>"
                + "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
        );
        Assert.Equal(["STANDARD", "STANDARD"], await ClassesAsync());
        await ReplicateAsync();
        Assert.Equal([S3World.Cold], await ClassesAsync());

        async Task<string[]> ClassesAsync()
        {
            await _world.RunLifecycleAsync(TimeSpan.FromDays(5));
            return
            [
                .. (await _here.VersionsAsync(Source))
                    .Where(one => one.Key == "k")
                    .Select(one => one.StorageClass.Value),
            ];
        }
    }

    [Fact]
    public async Task NothingIsSentToABucketThatKeepsNoVersions()
    {
        // On the world's fast clock, a gateway would stop waiting for the other store's answer within milliseconds.
        using AmazonS3Client patient = _world.ClientOf(
            new S3Gateway(_world.Cluster, _world.Options, TimeProvider.System, NullLogger.Instance)
        );
        await _there.PutBucketAsync("plain");
        Assert.Equal("InvalidRequest", await RefusalAsync(patient.SetReplicationAsync(Source, ("", "other:plain"))));

        await _there.SetVersioningAsync("plain", VersionStatus.Enabled);
        await _here.SetReplicationAsync(Source, ("", "other:plain"));
        await _there.SetVersioningAsync("plain", VersionStatus.Suspended);
        string version = await _here.WriteAsync(Source, "k");
        await _here.DeleteObjectAsync(Source, "k");
        await ReplicateAsync();
        Assert.Equal("PENDING", await _here.StatusAsync(Source, "k", version));
        Assert.Empty(await _there.VersionsAsync("plain"));

        await _there.SetVersioningAsync("plain", VersionStatus.Enabled);
        await ReplicateAsync();
        Assert.Equal("COMPLETED", await _here.StatusAsync(Source, "k", version));
    }

    [Fact]
    public async Task AGatewayThatDiesAtAnyStepMakesNoSecondCopy()
    {
        for (int step = 0; step < 4; step++)
        {
            await _here.WriteAsync(Source, "k", 10 + step);
            var mortal = new MortalClient(_world.Cluster, step, Fate.DiesBefore);
            await new S3Gateway(mortal, _world.Options, TimeProvider.System, NullLogger.Instance).ReplicateOnceAsync(
                Source,
                default
            );
            var next = new S3Gateway(_world.Cluster, _world.Options, new HastyClock(), NullLogger.Instance);
            await UntilAsync(async () =>
            {
                await next.ReplicateOnceAsync(Source, default);
                return await _here.StatusAsync(Source, "k") == "COMPLETED";
            });
        }

        Assert.Equal([13, 12, 11, 10], (await _there.VersionsAsync(Target)).Select(one => (int)one.Size!));
    }

    [Fact]
    public async Task ASilentStoreKeepsNeitherAnotherDestinationNorAnotherBucketWaiting()
    {
        var asked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _before = context =>
        {
            asked.TrySetResult();
            return Task.Delay(Timeout.Infinite, context.RequestAborted);
        };
        await _here.MakeVersionedAsync("near");
        await _here.MakeVersionedAsync("second");
        await _here.SetReplicationAsync(Source, ("", "other:" + Target), ("", "near"));
        await _here.SetReplicationAsync("second", ("", "near"));

        var gateway = new S3Gateway(_world.Cluster, _world.Options, new TestClock(default, 5), NullLogger.Instance);
        await using IAsyncDisposable upkeep = GatewayFixture.Upkeep(gateway);
        using AmazonS3Client client = _world.ClientOf(gateway);
        await client.WriteAsync(Source, "k");
        await asked.Task.WaitAsync(TimeSpan.FromMinutes(1));
        await client.WriteAsync(Source, "k");
        await client.WriteAsync("second", "j");
        await UntilAsync(async () => (await client.VersionsAsync("near")).Count == 3);
        Assert.Equal("PENDING", await client.StatusAsync(Source, "k"));
    }

    [Fact]
    public async Task NoUserReplicatesToWhereAnotherKeepsItsCopies()
    {
        using AmazonS3Client second = _world.Gateway(
            user: await _world.Users().CreateAsync("second", "", "", "", default)
        );
        await second.MakeVersionedAsync("theirs");
        Assert.Equal("AccessDenied", await RefusalAsync(second.SetReplicationAsync("theirs", ("", "other:" + Target))));
        Assert.Equal(
            "InvalidArgument",
            await RefusalAsync(second.SetReplicationAsync("theirs", ("", $"other:a/../{Target}")))
        );
        await second.SetReplicationAsync("theirs", ("", "other:free"));

        await AddStoreAsync("single", isForFirstUser: true);
        await _here.SetReplicationAsync(Source, ("", "single:one"));
        Assert.Equal("InvalidArgument", await RefusalAsync(second.SetReplicationAsync("theirs", ("", "single:two"))));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ARuleKeepsItsBucketThereAlsoWhereNothingHasReservedIt(bool isForFirstUser)
    {
        // As after an upgrade from release 1.3: there is a rule, which has had nothing to send since.
        await new S3Admin(_world.Cluster, _world.Options, TimeProvider.System).RemoveRemoteAsync("other", default);
        await AddStoreAsync("other", isForFirstUser);

        using AmazonS3Client second = await SecondUserAsync();
        Assert.Equal("AccessDenied", await RefusalAsync(second.SetReplicationAsync("theirs", ("", "other:" + Target))));
        await _here.SetReplicationAsync(Source, ("k", "other:" + Target));
    }

    [Fact]
    public async Task AStoresNamesakeGetsNothingUntilARuleHasTakenIt()
    {
        List<string> named = [];
        await new S3Admin(_world.Cluster, _world.Options, TimeProvider.System).RemoveRemoteAsync(
            "other",
            default,
            buckets => Task.FromResult(named = buckets)
        );
        Assert.Equal([Source], named);
        await AddStoreAsync("other", isForFirstUser: true);
        await _here.WriteAsync(Source, "k");
        await ReplicateAsync();
        Assert.Empty(await _there.VersionsAsync(Target));

        await _here.SetReplicationAsync(Source, ("", "other:" + Target));
        await ReplicateAsync();
        Assert.Single(await _there.VersionsAsync(Target));
    }

    [Fact]
    public async Task ASecondNameOfAStoreDoesNotLeadToAnotherUsersCopies()
    {
        using AmazonS3Client second = await SecondUserAsync();
        await AddStoreAsync("twin", isForFirstUser: true);
        Assert.Equal("AccessDenied", await RefusalAsync(second.SetReplicationAsync("theirs", ("", "twin:" + Target))));
        await second.SetReplicationAsync("theirs", ("", "twin:free"));
    }

    [Fact]
    public async Task AKeyThatLeadsOutOfItsBucketIsNotSentToASharedStore()
    {
        // The SDK would resolve the dots itself.
        var index = new Buckets.BucketIndex(Backend.Pool.OfIndex(_world.Cluster, _world.Options, TimeProvider.System));
        var names = new Buckets.BucketNames(Backend.Pool.OfIndex(_world.Cluster, _world.Options, TimeProvider.System));
        Backend.BucketRecord bucket = (await names.ReadAsync(Source, default)).Bucket!;
        foreach (string key in (string[])["a/../../theirs/k", "a/../b", "..b"])
        {
            Buckets.KeyHistory history = await index.ReadAsync(bucket, key, null, default);
            Assert.True(
                await index.TryCommitAsync(bucket, history.Delete("tester", DateTimeOffset.UtcNow), default, default)
            );
        }

        await ReplicateAsync();
        Assert.Equal(2, _heard.Count(one => one.Request.StartsWith("DELETE", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(5L << 30, 1)]
    [InlineData((5L << 30) + 1, 2)]
    [InlineData((15L << 30) - 1, 3)]
    public void DataThatNoStoreTakesAtOnceGoesInSeveralParts(long length, int count)
    {
        long[] parts = [.. Replication.RemoteUpload.Split(length)];
        Assert.Equal((count, length), (parts.Length, parts.Sum()));
        Assert.All(parts, part => Assert.InRange(part, length / count, 5L << 30));
    }

    private async Task<AmazonS3Client> SecondUserAsync()
    {
        AmazonS3Client second = _world.Gateway(user: await _world.Users().CreateAsync("second", "", "", "", default));
        await second.MakeVersionedAsync("theirs");
        return second;
    }

    private ValueTask ReplicateAsync() =>
        new S3Gateway(_world.Cluster, _world.Options, TimeProvider.System, NullLogger.Instance).ReplicateOnceAsync(
            Source,
            default
        );

    private ValueTask AddStoreAsync(string name, bool isForFirstUser = false) =>
        new S3Admin(_world.Cluster, _world.Options, TimeProvider.System).SetRemoteAsync(
            new RemoteStore
            {
                Name = name,
                Endpoint = _server.Urls.First(),
                Region = "us-east-1",
                Keys = _other.User.Keys[0],
                IsForFirstUser = isForFirstUser,
            },
            default
        );

    // Leases run out at once, while the time limits of requests stay real.
    private sealed class HastyClock : TimeProvider
    {
        public override long GetTimestamp() => System.GetTimestamp() * 1000;
    }
}
