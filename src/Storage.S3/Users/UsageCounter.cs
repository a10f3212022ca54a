using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;

namespace Storage.S3.Users;

/// <summary>What is stored, and what it took to find that out.</summary>
/// <param name="Stored">Objects and bytes.</param>
/// <param name="Reads">Shards, uploads and index entries that were read.</param>
internal readonly record struct UsageReading(QuotaAmount Stored, long Reads)
{
    /// <summary>A shard that was missing or an older copy; null if none was.</summary>
    internal string? Doubted { get; init; }

    internal static UsageReading Sum(IReadOnlyCollection<UsageReading> readings) =>
        new(QuotaAmount.Sum(readings.Select(one => one.Stored)), readings.Sum(one => one.Reads))
        {
            Doubted = readings.Select(one => one.Doubted).FirstOrDefault(shard => shard is not null),
        };
}

/// <summary>Finds out what buckets hold, from the counters of each index shard and of each unfinished upload. The index
/// of a bucket that has not been counted yet (<see cref="BucketRecount"/>) is read entry by entry. Parts count as
/// bytes, and not as objects. It changes nothing, so the right to read is enough.</summary>
internal sealed class UsageCounter(Pool pool)
{
    private const int Page = 1000;
    private const int ShardsAtOnce = 64;
    private const int UploadsAtOnce = 16;

    private readonly BucketNames _names = new(pool);

    /// <summary>Finds out what a bucket holds, for a bill or a report.</summary>
    /// <exception cref="Protocol.S3Exception">A shard is lost, so the sum would be too small.</exception>
    internal async ValueTask<S3Usage> CountAsync(BucketRecord bucket, CancellationToken cancellation)
    {
        UsageReading reading = await ReadAsync(bucket, cancellation);
        if (reading.Doubted is { } shard)
        {
            await new BucketShards(pool).ExpectSoundAsync(bucket, shard, cancellation);
        }

        return reading.Stored.Of(bucket.Name);
    }

    /// <summary>Finds out what a bucket holds; nothing if it is gone. The record may be out of date. Lost entries do
    /// not count, so that a quota stops no writes to the other shards and buckets.</summary>
    internal Task<UsageReading> ReadAsync(BucketRecord bucket, CancellationToken cancellation) =>
        ReadAsync(bucket, usesCounters: true, null, cancellation);

    /// <summary>The same without the counters, in order to check them.</summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="progress">Hears the share of the shards that is done, 0 to 1; or null.</param>
    /// <param name="cancellation">Gives up.</param>
    internal Task<UsageReading> ReadEntriesAsync(
        BucketRecord bucket,
        Action<double>? progress,
        CancellationToken cancellation
    ) => ReadAsync(bucket, usesCounters: false, progress, cancellation);

    /// <summary>Reads the counters of some shards.</summary>
    internal Task<QuotaAmount[]> ReadCountersAsync(string[] shards, CancellationToken cancellation) =>
        Tasks.MapAsync(shards, ShardsAtOnce, async shard =>
            await pool.GetOmapAsync(shard, ShardCounters.Total.ToArray(), cancellation) is { } value
                ? ShardCounters.Decode(value)
                : default
        );

    private async Task<UsageReading> ReadAsync(
        BucketRecord bucket,
        bool usesCounters,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        var readings = new Dictionary<string, UsageReading>(StringComparer.Ordinal);
        string[] shards = bucket.Layout.AllShards;
        while (Array.FindAll(shards, shard => !readings.ContainsKey(shard)) is { Length: > 0 } unread)
        {
            bool trusts = usesCounters && bucket.Settings.IsCounted;
            int done = shards.Length - unread.Length;
            UsageReading[] read = await Tasks.MapAsync(unread, ShardsAtOnce, async shard =>
            {
                UsageReading one = await ReadShardAsync(shard, trusts, cancellation);
                progress?.Invoke((double)Interlocked.Increment(ref done) / shards.Length);
                return one;
            });
            foreach ((string shard, UsageReading one) in unread.Zip(read))
            {
                readings[shard] = one;
            }

            // A shard that has been replaced lacks the changes since, so those in its place are read.
            if ((await _names.ReadAsync(bucket.Name, cancellation)).Bucket is not { } now || now.Id != bucket.Id)
            {
                return default;
            }

            (bucket, shards) = (now, now.Layout.AllShards);
        }

        return UsageReading.Sum([.. shards.Select(shard => readings[shard])]);
    }

    private async Task<UsageReading> ReadShardAsync(string shard, bool trusts, CancellationToken cancellation)
    {
        // Together, since completing an upload moves its bytes to the shard's counters.
        byte[] prefix = Encoding.UTF8.GetBytes(IndexNames.Uploads);
        ObjectOperation read = ShardCounters
            .AddRead(new ObjectOperation(), ShardCounters.Total)
            .Add(OperationCode.ListOmap, length: Page, value: prefix)
            .AddAttribute(OperationCode.GetAttribute, BucketShards.StateAttribute);
        bool isOlder;
        QuotaAmount stored;
        OmapPage? uploads;
        using (OperationResult result = await pool.RunAsync(shard, read, cancellation))
        {
            if (result.Result == ResultCode.NotFound)
            {
                return new UsageReading(default, 1) { Doubted = shard };
            }

            PoolResult.ThrowUnlessOk(result.Result, shard);
            stored = trusts ? ShardCounters.Take(result, 0) ?? default : default;
            uploads = result.OmapOf(1);
            isOlder = BucketShards.IsOlder(result.InlineOf(2));
        }

        long reads = 1;
        while (uploads is not null)
        {
            long[] bytes = await Tasks.MapAsync(uploads.Entries, UploadsAtOnce, upload =>
                UploadCounter.ReadAsync(pool, Multipart.UploadNameOf(shard, upload.Key), trusts, cancellation)
            );
            stored += new QuotaAmount(0, bytes.Sum());
            reads += bytes.Length;
            uploads = uploads.More
                ? await pool.ListOmapAsync(shard, uploads.NextKey(), prefix, Page, cancellation)
                : null;
        }

        foreach (string kind in trusts ? [] : ShardCounters.Kinds)
        {
            await foreach ((byte[] name, byte[] value) in pool.EnumerateOmapAsync(shard, kind, Page, cancellation))
            {
                stored += ShardCounters.AmountOf(name, value);
                reads++;
            }
        }

        return new UsageReading(stored, reads) { Doubted = isOlder ? shard : null };
    }
}
