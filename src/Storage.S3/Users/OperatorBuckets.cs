using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Iam;
using Storage.S3.Kms;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Replication;
using Storage.S3.Settings;
using Storage.S3.Sns;

namespace Storage.S3.Users;

/// <summary>A bucket and its owner's id.</summary>
public sealed record OwnedBucket(string Name, string Owner, DateTimeOffset Created = default)
{
    /// <summary>The name of the bucket's own pool, or its id if it was removed; null if it has none.</summary>
    public string? Pool { get; init; }

    /// <summary>Names its data objects; empty unless the bucket was read from the cluster.</summary>
    public string Id { get; init; } = "";

    /// <summary>The <see cref="S3User.Incarnation"/> of its owner.</summary>
    public long OwnerIncarnation { get; init; }

    /// <summary>In which tier its data should lie.</summary>
    public TierWish Wish { get; init; }

    /// <summary>Whether it treats keys and metadata as MinIO does.</summary>
    public bool HasMinioDialect { get; init; }

    /// <summary>Names its wish in the cluster map.</summary>
    public WishSubject WishSubject => new(WishKind.Bucket, 0, Id);
}

/// <summary>An object, or without a size a folder.</summary>
public sealed record ListedObject(string Key, long? Size, string Modified);

/// <summary>
/// Buckets for an operator, who has the cluster's own rights and needs no key. Requests are made in the
/// owner's name: locks, policies, quotas and versions apply. What is refused is an <see cref="IOException"/> with S3's
/// message, a <see cref="FileNotFoundException"/> for status 404. Safe for concurrent use.
/// </summary>
public sealed class OperatorBuckets(IObjectClient client, TimeProvider time, ILogger logger)
{
    private const int BucketsAtOnce = 8;

    private static readonly S3Options s_options = new() { MemoryBytes = 32 << 20 };

    private readonly OwnerRequests _requests = NewRequests(client, client.TimeOn(time), logger);
    private readonly Pool _index = Pool.OfIndex(client, s_options, time).For(DataUsage.Background);

    /// <summary>The users of S3.</summary>
    public UserStore Users { get; } = new(client, s_options, time);

    /// <summary>Changes versioning, policies and lifecycle rules.</summary>
    public OperatorSettings Settings =>
        field ??= new(_requests, new IamService(client, s_options, _index.Time).Callers);

    /// <summary>The pool of users and indexes; null if the cluster has no S3.</summary>
    public long? IndexPool => client.Map?.FindPool(s_options.IndexPool)?.Id;

    /// <summary>The name of the pool for the objects of buckets that have no pool of their own.</summary>
    public string DefaultPool => StorageClasses.PoolOf(client.Map, StorageClasses.Standard)?.Name ?? s_options.DataPool;

    /// <summary>The names of the pools for a bucket's index and for its new objects.</summary>
    public string[] PoolsOf(OwnedBucket bucket) => [s_options.IndexPool, bucket.Pool ?? DefaultPool];

    /// <summary>All pools of the map whose PGs may have something of a bucket; hidden tiers too.</summary>
    public IEnumerable<PoolInfo> Pools =>
        client.Map is { } map
            ? map
                .VisiblePools.Where(pool =>
                    ProtectedPools.IsOfS3(pool) || StorageClasses.Pairs(map).Any(pair => pair[^1] == pool.Name)
                )
                .SelectMany(map.TiersOf)
            : [];

    /// <summary>Lists buckets in the order of their names. It lists the names in the index pool for that.</summary>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="after">The list begins behind this name; empty for the first bucket.</param>
    /// <param name="most">How many buckets are read at most.</param>
    public async Task<List<OwnedBucket>> ListAsync(
        CancellationToken cancellation,
        string after = "",
        int most = int.MaxValue
    ) =>
        await Tasks.FindFirstAsync(
            await _index.ListNamesAfterAsync(BucketNames.Prefix, after, cancellation),
            most,
            async name =>
                (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket is { } bucket
                    ? Describe(bucket)
                    : null
        );

    /// <summary>Finds a bucket's owner.</summary>
    public async Task<OwnedBucket> FindAsync(string name, CancellationToken cancellation) =>
        Describe(await ReadAsync(name, cancellation));

    /// <summary>Reads what is set on a bucket.</summary>
    public async Task<BucketOverview> ReadSettingsAsync(string name, CancellationToken cancellation) =>
        BucketOverview.Of((await ReadAsync(name, cancellation)).Settings);

    /// <summary>Whether the bucket of a name is still the one with an id.</summary>
    public async Task<bool> ExistsAsync(string name, string id, CancellationToken cancellation) =>
        IndexPool is not null && (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket?.Id == id;

    /// <summary>Reads how many objects and bytes a bucket holds, older versions too.</summary>
    public async Task<S3Usage> CountAsync(string name, CancellationToken cancellation) =>
        await new UsageCounter(_index).CountAsync(await ReadAsync(name, cancellation), cancellation);

    /// <summary>Reads what each bucket holds, by name. The entries of a lost shard are not counted.</summary>
    public async Task<List<(OwnedBucket Bucket, S3Usage Holds)>> CountAllAsync(CancellationToken cancellation)
    {
        List<string> names = IndexPool is null ? [] : await new WorkLists(_index).ListBucketsAsync(cancellation);
        names.Sort(StringComparer.Ordinal);
        (OwnedBucket, S3Usage)?[] all = await Tasks.MapAsync(names, BucketsAtOnce, CountOneAsync);
        return [.. all.OfType<(OwnedBucket, S3Usage)>()];

        async Task<(OwnedBucket, S3Usage)?> CountOneAsync(string name) =>
            (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket is { } bucket
                ? (Describe(bucket), (await new UsageCounter(_index).ReadAsync(bucket, cancellation)).Stored.Of(name))
                : null;
    }

    /// <summary>Reads what a bucket's counters say, and never its index.</summary>
    public async Task<BucketCounters> ReadCountersAsync(string name, CancellationToken cancellation)
    {
        BucketRecord bucket = await ReadAsync(name, cancellation);
        return new BucketCounters(
            bucket.Settings.IsCounted ? await new UsageCounter(_index).CountAsync(bucket, cancellation) : null,
            IsCounting: bucket.Settings.CountId is not null
        );
    }

    /// <summary>The names of the buckets that wait for their first count, or whose count has not ended. There are none
    /// until an upgrade is finished.</summary>
    public async Task<List<string>> ListUncountedAsync(CancellationToken cancellation)
    {
        if (IndexPool is null || client.Map!.Level < FormatLevel.BucketCounters)
        {
            return [];
        }

        var names = new BucketNames(_index);
        List<string> listed = await new WorkLists(_index)
            .ListAsync(WorkLists.Counts, cancellation)
            .ToListAsync(cancellation);
        BucketRecord?[] records = await Tasks.MapAsync(listed, BucketsAtOnce, async name =>
            (await names.ReadAsync(name, cancellation)).Bucket
        );
        return [.. records.OfType<BucketRecord>().Where(WorkLists.NeedsCount).Select(bucket => bucket.Name)];
    }

    /// <summary>Compares a bucket's counters with its index, and changes nothing. Writes in the meantime show as a
    /// difference.</summary>
    /// <param name="name">The bucket.</param>
    /// <param name="progress">Hears the share that is done, 0 to 1, on any thread; or null.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<CounterCheck> CheckCountersAsync(
        string name,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        BucketRecord bucket = await ReadAsync(name, cancellation);
        var counter = new UsageCounter(_index);
        S3Usage? counters = bucket.Settings.IsCounted ? await counter.CountAsync(bucket, cancellation) : null;
        UsageReading index = await counter.ReadEntriesAsync(bucket, progress, cancellation);
        return new CounterCheck(counters, index.Stored.Of(name));
    }

    /// <summary>Counts a bucket's index and corrects its counters, exactly also while clients write.</summary>
    /// <param name="name">The bucket.</param>
    /// <param name="progress">Hears the share that is done, 0 to 1, on any thread; or null.</param>
    /// <param name="cancellation">Gives up; a gateway ends the count later.</param>
    /// <returns>What the counters would say now without the correction, and what they say.</returns>
    public async Task<CounterCheck> RecountAsync(string name, Action<double>? progress, CancellationToken cancellation)
    {
        BucketRecord bucket = await ReadAsync(name, cancellation);
        var recount = new BucketRecount(_index, _index.Time);
        try
        {
            await _index.ExpectLevelAsync(FormatLevel.BucketCounters, cancellation);
            await recount.TryTakeTurnAsync(bucket, cancellation);
            QuotaAmount added = await recount.RunAsync(bucket, progress, cancellation)
                ?? throw new IOException(
                    $"another process has ended the count of bucket '{name}', so its counters are right now"
                );
            QuotaAmount now = (
                await new UsageCounter(_index).ReadAsync(await ReadAsync(name, cancellation), cancellation)
            ).Stored;
            return new CounterCheck(bucket.Settings.IsCounted ? (now - added).Of(name) : null, now.Of(name));
        }
        catch (StaleBucketException error)
        {
            throw new FileNotFoundException($"bucket '{name}' was removed meanwhile", error);
        }
        catch (S3Exception error)
        {
            throw new IOException(error.Message, error);
        }
    }

    /// <summary>Makes a bucket, unless its owner has it, and gives it the pool that it names, if any.</summary>
    /// <exception cref="S3AdminException">The pool cannot hold objects; no bucket was made.</exception>
    public async Task CreateAsync(OwnedBucket bucket, CancellationToken cancellation)
    {
        long? pool = await FindPoolAsync(bucket.Pool, cancellation);
        await _requests.CreateBucketAsync(bucket, cancellation);
        if (pool is not null)
        {
            await ChangePoolAsync(bucket.Name, pool, cancellation);
        }
    }

    /// <summary>Sends a bucket's new objects of the class STANDARD to a pool. Stored objects stay where they
    /// are.</summary>
    /// <param name="name">The bucket.</param>
    /// <param name="pool">The pool's name; null for the cluster's default.</param>
    /// <param name="cancellation">Gives up; the change may have happened.</param>
    /// <exception cref="S3AdminException">The pool cannot hold objects.</exception>
    public async Task SetPoolAsync(string name, string? pool, CancellationToken cancellation) =>
        await ChangePoolAsync(name, await FindPoolAsync(pool, cancellation), cancellation);

    /// <summary>Removes an object, or with an empty key an empty bucket.</summary>
    public Task RemoveAsync(OwnedBucket bucket, string key, CancellationToken cancellation) =>
        key.Length == 0 ? _requests.RemoveBucketAsync(bucket, cancellation) : TryRemoveAsync(bucket, key, cancellation);

    /// <summary>Removes an object; false if there is none.</summary>
    public Task<bool> TryRemoveAsync(OwnedBucket bucket, string key, CancellationToken cancellation)
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        return _requests.RemoveObjectAsync(bucket, key, cancellation);
    }

    /// <summary>Removes an object, and frees its data at once. Only for scratch objects that nobody reads or has
    /// copied: otherwise deleted data stays for a while, so that readers can finish.</summary>
    public Task DestroyAsync(OwnedBucket bucket, string key, CancellationToken cancellation) =>
        _requests.DestroyObjectAsync(bucket, key, cancellation);

    /// <summary>Stores an object of up to 5 GiB.</summary>
    public Task PutAsync(OwnedBucket bucket, string key, Stream content, long length, CancellationToken cancellation)
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        return _requests.PutAsync(bucket, key, content, length, cancellation);
    }

    /// <summary>Reads an object. If that fails halfway, the stream has only a part of it.</summary>
    /// <param name="bucket">Its bucket.</param>
    /// <param name="key">Its key.</param>
    /// <param name="open">Called once it is found; returns where it goes.</param>
    /// <param name="cancellation">Gives up.</param>
    public Task GetAsync(OwnedBucket bucket, string key, Func<Stream> open, CancellationToken cancellation)
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        return _requests.GetAsync(bucket, key, open, cancellation);
    }

    /// <summary>Up to 1000 folders and objects that begin with a prefix, and where to go on if there are
    /// more.</summary>
    public async Task<(List<ListedObject> Entries, string? Next)> BrowseAsync(
        OwnedBucket bucket,
        string prefix,
        string after,
        CancellationToken cancellation
    )
    {
        ListingPage page = await _requests.ListAsync(bucket, prefix, after, cancellation);
        List<ListedObject> entries =
        [
            .. page.Prefixes.Select(folder => new ListedObject(folder, null, "")),
            .. page.Objects.Select(one => new ListedObject(
                one.Key,
                one.Entry.Size,
                S3Xml.Time(one.Entry.ModifiedUnixMilliseconds)
            )),
        ];
        return (entries, page.More ? page.Last : null);
    }

    /// <summary>How far each replicated bucket is.</summary>
    public async Task<List<BucketBacklog>> ListBacklogsAsync(CancellationToken cancellation)
    {
        var all = new List<BucketBacklog>();
        foreach (OwnedBucket owned in await ListAsync(cancellation))
        {
            if (
                (await new BucketNames(_index).ReadAsync(owned.Name, cancellation)).Bucket is { } bucket
                && ReplicationRule.Of(bucket.Settings).Length > 0
            )
            {
                all.Add(await BucketBacklog.ReadAsync(_index, bucket, cancellation));
            }
        }

        return all;
    }

    private async Task<long?> FindPoolAsync(string? name, CancellationToken cancellation) =>
        name is null ? null : await BucketPools.ExpectAsync(_index, name, cancellation);

    private async Task ChangePoolAsync(string name, long? pool, CancellationToken cancellation)
    {
        try
        {
            await new BucketStore(_index, s_options, _index.Time).ChangeAsync(
                await ReadAsync(name, cancellation),
                settings => BucketPools.With(settings, pool),
                cancellation
            );
        }
        catch (StaleBucketException error)
        {
            throw new FileNotFoundException($"bucket '{name}' was removed meanwhile", error);
        }
    }

    private OwnedBucket Describe(BucketRecord bucket) =>
        new(bucket.Name, bucket.Owner, DateTimeOffset.FromUnixTimeMilliseconds(bucket.CreatedUnixMilliseconds))
        {
            Pool = BucketPools.OwnOf(bucket.Settings) is { } id ? client.Map?.FindPool(id)?.Name ?? $"#{id}" : null,
            Id = bucket.Id,
            HasMinioDialect = MinioDialect.IsOn(bucket.Settings),
            OwnerIncarnation = bucket.OwnerIncarnation ?? 0,
            Wish = client.Map?.TierWishes.Of(new WishSubject(WishKind.Bucket, 0, bucket.Id)) ?? TierWish.Auto,
        };

    // Nothing runs in the background here. Gateways find the events and the changes to replicate in the work lists.
    private static OwnerRequests NewRequests(IObjectClient client, TimeProvider time, ILogger logger)
    {
        var iam = new IamService(client, s_options, time);
        var sns = new SnsService(Pool.OfIndex(client, s_options, time), iam, s_options, time, logger);
        var kms = new KeyService(client, s_options, time);
        return new OwnerRequests(new ObjectStack(client, iam.Users, kms, sns, s_options, time, logger));
    }

    private async Task<BucketRecord> ReadAsync(string name, CancellationToken cancellation) =>
        (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket
        ?? throw new FileNotFoundException($"there is no bucket '{name}'");
}
