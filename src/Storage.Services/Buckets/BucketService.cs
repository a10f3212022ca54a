using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Status;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.Services;

/// <summary>The buckets of all S3 users. Changes are made in the owner's name, so the bucket's policy, its locks and
/// the owner's quota apply. Callers are operators, or have <c>s3 rw</c>.
/// Each refusal is a <see cref="ServiceException"/>.</summary>
public sealed class BucketService
{
    private readonly S3Context _s3;

    internal BucketService(S3Context s3) => _s3 = s3;

    /// <summary>Creates a bucket, unless its owner has it.</summary>
    public Task<BucketChange> CreateAsync(CreateBucketRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string name = S3Fields.Bucket(request.Bucket);
                S3User owner = await _s3.Users.FindAsync(S3Fields.User(request.Owner), cancellation)
                    ?? throw new ServiceException(
                        ErrorCode.NotFound,
                        $"there is no user '{request.Owner}'; see 'storage s3 user ls'."
                    );
                var bucket = new OwnedBucket(name, owner.FullId) { Pool = PoolOf(request.Pool) };
                await _s3.Buckets.CreateAsync(bucket, cancellation);
                return new BucketChange { Bucket = name, Owner = owner.FullId };
            },
            cancellation
        );

    /// <summary>Describes a bucket.</summary>
    public Task<BucketInfo> GetAsync(GetBucketRequest request, Caller caller, CancellationToken cancellation)
    {
        Task<DataHealth?> health = _s3.ReadHealthAsync();
        return _s3.RunAsync(
            caller,
            async () =>
                Describe(await _s3.Buckets.FindAsync(S3Fields.Bucket(request.Bucket), cancellation), await health),
            cancellation
        );
    }

    /// <summary>Lists buckets in the order of their names.</summary>
    public Task<BucketPage> ListAsync(ListBucketsRequest request, Caller caller, CancellationToken cancellation)
    {
        Task<DataHealth?> asked = _s3.ReadHealthAsync();
        return _s3.RunAsync(
            caller,
            async () =>
            {
                int size = Pages.SizeOf(request.PageSize);
                DataHealth? health = await asked;
                List<OwnedBucket> read = await _s3.Buckets.ListAsync(
                    cancellation,
                    S3Fields.After(request.PageToken),
                    size + 1
                );
                (IEnumerable<OwnedBucket> buckets, string next) = S3Fields.Page(read, size, bucket => bucket.Name);
                return new BucketPage
                {
                    Buckets = { buckets.Select(bucket => Describe(bucket, health)) },
                    NextPageToken = next,
                };
            },
            cancellation
        );
    }

    /// <summary>Removes an empty bucket.</summary>
    public Task<BucketChange> RemoveAsync(RemoveBucketRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string name = S3Fields.Bucket(request.Bucket);
                await S3Context.RemoveAsync(request.MustExist, async () =>
                    await _s3.Buckets.RemoveAsync(await _s3.Buckets.FindAsync(name, cancellation), "", cancellation)
                );
                return new BucketChange { Bucket = name };
            },
            cancellation
        );

    /// <summary>Removes an object; a bucket that keeps versions gets a delete marker instead.</summary>
    public Task<BucketChange> RemoveObjectAsync(
        RemoveBucketObjectRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string name = S3Fields.Bucket(request.Bucket);
                string key =
                    request.Key.Length > 0
                        ? S3Fields.Text(request.Key, "a key", 1024)
                        : throw S3Fields.Invalid("the key is empty.");
                bool wasThere = false;
                await S3Context.RemoveAsync(request.MustExist, async () =>
                {
                    OwnedBucket bucket = await _s3.Buckets.FindAsync(name, cancellation);
                    wasThere = await _s3.Buckets.TryRemoveAsync(bucket, key, cancellation);
                });
                return new BucketChange { Bucket = name, ObjectRemoved = wasThere };
            },
            cancellation
        );

    /// <summary>Signs a link to an object with the first key of the bucket's owner. The link stops working when that
    /// key is removed. Whether the object exists is not checked. Only commands and the dashboard use this: callers of
    /// the API can read the keys, and sign links themselves.</summary>
    public Task<string> ShareAsync(ObjectLink link, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                if (link.Lifetime < TimeSpan.FromSeconds(1) || link.Lifetime > ObjectLink.LongestLifetime)
                {
                    throw S3Fields.Invalid("a link works for 1 second to 7 days.");
                }

                // A link without a key would list the whole bucket, and browsers take "." and ".." out of a path.
                if (link.Key.Length == 0 || link.Key.Split('/').Any(part => part is "." or ".."))
                {
                    throw S3Fields.Invalid("a link needs a key that is not empty, and has no part '.' or '..'.");
                }

                OwnedBucket bucket = await _s3.Buckets.FindAsync(S3Fields.Bucket(link.Bucket), cancellation);
                ObjectLink inRegion = link with { Region = KnownSettings.Region.In(_s3.Client.Map, link.Region) };
                return await _s3.Users.FindAsync(bucket.Owner, cancellation) is { Keys: [var keys, ..] }
                    ? inRegion.Sign(keys, DateTimeOffset.UtcNow)
                    : throw new ServiceException(
                        ErrorCode.Refused,
                        $"the bucket's owner {bucket.Owner} has no key to sign a link with: give that user a key."
                    );
            },
            cancellation
        );

    /// <summary>Reads where people reach S3, as the setting <c>s3_public_address</c> says.</summary>
    /// <exception cref="ServiceException">It is not set.</exception>
    public Task<Uri> FindPublicAddressAsync(Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            () =>
                KnownSettings.PublicAddress.In(_s3.Client.Map) is { Length: > 0 } address
                    ? Task.FromResult(new Uri(address))
                    : throw S3Fields.Invalid(
                        "a link needs S3's address: give --endpoint, or run 'storage config set s3 s3_public_address "
                            + "https://HOST:PORT'."
                    ),
            cancellation
        );

    /// <summary>Replaces the limits of a bucket.</summary>
    public Task<S3QuotaChange> SetQuotaAsync(
        SetBucketQuotaRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                S3Quota quota = S3Fields.NewQuotaOf(request.Quota) with { MaxBuckets = null };
                string bucket = S3Fields.Bucket(request.Bucket);
                await caller.BeforeQuotaAsync(
                    _s3.Time,
                    $"bucket {bucket}",
                    quota,
                    async patience => [await _s3.Buckets.CountAsync(bucket, patience)],
                    cancellation
                );
                S3Quota before = await _s3.Admin.SetBucketQuotaAsync(bucket, quota, cancellation);
                S3QuotaChange change = S3Fields.Change(before, quota);
                change.Bucket = request.Bucket;
                return change;
            },
            cancellation
        );

    /// <summary>Chooses the pool for a bucket's new objects of the class STANDARD.</summary>
    public Task<BucketInfo> SetPoolAsync(SetBucketPoolRequest request, Caller caller, CancellationToken cancellation) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string name = S3Fields.Bucket(request.Bucket);
                await _s3.Buckets.SetPoolAsync(name, PoolOf(request.Pool), cancellation);
                return Describe(await _s3.Buckets.FindAsync(name, cancellation));
            },
            cancellation
        );

    /// <summary>Changes a bucket's versioning, its policy or one of its lifecycle rules.</summary>
    public Task<BucketChange> ConfigureAsync(
        ConfigureBucketRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                OwnedBucket bucket = await _s3.Buckets.FindAsync(S3Fields.Bucket(request.Bucket), cancellation);
                OperatorSettings settings = _s3.Buckets.Settings;
                await (
                    request switch
                    {
                        { Versioning: "enabled" or "suspended" } => settings.SetVersioningAsync(
                            bucket,
                            request.Versioning == "enabled",
                            cancellation
                        ),
                        { Dialect: "minio" or "s3" } => settings.SetDialectAsync(
                            bucket,
                            request.Dialect == "minio",
                            cancellation
                        ),
                        { HasDialect: true } => throw S3Fields.Invalid("the dialect is 'minio' or 's3'."),
                        { HasPolicy: true } => settings.SetPolicyAsync(
                            bucket,
                            request.Policy is "" ? null : request.Policy,
                            cancellation
                        ),
                        { Rule: { Id.Length: > 0 } rule } => settings.SetRuleAsync(
                            bucket,
                            S3Fields.Text(rule.Id, "a rule's ID", 255),
                            new ExpiryRule(
                                rule.Prefix is "" ? "" : S3Fields.Text(rule.Prefix, "a prefix", 1024),
                                rule.HasExpireDays ? rule.ExpireDays : null,
                                rule.HasOldVersionDays ? rule.OldVersionDays : null,
                                rule.HasUploadDays ? rule.UploadDays : null
                            ),
                            request.Replace,
                            cancellation
                        ),
                        { RemoveRule.Length: > 0 } => settings.SetRuleAsync(
                            bucket,
                            request.RemoveRule,
                            null,
                            replaces: false,
                            cancellation
                        ),
                        _ => throw S3Fields.Invalid(
                            "give a policy, a rule's ID, or the versioning 'enabled' or 'suspended'."
                        ),
                    }
                );
                return new BucketChange { Bucket = bucket.Name };
            },
            cancellation
        );

    /// <summary>Compares a bucket's counters with its index, and corrects them unless the request only
    /// checks.</summary>
    public Task<BucketCount> RecountAsync(
        RecountBucketRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        _s3.RunAsync(
            caller,
            async () =>
            {
                string name = S3Fields.Bucket(request.Bucket);
                CounterCheck result = request.Check
                    ? await _s3.Buckets.CheckCountersAsync(name, caller.Progress, cancellation)
                    : await _s3.Buckets.RecountAsync(name, caller.Progress, cancellation);
                return new BucketCount
                {
                    Bucket = name,
                    Objects = result.Index.Objects,
                    Bytes = result.Index.Bytes,
                    CountedObjects = result.Counters?.Objects,
                    CountedBytes = result.Counters?.Bytes,
                    Differs = result.Counters is { } counters && counters != result.Index,
                };
            },
            cancellation
        );

    private static string? PoolOf(string text) => text.Length == 0 ? null : S3Fields.Text(text, "a pool's name", 128);

    private BucketInfo Describe(OwnedBucket bucket, DataHealth? health)
    {
        BucketInfo info = Describe(bucket);
        if (health is not null)
        {
            info.Health = health.OfBucket(bucket.Name, _s3.Buckets.PoolsOf(bucket)).Word();
        }

        return info;
    }

    internal static BucketInfo Describe(OwnedBucket bucket)
    {
        var info = new BucketInfo
        {
            Name = bucket.Name,
            Owner = bucket.Owner,
            Created = Times.Text(bucket.Created),
        };
        if (bucket.Pool is { } pool)
        {
            info.Pool = pool;
        }

        if (bucket.HasMinioDialect)
        {
            info.Dialect = "minio";
        }

        if (bucket.Wish != TierWish.Auto)
        {
            info.TierWish = TierWishes.Text(bucket.Wish);
        }

        return info;
    }
}
