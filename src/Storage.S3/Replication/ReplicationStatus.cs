using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Settings;

namespace Storage.S3.Replication;

/// <summary>The value of <c>x-amz-replication-status</c>. It says only what was stored: <c>COMPLETED</c> needs a
/// receipt of each destination, and <c>PENDING</c> a note in the log.</summary>
internal static class ReplicationStatus
{
    /// <summary>The status of a version; null if it was not copied and will not be.</summary>
    internal static async ValueTask<string?> OfAsync(
        BucketIndex index,
        BucketRecord bucket,
        string key,
        ObjectEntry entry,
        CancellationToken cancellation
    )
    {
        if (entry.IsReplica || entry.VersionId is null)
        {
            return entry.IsReplica ? RemoteReplicas.Replica : null;
        }

        ReplicaPlace[] places = [.. ReplicationRule.PlacesOf(bucket.Settings, key, entry)];
        if (!places.Any(place => ReplicaReceipt.IsOwed(entry, place)))
        {
            return Settled(entry, places);
        }

        if (await index.HasAsync(bucket, key, IndexNames.Change(entry), cancellation))
        {
            return "PENDING";
        }

        // The last receipt may have replaced the note since the entry was read.
        KeyHistory history = await index.ReadAsync(bucket, key, entry.VersionId, cancellation);
        return history.Asked is { } now ? Settled(now.Entry, places) : null;
    }

    /// <summary>Whether a rule covers a version, and one of its destinations will never get it.</summary>
    internal static bool HasFailed(BucketSettings settings, string key, ObjectEntry entry) =>
        ReplicationRule.PlacesOf(settings, key, entry).Any(place => ReplicaReceipt.Of(entry, place)?.IsFailed == true);

    // Where no rule covers the version any more, its receipts speak for the destinations that it had.
    private static string? Settled(ObjectEntry entry, ReplicaPlace[] places)
    {
        ReplicaReceipt?[] receipts =
            places.Length > 0
                ? [.. places.Select(place => ReplicaReceipt.Of(entry, place))]
                : [.. entry.Replicas ?? []];
        return receipts.Length == 0 || receipts.Any(receipt => receipt is not { IsOutdated: false }) ? null
            : receipts.Any(receipt => receipt!.IsFailed) ? "FAILED"
            : "COMPLETED";
    }
}
