using Storage.Client;
using Storage.Cluster;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>One listener's place in a feed, whose lease it renews. Not safe for concurrent use.</summary>
internal sealed class FeedCursor(BucketFeed feed, long next, TimeProvider time)
{
    /// <summary>Ends a listener that can no longer be told of every event.</summary>
    internal static readonly S3Error EventsLost = new(
        "EventsLost",
        503,
        "This listener has missed events. Listen again, and then list the bucket."
    );

    private ObjectWatch? _watch;

    internal FeedMark Mark => feed.Mark;

    /// <summary>Whether the last read has left events for the next.</summary>
    internal bool IsBehind { get; private set; }

    /// <summary>Whether a read may find events. The OSD tells of each write, so a quiet feed is not polled.</summary>
    internal bool MayHaveNews => IsBehind || _watch is not { IsQuiet: true };

    /// <summary>The next events, if there are any.</summary>
    /// <exception cref="S3Exception">Some are lost, or the cluster does not answer.</exception>
    internal async ValueTask<ObjectEvent[]> ReadAsync(CancellationToken cancellation)
    {
        _watch = new ObjectWatch();
        FeedState state = await feed.ReadStateAsync(cancellation, _watch) ?? throw new S3Exception(EventsLost);
        DateTimeOffset now = time.GetUtcNow();
        if (
            !now.IsWithinLease(state.Until - (BucketFeed.Lease * 0.75), BucketFeed.Lease)
            && !await feed.TryRenewAsync(now, cancellation)
        )
        {
            throw new S3Exception(EventsLost);
        }

        ObjectEvent[] events =
            state.Next == next
                ? []
                : await feed.ReadAsync(next, state.Next, cancellation) ?? throw new S3Exception(EventsLost);
        next += events.Length;
        IsBehind = next < state.Next;
        return events;
    }
}
