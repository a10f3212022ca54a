using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Writes a gateway's events to the feeds of their buckets. Events that come during one write share the next.
/// Where events could not be written, it ends the listeners by removing the feed's mark, or else by leaving a gap as
/// soon as it can. Safe for concurrent use.</summary>
internal sealed partial class FeedWriter(Pool pool, FeedKeeper keeper, TimeProvider time, ILogger logger)
{
    private const int MostAttempts = 1000;
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    // The next batch of each feed that is being written. Also the lock.
    private readonly Dictionary<FeedMark, Batch> _waiting = [];

    /// <summary>Stores the events of one request, if anybody listens. Reads are not waited for.</summary>
    /// <returns>False if the listeners may know neither of the events nor of their loss.</returns>
    internal async ValueTask<bool> TryAddAsync(BucketRecord bucket, ObjectEvent[] events)
    {
        bool isRead = events is [{ IsRead: true }, ..];
        if (
            events.Length == 0
            || FeedMark.Of(bucket.Settings, isRead ? FeedMark.Reads : FeedMark.Changes) is not { } mark
        )
        {
            return true;
        }

        Task<bool> stored = EnqueueAsync(bucket, mark, Array.ConvertAll(events, one => one.Encode()), afterGap: false);
        return isRead || await stored;
    }

    /// <summary>Ends those who listen to a bucket's changes, since one may have happened without an event.</summary>
    /// <returns>Ends after the first attempt. If that has failed, further ones follow.</returns>
    internal Task AddGapAsync(BucketRecord bucket) =>
        FeedMark.Of(bucket.Settings, FeedMark.Changes) is { } mark
            ? EnqueueAsync(bucket, mark, [], afterGap: true)
            : Task.CompletedTask;

    private Task<bool> EnqueueAsync(BucketRecord bucket, FeedMark mark, byte[][] encoded, bool afterGap)
    {
        Batch batch;
        bool isFirst;
        lock (_waiting)
        {
            isFirst = !_waiting.ContainsKey(mark);
            batch = isFirst ? _waiting[mark] = new Batch() : _waiting[mark];
            if (afterGap || batch.Events.Count >= BucketFeed.Backlog)
            {
                batch.Events.Clear();
                batch.FollowsGap = true;
            }

            batch.Events.AddRange(encoded);
        }

        if (isFirst)
        {
            WriteAllAsync(bucket, mark).Watch();
        }

        return batch.Stored.Task;
    }

    private async Task WriteAllAsync(BucketRecord bucket, FeedMark mark)
    {
        var feed = new BucketFeed(pool, mark);
        bool hasGap = false;
        bool isEnded = false;
        while (Take(mark, hasGap) is { } batch)
        {
            if (isEnded)
            {
                batch.Stored.SetResult(true);
                continue;
            }

            Exception? error = await FailureOfAsync(async patience =>
            {
                bool isLiving = await WriteAsync(feed, batch.Events, hasGap || batch.FollowsGap, patience);
                batch.Stored.SetResult(true);
                if (!isLiving)
                {
                    await keeper.TrimAsync(bucket, mark, patience);
                }
            });
            if (error is not null && !hasGap)
            {
                LogFailed(logger, bucket.Name, error);
            }

            // A failure of the trimming loses no event, and a gateway that has stopped can write nothing more.
            isEnded = !batch.Stored.Task.IsCompleted && await TryEndAsync(bucket, feed);
            hasGap = batch.Stored.TrySetResult(isEnded) && !isEnded && error is not ObjectDisposedException;
            await Task.Delay(hasGap ? s_pause : TimeSpan.Zero, time);
        }
    }

    private async Task<bool> TryEndAsync(BucketRecord bucket, BucketFeed feed)
    {
        // The first attempt may hang at an index shard in the feed's placement group. The second finds the mark gone.
        for (int attempt = 0; attempt < 2; attempt++)
        {
            Exception? error = await FailureOfAsync(patience =>
                keeper.UnmarkAsync(bucket, feed.Mark, evenIfResharding: true, patience)
            );
            if (error is null)
            {
                DiscardAsync(feed).Watch();
                return true;
            }
        }

        return false;
    }

    // No record names this feed any more, so the collector would not find it.
    private async Task DiscardAsync(BucketFeed feed)
    {
        while (await FailureOfAsync(feed.RemoveAsync) is S3Exception or OperationCanceledException)
        {
            await Task.Delay(s_patience, time);
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "The requests that wait need an answer after any failure.")]
    private async Task<Exception?> FailureOfAsync(Func<CancellationToken, ValueTask> step)
    {
        using var patience = new CancellationTokenSource(s_patience, time);
        try
        {
            await step(patience.Token);
            return null;
        }
        catch (Exception error)
        {
            return error;
        }
    }

    private Batch? Take(FeedMark mark, bool evenIfEmpty)
    {
        lock (_waiting)
        {
            Batch batch = _waiting[mark];
            if (batch.Events.Count == 0 && !batch.FollowsGap && !evenIfEmpty)
            {
                _waiting.Remove(mark);
                return null;
            }

            _waiting[mark] = new Batch();
            return batch;
        }
    }

    // False if nobody listens. Each attempt reads first: a gateway that remembered the next number would always be
    // faster than the others, and starve them.
    private async ValueTask<bool> WriteAsync(
        BucketFeed feed,
        List<byte[]> events,
        bool afterGap,
        CancellationToken cancellation
    )
    {
        for (int attempt = 0; afterGap || events.Count > 0; attempt++)
        {
            if (attempt == MostAttempts)
            {
                throw new S3Exception(S3Error.ServiceUnavailable, "Other gateways keep the bucket's feed busy.");
            }

            if (await keeper.FindLivingAsync(feed, cancellation) is not { } state)
            {
                return false;
            }

            if (await feed.TryAppendAsync(state, events, afterGap, cancellation))
            {
                afterGap = false;
            }
        }

        return true;
    }

    [LoggerMessage(90, LogLevel.Warning, "The feed for the listeners of bucket {Bucket} cannot be changed")]
    private static partial void LogFailed(ILogger logger, string bucket, Exception error);

    private sealed class Batch
    {
        internal List<byte[]> Events { get; } = [];

        internal bool FollowsGap { get; set; }

        internal TaskCompletionSource<bool> Stored { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
