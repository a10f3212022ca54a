using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Gives a bucket a feed for its first listener, and takes it away after the last. A feed is made after its
/// mark and removed before it, so whoever reads the bucket's record finds what a dead gateway has left.</summary>
internal sealed class FeedKeeper(Pool pool, BucketStore buckets, TimeProvider time)
{
    private const int MostAttempts = 5;

    /// <summary>Finds or makes a feed. Each request that begins afterwards writes to it, at any gateway.</summary>
    /// <param name="known">The bucket.</param>
    /// <param name="setting">Which of its feeds: see <see cref="FeedMark"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone.</exception>
    internal async ValueTask<FeedCursor> OpenAsync(BucketRecord known, string setting, CancellationToken cancellation)
    {
        await pool.ExpectLevelAsync(FormatLevel.BucketListeners, cancellation);
        for (int attempt = 0; attempt < MostAttempts; attempt++)
        {
            BucketRecord bucket = await buckets.FindNowAsync(known.Name, cancellation);
            if (bucket.Id != known.Id)
            {
                throw new StaleBucketException(known);
            }

            FeedMark? mark = FeedMark.Of(bucket.Settings, setting);
            if (mark is not null && await TryJoinAsync(bucket, new BucketFeed(pool, mark), cancellation) is { } cursor)
            {
                return cursor;
            }

            string id = FeedMark.New(setting, time.GetUtcNow()).Id;
            await buckets.ChangeAsync(
                bucket,
                settings => settings.With(setting, id),
                cancellation,
                onlyIf: now => FeedMark.Of(now.Settings, setting) == mark
            );
        }

        throw new S3Exception(S3Error.ServiceUnavailable, "The bucket was changed meanwhile. Try again.");
    }

    /// <summary>Reads a feed's state, and removes the feed if its lease has ended; null if it is gone.</summary>
    internal async ValueTask<FeedState?> FindLivingAsync(BucketFeed feed, CancellationToken cancellation)
    {
        while (await feed.ReadStateAsync(cancellation) is { } state)
        {
            if (time.GetUtcNow().IsWithinLease(state.Until, BucketFeed.Lease))
            {
                return state;
            }

            if (await feed.TryRemoveAsync(state, cancellation))
            {
                break;
            }
        }

        return null;
    }

    /// <summary>Removes a feed and its mark, if nobody has listened for a while.</summary>
    internal async ValueTask TrimAsync(BucketRecord bucket, FeedMark mark, CancellationToken cancellation)
    {
        // The feed of a young mark may be about to be made.
        if (
            time.GetUtcNow().IsWithinLease(mark.Since + BucketFeed.Lease, BucketFeed.Lease)
            || await FindLivingAsync(new BucketFeed(pool, mark), cancellation) is not null
        )
        {
            return;
        }

        await UnmarkAsync(bucket, mark, evenIfResharding: false, cancellation);
    }

    /// <summary>Removes a mark, which ends its listeners, and discards a copy of the index that is being made. If the
    /// feed still exists, the caller has to remove it.</summary>
    internal async ValueTask UnmarkAsync(
        BucketRecord bucket,
        FeedMark mark,
        bool evenIfResharding,
        CancellationToken cancellation
    )
    {
        try
        {
            await buckets.ChangeAsync(
                bucket,
                settings => settings.With(mark.Setting, null),
                cancellation,
                onlyIf: now => mark.IsIn(now.Settings) && (evenIfResharding || now.Next is null)
            );
        }
        catch (StaleBucketException)
        {
            // The mark has gone with its bucket.
        }
    }

    private async ValueTask<FeedCursor?> TryJoinAsync(
        BucketRecord bucket,
        BucketFeed feed,
        CancellationToken cancellation
    )
    {
        // An older mark without a feed may be in the middle of its trimming, and is replaced instead.
        DateTimeOffset now = time.GetUtcNow();
        if (!await feed.TryRenewAsync(now, cancellation) && now - feed.Mark.Since < BucketFeed.Lease / 2)
        {
            await feed.CreateAsync(now, CancellationToken.None);
        }

        if (await feed.ReadStateAsync(CancellationToken.None) is not { } state)
        {
            return null;
        }

        try
        {
            // Whoever has set the mark may have died before all shards knew of it.
            await new BucketShards(pool).SpreadAsync(bucket, CancellationToken.None);
        }
        catch (StaleBucketException)
        {
            await feed.RemoveAsync(CancellationToken.None); // the bucket's removal came too early to find it
            throw;
        }

        return new FeedCursor(feed, state.Next, time);
    }
}
