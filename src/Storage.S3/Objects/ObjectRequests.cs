using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Encryption;
using Storage.S3.Events;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>DELETE of objects, and what their sub-resources say.</summary>
internal sealed class ObjectRequests(
    ObjectChanges changes,
    ObjectEncryption encryption,
    Notifier notifier,
    TimeProvider time
)
{
    private readonly BucketIndex _index = changes.Index;

    internal Task GetAttributesAsync(S3Call call, BucketRecord bucket, string key) =>
        ObjectAttributes.HandleAsync(_index, encryption, call, bucket, key);

    internal Task ServeTagsAsync(S3Call call, BucketRecord bucket, string key) =>
        ObjectTags.HandleAsync(changes, call, bucket, key);

    internal Task ServeLockAsync(S3Call call, BucketRecord bucket, string key) =>
        ObjectLock.HandleAsync(changes, call, bucket, key, time);

    /// <summary>Adds an object's checksum to an answer's headers.</summary>
    internal static void WriteChecksum(S3Call call, ObjectEntry entry)
    {
        if (entry is { ChecksumAlgorithm: { } algorithm, Checksum: { } value })
        {
            call.Response.Headers[ChecksumVerifier.HeaderOf(algorithm)] = value;
            call.Response.Headers["x-amz-checksum-type"] = entry.ChecksumType ?? Completion.FullObject;
        }
    }

    internal async Task DeleteAsync(S3Call call, BucketRecord bucket, string key)
    {
        Removal removal = await changes.DeleteAsync(
            bucket,
            key,
            VersionId.Checked(call.Version),
            call.Owner,
            RemovalCondition.Of(
                call.Request.Headers.IfMatch.ToString(),
                call.Header("x-amz-if-match-last-modified-time"),
                call.Header("x-amz-if-match-size")
            ),
            call.Cancellation,
            ObjectLock.Bypasses(call.Access, bucket)
        );
        call.Outcome.AddRemoved(key, removal.VersionId, call.Version is null && removal.IsMarker);
        await notifier.TellRemovalAsync(call, bucket, key, removal);
        if (removal.VersionId is { } version)
        {
            call.Response.Headers[ObjectLookup.VersionHeader] = version;
        }

        if (removal.IsMarker)
        {
            call.Response.Headers[ObjectLookup.MarkerHeader] = "true";
        }

        call.Response.StatusCode = 204;
    }
}
