using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Replication;

/// <summary>What a replicated bucket has yet to send.</summary>
/// <param name="Bucket">Its name.</param>
/// <param name="Destinations">Each as BUCKET or REMOTE:BUCKET.</param>
/// <param name="Versions">How many wait; of each index shard at most 1000 are counted.</param>
/// <param name="Oldest">When the oldest of those was written; null if none waits, or it is not known.</param>
public sealed record BucketBacklog(
    string Bucket,
    IReadOnlyList<string> Destinations,
    long Versions,
    DateTimeOffset? Oldest
)
{
    private const int MostPerShard = 1000;

    internal static async Task<BucketBacklog> ReadAsync(Pool index, BucketRecord bucket, CancellationToken cancellation)
    {
        long count = 0,
            oldest = long.MaxValue;
        foreach (string shard in bucket.Layout.AllShards)
        {
            await foreach (
                (_, byte[] value) in index
                    .EnumerateOmapAsync(shard, IndexNames.Changes, MostPerShard, cancellation)
                    .Take(MostPerShard)
            )
            {
                count++;
                oldest = Math.Min(oldest, Json.Read(value, RecordContext.Default.ChangeRecord).Modified ?? oldest);
            }
        }

        return new BucketBacklog(
            bucket.Name,
            [.. ReplicationRule.Of(bucket.Settings).Select(rule => rule.Destination.ToString()).Distinct()],
            count,
            oldest == long.MaxValue ? null : DateTimeOffset.FromUnixTimeMilliseconds(oldest)
        );
    }
}
