using Microsoft.Extensions.Logging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Lifecycle;

/// <summary>Carries out a bucket's lifecycle rules. Each removal counts only for what was judged.</summary>
internal sealed partial class LifecycleRunner(
    Pool pool,
    ObjectChanges changes,
    Multipart uploads,
    ObjectMover mover,
    StorageClasses classes,
    TimeProvider time,
    ILogger logger
) : IBucketChore
{
    private const int PageSize = 1000;

    public string Name => "lifecycle";

    public bool Concerns(BucketRecord bucket) => LifecycleRule.Of(bucket.Settings).Length > 0;

    public async ValueTask RunAsync(BucketRecord bucket, TimeSpan day, CancellationToken cancellation)
    {
        LifecycleRule[] rules = LifecycleRule.Of(bucket.Settings);
        await RunAsync(bucket, rules, new LifecycleClock(day), cancellation);
        await EndUploadsAsync(bucket, rules, new LifecycleClock(day), cancellation);
    }

    private async ValueTask RunAsync(
        BucketRecord bucket,
        LifecycleRule[] rules,
        LifecycleClock clock,
        CancellationToken cancellation
    )
    {
        var listing = new BucketListing(pool, bucket);
        var versions = new List<ObjectEntry>();
        string key = "";
        string place = "";
        ListingPage page;
        do
        {
            page = await listing.ListVersionsAsync("", "", key, place, PageSize, cancellation);
            foreach ((string next, ObjectEntry entry) in page.Objects)
            {
                if (next != key && versions.Count > 0)
                {
                    await RunAsync(bucket, rules, clock, key, versions, cancellation);
                    versions.Clear();
                }

                versions.Add(entry);
                (key, place) = (next, VersionId.PlaceOf(entry));
            }
        } while (page.More);
        if (versions.Count > 0)
        {
            await RunAsync(bucket, rules, clock, key, versions, cancellation);
        }
    }

    // Looks at all versions of a key, the newest first.
    private async ValueTask RunAsync(
        BucketRecord bucket,
        LifecycleRule[] rules,
        LifecycleClock clock,
        string key,
        List<ObjectEntry> versions,
        CancellationToken cancellation
    )
    {
        DateTimeOffset now = time.GetUtcNow();
        for (int i = versions.Count - 1; i > 0; i--)
        {
            ObjectEntry entry = versions[i];
            long since = versions[i - 1].ModifiedUnixMilliseconds;
            if (
                rules.Any(rule =>
                    rule.OldVersionDays is { } days
                    && i > rule.KeptVersions
                    && rule.Covers(key, entry)
                    && clock.EndOf(since, days) <= now
                )
            )
            {
                await RemoveAsync(bucket, key, entry.VersionId ?? VersionId.Null, entry, cancellation);
            }
            else
            {
                await MoveAsync(bucket, key, entry, clock.ClassOf(rules, key, entry, i, since, now), cancellation);
            }
        }

        ObjectEntry newest = versions[0];
        bool hidesNothing = newest.IsMarker && versions.Count == 1;
        if (
            (!newest.IsMarker || hidesNothing)
            && rules.Any(rule =>
                clock.EndOf(rule, key, newest) <= now || (hidesNothing && rule.RemovesMarkers && rule.Covers(key))
            )
        )
        {
            string? version = newest.IsMarker ? newest.VersionId ?? VersionId.Null : null;
            await RemoveAsync(bucket, key, version, newest, cancellation);
        }
        else
        {
            string? name = clock.ClassOf(rules, key, newest, 0, newest.ModifiedUnixMilliseconds, now);
            await MoveAsync(bucket, key, newest, name, cancellation);
        }
    }

    private async ValueTask MoveAsync(
        BucketRecord bucket,
        string key,
        ObjectEntry entry,
        string? name,
        CancellationToken cancellation
    )
    {
        if (name is null || name == entry.StorageClass || entry.IsMarker || entry.IsRemote)
        {
            return;
        }

        // A class that the setting does not name any more: the data stays.
        if (classes.Find(name) is { } target && target.Name != entry.StorageClass)
        {
            try
            {
                await mover.MoveAsync(bucket, key, entry, target, cancellation);
            }
            catch (MalformedDataException error)
            {
                LogNotMoved(logger, bucket.Name, key, error);
            }
        }
    }

    private async ValueTask RemoveAsync(
        BucketRecord bucket,
        string key,
        string? version,
        ObjectEntry entry,
        CancellationToken cancellation
    )
    {
        // What was written since is not what was judged.
        var condition = new RemovalCondition(
            "",
            DateTimeOffset.FromUnixTimeMilliseconds(entry.ModifiedUnixMilliseconds),
            entry.Size
        );
        try
        {
            await changes.DeleteAsync(bucket, key, version, bucket.Owner, condition, cancellation);
        }
        catch (S3Exception error)
            when (error.Error == S3Error.PreconditionFailed || error.Error == S3Error.AccessDenied)
        {
            // Replaced, or locked.
        }
    }

    private async ValueTask EndUploadsAsync(
        BucketRecord bucket,
        LifecycleRule[] rules,
        LifecycleClock clock,
        CancellationToken cancellation
    )
    {
        if (!rules.Any(rule => rule.UploadDays is not null))
        {
            return;
        }

        DateTimeOffset now = time.GetUtcNow();
        (string Key, string Id) last = ("", "");
        UploadPage page;
        do
        {
            page = await uploads.ListAsync(bucket, "", "", last, PageSize, cancellation);
            foreach ((string key, string upload, UploadRecord record) in page.Uploads)
            {
                if (
                    rules.Any(rule =>
                        rule.UploadDays is { } days
                        && rule.Covers(key)
                        && clock.EndOf(record.CreatedUnixMilliseconds, days) <= now
                    )
                )
                {
                    try
                    {
                        await uploads.AbortAsync(bucket, key, upload, cancellation);
                    }
                    catch (S3Exception error) when (error.Error == S3Error.NoSuchUpload)
                    {
                        // Completed or aborted meanwhile.
                    }
                }
            }

            last = page.Last;
        } while (page.More);
    }

    [LoggerMessage(22, LogLevel.Warning, "An object stays in its storage class, as it cannot be read: {Bucket}/{Key}")]
    private static partial void LogNotMoved(ILogger logger, string bucket, string key, Exception error);
}
