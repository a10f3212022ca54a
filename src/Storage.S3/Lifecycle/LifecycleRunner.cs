using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Events;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Replication;
using Storage.S3.Settings;
using Storage.Wire;

namespace Storage.S3.Lifecycle;

/// <summary>Carries out a bucket's lifecycle rules. A version is removed only while it is what was judged, is not
/// locked, and has not failed or is waiting to be replicated.</summary>
internal sealed partial class LifecycleRunner(
    Pool pool,
    ObjectChanges changes,
    Multipart uploads,
    StorageClassMover mover,
    StorageClasses classes,
    Notifier notifier,
    TimeProvider time,
    ILogger logger
) : IBucketChore
{
    private const int PageSize = 1000;

    public string Name => "lifecycle";

    public bool Concerns(BucketRecord bucket) => LifecycleRule.Of(bucket.Settings).Length > 0;

    public async ValueTask RunAsync(BucketRecord bucket, TimeSpan day, CancellationToken cancellation)
    {
        var run = new Run(bucket, bucket.Settings, new LifecycleClock(day));
        await EndUploadsAsync(run, cancellation);
        await EndVersionsAsync(run, cancellation);
    }

    // A key may have any number of versions, so only its newest one and the one before the present one are kept.
    private async ValueTask EndVersionsAsync(Run run, CancellationToken cancellation)
    {
        if (LifecycleRule.CommonPrefix(run.Rules.Where(rule => rule.IsAboutVersions)) is not { } prefix)
        {
            return;
        }

        var listing = new BucketListing(pool, run.Bucket);
        string key = "";
        ObjectEntry? newest = null;
        ObjectEntry? previous = null;
        int newer = 0;
        ListingPage page;
        do
        {
            string place = previous is null ? "" : VersionId.PlaceOf(previous);
            page = await listing.ListVersionsAsync(prefix, "", key, place, PageSize, cancellation);
            foreach ((string next, ObjectEntry entry) in page.Objects)
            {
                if (next == key)
                {
                    await JudgeOlderAsync(run, key, entry, newer++, previous!, cancellation);
                }
                else
                {
                    await JudgeNewestAsync(run, key, newest, newer, cancellation);
                    (key, newest, newer) = (next, entry, 1);
                    run.NewestOrder = VersionId.OrderOf(entry);
                }

                previous = entry;
            }
        } while (page.More && run.AreRulesInForce);

        await JudgeNewestAsync(run, key, newest, newer, cancellation);
    }

    private ValueTask JudgeOlderAsync(
        Run run,
        string key,
        ObjectEntry entry,
        int newer,
        ObjectEntry successor,
        CancellationToken cancellation
    )
    {
        if (time.Judge() is not { Doubt: null, Now: var now })
        {
            return default;
        }

        long sinceUnixMilliseconds = Math.Max(
            LifecycleClock.BirthOf(run.Bucket, successor, now),
            LifecycleClock.BirthOf(run.Bucket, entry, now)
        );
        bool ends = run.Rules.Any(rule =>
            rule.OldVersionDays is { } days
            && newer > rule.KeptVersions
            && rule.Covers(key, entry)
            && run.Clock.EndOf(sinceUnixMilliseconds, days) <= now
        );
        string? storage = run.Clock.ClassOf(run.Rules, key, entry, newer, sinceUnixMilliseconds, now);
        return ApplyAsync(run, key, entry with { IsLatest = false }, ends, storage, cancellation);
    }

    private ValueTask JudgeNewestAsync(
        Run run,
        string key,
        ObjectEntry? entry,
        int versions,
        CancellationToken cancellation
    )
    {
        if (entry is null || (entry.IsMarker && versions > 1) || time.Judge() is not { Doubt: null, Now: var now })
        {
            return default;
        }

        long born = LifecycleClock.BirthOf(run.Bucket, entry, now);
        bool ends = run.Rules.Any(rule =>
            run.Clock.EndOf(rule, key, entry, born) <= now
            || (entry.IsMarker && rule.RemovesMarkers && rule.Covers(key, entry))
        );
        string? storage = run.Clock.ClassOf(run.Rules, key, entry, 0, born, now);
        return ApplyAsync(run, key, entry with { IsLatest = true }, ends, storage, cancellation);
    }

    // What goes wrong with one version, such as a full pool of its storage class, does not keep the others.
    private async ValueTask ApplyAsync(
        Run run,
        string key,
        ObjectEntry entry,
        bool ends,
        string? storage,
        CancellationToken cancellation
    )
    {
        try
        {
            if (ends && await TryRemoveAsync(run, key, entry, cancellation))
            {
                return;
            }

            // With a class that the setting does not name any more, the data stays where it is.
            if (
                storage is not null
                && entry is { IsMarker: false, IsRemote: false }
                && classes.Find(storage, run.Bucket) is { } target
                && target.TakesTransitionFrom(entry.StorageClass)
                && run.AreRulesInForce
                && !ReplicationStatus.HasFailed(run.Bucket.Settings, key, entry)
                && await ReplicationStatus.OfAsync(changes.Index, run.Bucket, key, entry, cancellation) != "PENDING"
            )
            {
                await mover.MoveAsync(run.Bucket, key, entry, target, cancellation);
            }
        }
        catch (Exception error)
            when (error is MalformedDataException || (error is S3Exception s3 && s3.Error != S3Error.ServiceUnavailable)
            )
        {
            if (run.Failures++ == 0)
            {
                LogLeft(logger, run.Bucket.Name, key, error);
            }
        }
    }

    private async ValueTask<bool> TryRemoveAsync(
        Run run,
        string key,
        ObjectEntry judged,
        CancellationToken cancellation
    )
    {
        if (time.Judge() is not { Doubt: null, Now: var now })
        {
            return false;
        }

        bool isObject = judged is { IsLatest: true, IsMarker: false };
        string? version = isObject ? null : judged.VersionId ?? VersionId.Null;
        KeyHistory history = await changes.Index.ReadAsync(run.Bucket, key, version, cancellation);
        StoredVersion? found = isObject ? history.Current : history.Asked;
        if (!run.AreRulesInForce || found is null || !IsAsJudged(history, found, judged))
        {
            return false;
        }

        // With the newest version removed since the listing, the older ones have moved up, perhaps among those to keep.
        if (VersionId.OrderOf((history.Current ?? history.Marker ?? found).Entry) < run.NewestOrder)
        {
            return false;
        }

        bool hides = isObject && history.Settings.Versioning != VersioningState.Never;
        if (!hides && IsLocked(found.Entry, now))
        {
            return false;
        }

        // This may be the only copy of its data.
        if (!found.Entry.IsMarker && ReplicationStatus.HasFailed(history.Settings, key, found.Entry))
        {
            return false;
        }

        // A destination keeps its copies as long as its own lifecycle rules say.
        KeyChange change = hides ? history.Delete(run.Bucket.Owner, now, isReplicated: false) : history.Remove(found);
        if (ReplicationRule.OwedOf(history.Settings, key, found.Entry).Length > 0)
        {
            change.Expect(IndexNames.Change(found.Entry), []);
        }

        bool isDone = await changes.TryCommitAsync(run.Bucket, change, cancellation);

        // A mirror would take the end of an older version for the end of the object.
        if (isDone && isObject)
        {
            await notifier.TellListenersAsync(run.Bucket, key, change.Result);
        }

        return isDone;
    }

    // Since the listing, the owner may have written the key again, changed its tags, or restored an old version by
    // removing the newer ones.
    private static bool IsAsJudged(KeyHistory history, StoredVersion found, ObjectEntry judged) =>
        found.Entry.VersionId == judged.VersionId
        && found.Entry.ModifiedUnixMilliseconds == judged.ModifiedUnixMilliseconds
        && found.Entry.ETag == judged.ETag
        && found.Entry.Tags == judged.Tags
        && judged.IsLatest == (ReferenceEquals(found, history.Current) || found.Entry.IsLatest)
        && !(judged is { IsLatest: true, IsMarker: true } && history.Older.Count > 1);

    private static bool IsLocked(ObjectEntry entry, DateTimeOffset now) =>
        entry.LegalHold == "ON" || entry.Retention?.UntilUnixMilliseconds > now.ToUnixTimeMilliseconds();

    private async ValueTask EndUploadsAsync(Run run, CancellationToken cancellation)
    {
        if (LifecycleRule.CommonPrefix(run.Rules.Where(rule => rule.UploadDays is not null)) is not { } prefix)
        {
            return;
        }

        (string Key, string Id) last = ("", "");
        UploadPage page;
        do
        {
            page = await uploads.ListAsync(run.Bucket, prefix, "", last, PageSize, cancellation);
            foreach ((string key, string upload, UploadRecord record) in page.Uploads)
            {
                long born = LifecycleClock.BirthOf(run.Bucket, record, time.GetUtcNow());
                if (
                    run.AreRulesInForce
                    && run.Rules.Any(rule =>
                        rule.UploadDays is { } days
                        && rule.Covers(key, record.Tags)
                        && time.Judge().HasReached(run.Clock.EndOf(born, days))
                    )
                )
                {
                    try
                    {
                        await uploads.AbortAsync(run.Bucket, key, upload, cancellation);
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

    [LoggerMessage(
        22,
        LogLevel.Warning,
        "Lifecycle rules leave {Bucket}/{Key}, and perhaps others, for the next round"
    )]
    private static partial void LogLeft(ILogger logger, string bucket, string key, Exception error);

    // One pass over one bucket. It may take hours, and each read of the index renews the bucket's settings.
    private sealed record Run(BucketRecord Bucket, BucketSettings First, LifecycleClock Clock)
    {
        internal LifecycleRule[] Rules { get; } = LifecycleRule.Of(First);

        internal int Failures { get; set; }

        /// <summary>The order of the newest version of the key that is being judged, as it was listed.</summary>
        internal long NewestOrder { get; set; }

        internal bool AreRulesInForce =>
            Bucket.Settings.Documents.GetValueOrDefault(LifecycleRule.Setting)
            == First.Documents[LifecycleRule.Setting];
    }
}
