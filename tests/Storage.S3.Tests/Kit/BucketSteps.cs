using System.Xml.Linq;
using Amazon.S3;
using Amazon.S3.Model;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Settings;
using Xunit;

namespace Storage.S3.Tests.Kit;

/// <summary>Steps that tests of versions, lifecycle rules, quotas and replication share.</summary>
internal static class BucketSteps
{
    internal static async Task MakeVersionedAsync(this AmazonS3Client client, string bucket, bool isLocked = false)
    {
        await client.PutBucketAsync(
            new PutBucketRequest { BucketName = bucket, ObjectLockEnabledForBucket = isLocked }
        );
        await client.SetVersioningAsync(bucket, VersionStatus.Enabled);
    }

    internal static Task SetVersioningAsync(this AmazonS3Client client, string bucket, VersionStatus status) =>
        client.PutBucketVersioningAsync(
            new PutBucketVersioningRequest
            {
                BucketName = bucket,
                VersioningConfig = new() { Status = status },
            }
        );

    internal static Task SetDefaultRetentionAsync(this AmazonS3Client client, string bucket, int days) =>
        client.PutObjectLockConfigurationAsync(
            new PutObjectLockConfigurationRequest
            {
                BucketName = bucket,
                ObjectLockConfiguration = new()
                {
                    ObjectLockEnabled = ObjectLockEnabled.Enabled,
                    Rule = new()
                    {
                        DefaultRetention = new() { Mode = ObjectLockRetentionMode.Compliance, Days = days },
                    },
                },
            }
        );

    /// <summary>Writes an object of random bytes, and returns its version.</summary>
    internal static async Task<string> WriteAsync(
        this AmazonS3Client client,
        string bucket,
        string key,
        int length = 10,
        Action<PutObjectRequest>? change = null
    )
    {
        var request = new PutObjectRequest
        {
            BucketName = bucket,
            Key = key,
            InputStream = new MemoryStream(Bytes(length)),
        };
        change?.Invoke(request);
        return (await client.PutObjectAsync(request)).VersionId;
    }

    /// <summary>Random bytes; the same for the same length.</summary>
    internal static byte[] Bytes(int length)
    {
        var bytes = new byte[length];
        new Random(length).NextBytes(bytes);
        return bytes;
    }

    internal static async Task<List<S3ObjectVersion>> VersionsAsync(this AmazonS3Client client, string bucket) =>
        (await client.ListVersionsAsync(bucket)).Versions ?? [];

    internal static async Task<string> RefusalAsync(Task request) =>
        (await Assert.ThrowsAnyAsync<AmazonS3Exception>(() => request)).ErrorCode;

    /// <summary>Stores a setting without checking it, as an earlier release may have done.</summary>
    internal static async Task StoreSettingAsync(
        this S3World world,
        string bucket,
        string name,
        string root,
        string content
    )
    {
        var store = new BucketStore(
            Pool.OfIndex(world.Cluster, world.Options, TimeProvider.System),
            world.Options,
            TimeProvider.System
        );
        string text = $"<{root} xmlns=\"{S3Xml.Namespace}\">{content}</{root}>";
        await store.ChangeAsync(
            await store.FindNowAsync(bucket, default),
            settings => settings.With(name, text),
            default
        );
    }

    /// <summary>Gives a bucket a replication rule for each prefix and destination (BUCKET or REMOTE:BUCKET).</summary>
    internal static Task SetReplicationAsync(
        this AmazonS3Client client,
        string bucket,
        params (string Prefix, string Place)[] rules
    ) =>
        client.PutBucketReplicationAsync(
            new PutBucketReplicationRequest
            {
                BucketName = bucket,
                Configuration = new()
                {
                    Role = "arn:aws:iam::1:role/any",
                    Rules =
                    [
                        .. rules.Select(rule => new ReplicationRule
                        {
                            Status = ReplicationRuleStatus.Enabled,
                            Filter = new() { Prefix = rule.Prefix },
                            DeleteMarkerReplication = new() { Status = DeleteMarkerReplicationStatus.Enabled },
                            Destination = new()
                            {
                                BucketArn =
                                    (
                                        rule.Place.Contains(':', StringComparison.Ordinal)
                                            ? "arn:aws:s3::"
                                            : "arn:aws:s3:::"
                                    ) + rule.Place,
                            },
                        }),
                    ],
                },
            }
        );

    internal static async Task<string?> StatusAsync(
        this AmazonS3Client client,
        string bucket,
        string key,
        string? version = null
    ) => (await client.GetObjectMetadataAsync(bucket, key, version)).ReplicationStatus?.Value;

    internal static Task TagAsync(
        this AmazonS3Client client,
        string bucket,
        string key,
        string value,
        string? version = null
    ) =>
        client.PutObjectTaggingAsync(
            new PutObjectTaggingRequest
            {
                BucketName = bucket,
                Key = key,
                VersionId = version,
                Tagging = new() { TagSet = [new Tag { Key = "tag", Value = value }] },
            }
        );

    internal static Task RetainAsync(
        this AmazonS3Client client,
        string bucket,
        string key,
        ObjectLockRetentionMode mode,
        int days,
        string? version = null
    ) =>
        client.PutObjectRetentionAsync(
            new PutObjectRetentionRequest
            {
                BucketName = bucket,
                Key = key,
                VersionId = version,
                BypassGovernanceRetention = true,
                Retention = new() { Mode = mode, RetainUntilDate = DateTime.UtcNow.AddDays(days) },
            }
        );

    internal static Task HoldAsync(
        this AmazonS3Client client,
        string bucket,
        string key,
        bool isOn,
        string? version = null
    ) =>
        client.PutObjectLegalHoldAsync(
            new PutObjectLegalHoldRequest
            {
                BucketName = bucket,
                Key = key,
                VersionId = version,
                LegalHold = new() { Status = isOn ? ObjectLockLegalHoldStatus.On : ObjectLockLegalHoldStatus.Off },
            }
        );

    /// <summary>The mode of a version's retention, its days from now, and whether it is under legal hold.</summary>
    internal static async Task<(string? Mode, int Days, bool IsHeld)> LocksAsync(
        this AmazonS3Client client,
        string bucket,
        string key,
        string? version = null
    )
    {
        GetObjectMetadataResponse head = await client.GetObjectMetadataAsync(bucket, key, version);
        return (
            head.ObjectLockMode?.Value,
            (int)Math.Round((head.ObjectLockRetainUntilDate - DateTime.UtcNow)?.TotalDays ?? 0),
            head.ObjectLockLegalHoldStatus == ObjectLockLegalHoldStatus.On
        );
    }

    /// <summary>Waits up to a minute until something holds.</summary>
    internal static async Task UntilAsync(Func<Task<bool>> holds)
    {
        for (long end = Environment.TickCount64 + 60_000; !await holds(); await Task.Delay(20))
        {
            Assert.True(Environment.TickCount64 < end, "it did not come about");
        }
    }

    /// <summary>Lets a new gateway send what a bucket has to replicate.</summary>
    internal static ValueTask ReplicateAsync(this S3World world, string bucket, IObjectClient? client = null) =>
        new S3Gateway(
            client ?? world.Cluster,
            world.Options,
            new TestClock(default, 50),
            NullLogger.Instance
        ).ReplicateOnceAsync(bucket, default);

    /// <summary>Stores one lifecycle rule without checking it.</summary>
    internal static Task StoreLifecycleAsync(this S3World world, string bucket, string rule) =>
        world.StoreSettingAsync(
            bucket,
            "lifecycle",
            "LifecycleConfiguration",
            $"<Rule><ID>r</ID><Status>Enabled</Status>{rule}</Rule>"
        );

    /// <summary>Checks one lifecycle rule as a request's is checked, and returns the text that would be
    /// stored.</summary>
    internal static string CheckLifecycle(string rule) =>
        SettingTable.Check(
            "lifecycle",
            XElement.Parse(
                $"<LifecycleConfiguration><Rule><Status>Enabled</Status>{rule}</Rule></LifecycleConfiguration>"
            ),
            BucketSettings.None
        );
}
