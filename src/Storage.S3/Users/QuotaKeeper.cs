using System.Globalization;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Users;

/// <summary>
/// Refuses writes beyond the quota of a bucket or its owner. What is stored is counted at most every 30 seconds, and
/// only where there is a quota; what this gateway writes meanwhile is added. So several gateways together may let some
/// more pass.
/// </summary>
internal sealed class QuotaKeeper(Pool pool, UserStore users, OwnedBuckets owned, TimeProvider time)
{
    /// <summary>Where a bucket's own quota is kept: bytes and objects, or <c>-</c>.</summary>
    internal const string Setting = "quota";

    private static readonly TimeSpan s_life = TimeSpan.FromSeconds(30);
    private readonly UsageCounter _counter = new(pool);
    private readonly Dictionary<string, Tally> _tallies = new(StringComparer.Ordinal);

    // The newest count, which may be under way, and the one before.
    private readonly record struct Tally(Task<Counted> Newest, Counted? Before);

    private sealed class Counted(long objects, long bytes, long since, TimeSpan took)
    {
        private long _objects = objects;
        private long _bytes = bytes;

        // Counting reads whole indexes: a tenth of the time at most goes into it.
        internal bool IsOld(TimeProvider time) => time.GetElapsedTime(since) > s_life + (took * 10);

        // Takes what is about to be written, if it fits.
        internal bool TryAdd(long bytes, S3Quota quota)
        {
            long objectsNow = Interlocked.Increment(ref _objects);
            long bytesNow = Interlocked.Add(ref _bytes, bytes);
            if (objectsNow <= (quota.MaxObjects ?? long.MaxValue) && bytesNow <= (quota.MaxBytes ?? long.MaxValue))
            {
                return true;
            }

            Interlocked.Decrement(ref _objects);
            Interlocked.Add(ref _bytes, -bytes);
            return false;
        }
    }

    internal static string ToText(S3Quota quota) => $"{Text(quota.MaxBytes)} {Text(quota.MaxObjects)}";

    /// <summary>Refuses an object that does not fit.</summary>
    /// <param name="bucket">The bucket that it is for.</param>
    /// <param name="bytes">Its size, or what is known of it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">It is too much.</exception>
    internal async ValueTask ExpectRoomAsync(BucketRecord bucket, long bytes, CancellationToken cancellation)
    {
        if (bucket.Settings.Documents.TryGetValue(Setting, out string? text))
        {
            string[] limits = text.Split(' ');
            await ExpectRoomAsync(
                "bucket " + bucket.Id,
                new S3Quota(Number(limits[0]), Number(limits[1])),
                bytes,
                () => _counter.CountAsync(bucket, CancellationToken.None),
                cancellation
            );
        }

        if (
            await users.FindQuotaAsync(bucket.Owner, cancellation) is { } quota
            && (quota.MaxBytes is not null || quota.MaxObjects is not null)
        )
        {
            await ExpectRoomAsync(
                "user " + bucket.Owner,
                quota,
                bytes,
                () => CountAsync(bucket.Owner, CancellationToken.None),
                cancellation
            );
        }
    }

    /// <summary>Refuses a bucket beyond those that a user may have.</summary>
    /// <exception cref="S3Exception">It is one too many.</exception>
    internal async ValueTask ExpectBucketAsync(string owner, CancellationToken cancellation)
    {
        if (
            await users.FindQuotaAsync(owner, cancellation) is { MaxBuckets: { } most }
            && (await owned.ListRecordsAsync(owner, cancellation)).Count >= most
        )
        {
            throw new S3Exception(S3Error.TooManyBuckets);
        }
    }

    /// <summary>Counts all that a user has.</summary>
    internal async ValueTask<S3Usage> CountAsync(string owner, CancellationToken cancellation)
    {
        long objects = 0,
            bytes = 0;
        foreach (BucketRecord bucket in await owned.ListRecordsAsync(owner, cancellation))
        {
            S3Usage one = await _counter.CountAsync(bucket, cancellation);
            objects += one.Objects;
            bytes += one.Bytes;
        }

        return new S3Usage("", objects, bytes);
    }

    private async ValueTask ExpectRoomAsync(
        string name,
        S3Quota quota,
        long bytes,
        Func<ValueTask<S3Usage>> count,
        CancellationToken cancellation
    )
    {
        // One request counts; others go on by the last count, or wait for the first.
        Tally tally;
        lock (_tallies)
        {
            bool isKnown = _tallies.TryGetValue(name, out tally);
            Counted? last = isKnown && tally.Newest.IsCompletedSuccessfully ? tally.Newest.Result : null;
            if (!isKnown || (tally.Newest.IsCompleted && last?.IsOld(time) != false))
            {
                tally = new Tally(RecountAsync(count), null);
                _tallies[name] = tally with { Before = last };
            }
        }

        Counted counted = tally is { Newest.IsCompleted: false, Before: { } before }
            ? before
            : await tally.Newest.WaitAsync(cancellation);
        if (!counted.TryAdd(Math.Max(0, bytes), quota))
        {
            throw new S3Exception(S3Error.QuotaExceeded);
        }
    }

    private async Task<Counted> RecountAsync(Func<ValueTask<S3Usage>> count)
    {
        long began = time.GetTimestamp();
        S3Usage usage = await count();
        return new Counted(usage.Objects, usage.Bytes, began, time.GetElapsedTime(began));
    }

    private static string Text(long? value) => value?.ToString(CultureInfo.InvariantCulture) ?? "-";

    private static long? Number(string text) => text == "-" ? null : long.Parse(text, CultureInfo.InvariantCulture);
}
