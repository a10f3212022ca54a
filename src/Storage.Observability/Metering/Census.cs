using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Reactor.Metrics;
using Storage.S3.Users;
using Storage.Volumes;

namespace Storage.Observability;

/// <summary>What all volumes and buckets take at one time. Taking it reads their counters.</summary>
public sealed record Census(
    DateTimeOffset Time,
    IReadOnlyList<VolumeUsage> Volumes,
    IReadOnlyList<(OwnedBucket Bucket, S3Usage Holds)> Buckets
)
{
    private const double Gib = 1 << 30;

    private readonly Lazy<ILookup<string, VolumeUsage>> _volumesByName = new(() =>
        Volumes.ToLookup(one => one.Volume!.Name.ToString())
    );

    private readonly Lazy<ILookup<string, S3Usage>> _bucketsByName = new(() =>
        Buckets.ToLookup(one => one.Bucket.Name, one => one.Holds)
    );

    /// <summary>What the volume that had a whole name took; null if there was none.</summary>
    public VolumeUsage? FindVolume(string name) => _volumesByName.Value[name].FirstOrDefault();

    /// <summary>What the bucket that had a name held; null if there was none.</summary>
    public S3Usage? FindBucket(string name) => _bucketsByName.Value[name].FirstOrDefault();

    /// <summary>How many buckets wait for a count of their index, or are being counted.</summary>
    public int UncountedBuckets { get; init; }

    /// <summary>The data of volumes that no list shows, such as the trash. Each entry has an owner.</summary>
    public IReadOnlyList<VolumeUsage> Held { get; init; } = [];

    /// <summary>The <see cref="UsageKey.Tenure"/> of each pool and namespace that has something.</summary>
    internal IReadOnlyDictionary<string, string?> Tenures { get; init; } = new Dictionary<string, string?>();

    // What is left at the old place of a volume that has moved. It holds data until the move has ended.
    private IReadOnlyList<VolumeUsage> Left { get; init; } = [];

    private Func<OwnedBucket, string[]> PoolsOf { get; init; } = static _ => [""];

    /// <summary>Measures the volumes of all pools, and all buckets.</summary>
    /// <param name="store">The volumes.</param>
    /// <param name="s3">The buckets.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="pools">Decides which pools are left out; null waits for all that are made for volumes.</param>
    public static async Task<Census> TakeAsync(
        VolumeStore store,
        OperatorBuckets s3,
        CancellationToken cancellation,
        BilledPools? pools = null
    )
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var all = new List<VolumeUsage>();
        pools ??= new BilledPools(store);
        foreach (PoolInfo pool in BilledPools.In(map))
        {
            all.AddRange(await pools.TryAsync(pool, MeasureAsync) ?? []);

            async Task<IEnumerable<VolumeUsage>?> MeasureAsync(VolumeStore through) =>
                await through.Usage.MeasureAsync(pool.Name, null, cancellation);
        }

        List<(string, string?)> tenures = await VolumeListing.EachAsync(
            all.Select(one => NameOf(one).Tenant).Distinct(),
            async tenant => (tenant, await pools.FindTenureAsync(tenant, cancellation))
        );
        List<(OwnedBucket Bucket, S3Usage Holds)> buckets = await s3.CountAllAsync(cancellation);
        return new Census(store.Time.GetUtcNow(), [.. all.Where(one => one.Volume is { MovedTo: null })], buckets)
        {
            Held = [.. all.Where(one => one.Volume is null)],
            Left = [.. all.Where(one => one.Volume is { MovedTo: not null })],
            Tenures = tenures.ToDictionary(),
            PoolsOf = s3.PoolsOf,
            UncountedBuckets = (await s3.ListUncountedAsync(cancellation)).Count,
        };
    }

    /// <summary>The space of an hour, as far as that has passed, if everything had its present size since it was
    /// made.</summary>
    internal IEnumerable<UsageRecord> SpaceIn(long hour, DateTimeOffset now)
    {
        return Volumes
            .Concat(Left.Concat(Held).Where(one => one.BilledBytes > 0))
            .Select(OfVolume)
            .Concat(
                Buckets.Select(one =>
                    Of(
                        new UsageKey(hour, UsageKey.Bucket, one.Bucket.Owner, one.Bucket.Name)
                        {
                            Tenure = UsageKey.TenureOf(0, one.Bucket.OwnerIncarnation),
                        },
                        one.Bucket.Created,
                        one.Holds.Bytes,
                        one.Holds.Bytes
                    )
                )
            )
            .OfType<UsageRecord>()
            .GroupBy(record => record.Key, (_, parts) => parts.Aggregate((one, other) => one.Plus(other)));

        UsageRecord? OfVolume(VolumeUsage one)
        {
            VolumeName name = NameOf(one);
            string shown = one.Owner is { HeldAs: not (HeldAs.ParentCopy or HeldAs.Damaged) } owner
                ? $"{name} ({owner.Word})"
                : name.ToString();

            // Data without a header is billed for the last hour, but not for hours that are made up later.
            DateTimeOffset created = one.Volume is { } volume
                ? DateTimeOffset.FromUnixTimeMilliseconds(volume.CreatedUnixMilliseconds)
                : one.Owner!.Created ?? UsageKey.StartOf(UsageKey.HourOf(Time) - 1);
            var key = new UsageKey(hour, UsageKey.Volume, name.Tenant, shown)
            {
                Tenure = Tenures.GetValueOrDefault(name.Tenant),
            };
            long allocated = one.Volume is { MovedTo: null } usable ? usable.UsableSize : 0;
            return Of(key, created, allocated, one.BilledBytes)?.SpreadOver(one.Tiers);
        }

        UsageRecord? Of(UsageKey key, DateTimeOffset created, long allocated, long used) =>
            Within(now) - Within(created) is > 0 and var hours
                ? new UsageRecord(key, default, allocated / Gib * hours, used / Gib * hours)
                : null;
        double Within(DateTimeOffset time) => Math.Clamp((time - UsageKey.StartOf(hour)).TotalHours, 0, 1);
    }

    /// <summary>Adds the measured figures to a page of metrics, with the time at which they were taken.</summary>
    public void Write(MetricPage page)
    {
        page.Gauge("storage_census_timestamp_seconds", "When volumes and buckets were measured")
            .Add(Time.ToUnixTimeSeconds());
        page.Gauge("storage_buckets_uncounted", "Buckets that wait for a count of their index, or are being counted")
            .Add(UncountedBuckets);
        foreach (VolumeUsage usage in Volumes)
        {
            (string, string)[] of = usage.Volume!.Name.Labels("volume");
            page.Gauge("storage_volume_size_bytes", "What its guest sees").Add(usage.Volume.UsableSize, of);
            page.Gauge("storage_volume_used_bytes", "One copy: live data, snapshots, and what waits to be freed")
                .Add(usage.Bytes, [.. of, ("kind", "live")])
                .Add(usage.Snapshots.Sum(one => one.Bytes), [.. of, ("kind", "snapshots")])
                .Add(usage.RemovedBytes, [.. of, ("kind", "freeing")]);
            foreach (TierUsage tier in usage.Tiers)
            {
                page.Gauge("storage_volume_tier_bytes", "One copy of all that it has in a tier of its pool")
                    .Add(tier.Bytes, [.. of, ("tier", tier.Name)]);
            }
        }

        foreach (
            ((string pool, string inside, string kind), long bytes) in Held.AggregateBy(
                one => (NameOf(one).Pool, NameOf(one).Namespace ?? "", one.Owner!.Word),
                0L,
                (sum, one) => sum + one.TotalBytes
            )
        )
        {
            page.Gauge("storage_volume_held_bytes", "One copy of data that no volume shows, such as the trash")
                .Add(bytes, ("pool", pool), ("namespace", inside), ("kind", kind));
        }

        foreach ((OwnedBucket bucket, S3Usage holds) in Buckets)
        {
            page.Gauge("storage_bucket_used_bytes", "One copy, with older versions")
                .Add(holds.Bytes, ("bucket", bucket.Name), ("user", bucket.Owner));
            page.Gauge("storage_bucket_objects", "With older versions")
                .Add(holds.Objects, ("bucket", bucket.Name), ("user", bucket.Owner));
        }
    }

    /// <summary>Adds how its volumes and buckets are now. This needs no answer of their pools.</summary>
    public void Write(MetricPage page, DataHealth health)
    {
        foreach (VolumeInfo volume in Volumes.Select(usage => usage.Volume!))
        {
            DataState state = health.OfVolume(volume.Name.ToString(), volume.PoolId, volume.Parent?.PoolId);
            page.Gauge("storage_volume_health", DataStates.Legend).Add((int)state, volume.Name.Labels("volume"));
        }

        foreach ((OwnedBucket bucket, _) in Buckets)
        {
            DataState state = health.OfBucket(bucket.Name, PoolsOf(bucket));
            page.Gauge("storage_bucket_health", DataStates.Legend)
                .Add((int)state, ("bucket", bucket.Name), ("user", bucket.Owner));
        }
    }

    private static VolumeName NameOf(VolumeUsage usage) => usage.Volume?.Name ?? usage.Owner!.Volume;
}
