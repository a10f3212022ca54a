using System.Globalization;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Lifecycle;

/// <summary>When rules take effect.</summary>
/// <param name="Day">How long a day is. A real one ends at midnight UTC, and so does what ends after some days; shorter
/// ones are for tests.</param>
internal readonly record struct LifecycleClock(TimeSpan Day)
{
    private const string Header = "x-amz-expiration";
    private static readonly TimeSpan s_realDay = TimeSpan.FromDays(1);

    /// <summary>When something ends some days after a moment. Beyond the calendar's end that is
    /// <see cref="DateTimeOffset.MaxValue"/>, which means never.</summary>
    internal DateTimeOffset EndOf(long sinceUnixMilliseconds, int days)
    {
        var since = DateTimeOffset.FromUnixTimeMilliseconds(sinceUnixMilliseconds);
        if (Day.TotalDays * days > (DateTimeOffset.MaxValue - since).TotalDays - 2)
        {
            return DateTimeOffset.MaxValue;
        }

        DateTimeOffset end = since + (Day * days);
        return Day == s_realDay && end.TimeOfDay > TimeSpan.Zero
            ? new DateTimeOffset(end.UtcDateTime.Date, TimeSpan.Zero) + s_realDay
            : end;
    }

    /// <summary>When a version came into its bucket at the earliest, in Unix milliseconds. A clock that was behind has
    /// dated it too early, but its order still lies after that of the version before, and it is not older than its
    /// bucket.</summary>
    internal static long BirthOf(BucketRecord bucket, ObjectEntry entry, DateTimeOffset now) =>
        NotBefore(
            NotBefore(entry.ModifiedUnixMilliseconds, entry.Order / 1000, now),
            bucket.CreatedUnixMilliseconds,
            now
        );

    /// <summary>The same for an upload.</summary>
    internal static long BirthOf(BucketRecord bucket, UploadRecord upload, DateTimeOffset now) =>
        NotBefore(upload.CreatedUnixMilliseconds, bucket.CreatedUnixMilliseconds, now);

    /// <summary>When an object ends by a rule; null if it does not.</summary>
    internal DateTimeOffset? EndOf(LifecycleRule rule, string key, ObjectEntry entry, long bornUnixMilliseconds) =>
        !rule.Covers(key, entry) ? null
        : rule.Days is { } days ? EndOf(bornUnixMilliseconds, days)
        : rule.Date;

    /// <summary>The storage class that a version should have by now; null if it stays. Of several the last one that is
    /// due counts.</summary>
    /// <param name="rules">The bucket's rules.</param>
    /// <param name="key">The key.</param>
    /// <param name="entry">The version.</param>
    /// <param name="place">How many versions of the key are newer.</param>
    /// <param name="sinceUnixMilliseconds">From when its days count.</param>
    /// <param name="now">The time.</param>
    internal string? ClassOf(
        LifecycleRule[] rules,
        string key,
        ObjectEntry entry,
        int place,
        long sinceUnixMilliseconds,
        DateTimeOffset now
    )
    {
        (DateTimeOffset Due, string? Name) last = (DateTimeOffset.MinValue, null);
        foreach (LifecycleRule rule in rules.Where(rule => rule.Covers(key, entry)))
        {
            foreach (Transition one in place == 0 ? rule.Transitions : rule.OldVersionTransitions)
            {
                DateTimeOffset due = one.Date ?? EndOf(sinceUnixMilliseconds, one.Days);
                if (due <= now && due >= last.Due && (place == 0 || place > one.KeptVersions))
                {
                    last = (due, one.StorageClass);
                }
            }
        }

        return last.Name;
    }

    /// <summary>Tells in an answer's headers when the object ends, and by which rule.</summary>
    internal static void Write(S3Call call, BucketRecord bucket, string key, ObjectEntry entry, TimeProvider time)
    {
        LifecycleRule[] rules = LifecycleRule.Of(bucket.Settings);
        if (rules.Length == 0)
        {
            return;
        }

        var clock = new LifecycleClock(s_realDay);
        long born = BirthOf(bucket, entry, time.GetUtcNow());
        (DateTimeOffset? End, string Id) first = rules
            .Select(rule => (End: clock.EndOf(rule, key, entry, born), rule.Id))
            .Where(found => found.End < DateTimeOffset.MaxValue)
            .OrderBy(found => found.End)
            .FirstOrDefault(); // MinBy fails if no rule covers the object
        if (first.End is { } end)
        {
            call.Response.Headers[Header] =
                $"expiry-date=\"{end.ToString("R", CultureInfo.InvariantCulture)}\", "
                + $"rule-id=\"{S3Uri.Encode(first.Id, keepSlash: false)}\"";
        }
    }

    // A bound in the future comes from a clock that was ahead, and says nothing.
    private static long NotBefore(long date, long bound, DateTimeOffset now) =>
        bound <= now.ToUnixTimeMilliseconds() ? Math.Max(date, bound) : date;
}
