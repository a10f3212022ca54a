using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Import;

/// <summary>
/// Holds an imported version to the rules of the bucket here, as if its owner uploaded it. A policy or a default
/// retention that the import itself has brought does not count: it was made for later writes, and the other store's
/// objects may be older than it.
/// </summary>
/// <param name="owner">The bucket's owner.</param>
/// <param name="ownSettings">The settings that the bucket had before the import.</param>
/// <param name="time">The clock.</param>
internal sealed class ImportAdmission(Caller owner, string[] ownSettings, TimeProvider time)
{
    /// <summary>Judges a version, and gives it the bucket's default retention if it has none.</summary>
    /// <exception cref="S3Exception">A policy denies it.</exception>
    internal ObjectEntry Admit(BucketRecord bucket, string key, ObjectEntry entry)
    {
        BucketRecord judged = ownSettings.Contains(BucketPolicy.Setting)
            ? bucket
            : bucket with
            {
                Settings = bucket.Settings.With(BucketPolicy.Setting, null),
            };
        var facts = new RequestFacts(owner, null) { Headers = HeadersOf(entry, bucket) };
        if (
            NeedsOf(entry).FirstOrDefault(one => !Authorizer.Allows(owner, one, judged, key, null, facts)) is { } denied
        )
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                $"a policy here denies {denied.Action} to {owner.Account}; change it for the time of the import"
            );
        }

        return entry is { IsMarker: false, Retention: null } && ownSettings.Contains(ObjectLock.Setting)
            ? entry with
            {
                Retention = DefaultRetention.Of(bucket.Settings, time.GetUtcNow()),
            }
            : entry;
    }

    private static IEnumerable<Permission> NeedsOf(ObjectEntry entry)
    {
        yield return entry.IsMarker ? Permission.DeleteObject : Permission.PutObject;
        if (entry.Tags is not null)
        {
            yield return Permission.PutNewObjectTagging;
        }

        if (entry.Retention is not null)
        {
            yield return Permission.PutObjectRetention;
        }

        if (entry.LegalHold == "ON")
        {
            yield return Permission.PutObjectLegalHold;
        }
    }

    // What the conditions of policies see: the request that would make this version.
    private static Dictionary<string, string?> HeadersOf(ObjectEntry entry, BucketRecord bucket)
    {
        var headers = new Dictionary<string, string?>(StringComparer.OrdinalIgnoreCase)
        {
            [ObjectTags.Header] = entry.Tags,
        };
        if (entry.Encryption is not null || bucket.Settings.Documents.ContainsKey(ObjectEncryption.Setting))
        {
            headers["x-amz-server-side-encryption"] = "AES256";
        }

        foreach ((string name, string value) in ObjectLock.HeadersOf(entry))
        {
            headers[name] = value;
        }

        return headers;
    }
}
