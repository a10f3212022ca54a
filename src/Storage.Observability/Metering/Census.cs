using Storage.Block;
using Storage.Client;
using Storage.Cluster;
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

    /// <summary>Measures the volumes of all pools, and all buckets. A volume that has moved counts only at its new
    /// place.</summary>
    public static async Task<Census> TakeAsync(VolumeStore store, OperatorBuckets s3, CancellationToken cancellation)
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var volumes = new List<VolumeUsage>();
        foreach (PoolInfo pool in map.Pools.Where(VolumeName.MayHoldVolumes))
        {
            volumes.AddRange(
                (await store.Usage.MeasureAsync(pool.Name, null, cancellation)).Where(one =>
                    one.Volume is { MovedTo: null }
                )
            );
        }

        List<(OwnedBucket Bucket, S3Usage Holds)> buckets = await s3.CountAllAsync(cancellation);
        return new Census(store.Time.GetUtcNow(), volumes, buckets)
        {
            UncountedBuckets = (await s3.ListUncountedAsync(cancellation)).Count,
        };
    }

    /// <summary>The space of an hour, as far as that has passed, if everything had its present size since it was
    /// made.</summary>
    internal IEnumerable<UsageRecord> SpaceIn(long hour, DateTimeOffset now)
    {
        return Volumes
            .Select(one =>
                Of(
                    UsageKey.Volume,
                    one.Volume!.Name.Tenant,
                    one.Volume.Name.ToString(),
                    DateTimeOffset.FromUnixTimeMilliseconds(one.Volume.CreatedUnixMilliseconds),
                    one.Volume.UsableSize,
                    one.TotalBytes - one.RemovedBytes
                )
                    ?.SpreadOver(one.Tiers)
            )
            .Concat(
                Buckets.Select(one =>
                    Of(
                        UsageKey.Bucket,
                        one.Bucket.Owner,
                        one.Bucket.Name,
                        one.Bucket.Created,
                        one.Holds.Bytes,
                        one.Holds.Bytes
                    )
                )
            )
            .OfType<UsageRecord>();

        UsageRecord? Of(string kind, string owner, string name, DateTimeOffset created, long allocated, long used) =>
            Within(now) - Within(created) is > 0 and var hours
                ? new UsageRecord(
                    new UsageKey(hour, kind, owner, name),
                    default,
                    allocated / Gib * hours,
                    used / Gib * hours
                )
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

        foreach ((OwnedBucket bucket, S3Usage holds) in Buckets)
        {
            page.Gauge("storage_bucket_used_bytes", "One copy, with older versions")
                .Add(holds.Bytes, ("bucket", bucket.Name), ("user", bucket.Owner));
            page.Gauge("storage_bucket_objects", "With older versions")
                .Add(holds.Objects, ("bucket", bucket.Name), ("user", bucket.Owner));
        }
    }
}
