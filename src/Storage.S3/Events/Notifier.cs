using Microsoft.AspNetCore.Http;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Puts the events of a request into their topics' queues and their bucket's feeds before the request is
/// answered. So a client that has an answer knows that they will be sent, whichever gateway dies.</summary>
internal sealed class Notifier(ITopics topics, FeedWriter feeds, string region, TimeProvider time)
{
    private const int LongestUserAgent = 256;

    private readonly Lock _lock = new();
    private long _lastTicks;

    /// <summary>Stores the events of what a request has done since the last call.</summary>
    /// <exception cref="S3Exception">They may not be stored: the request must not be answered well.</exception>
    internal ValueTask StoreAsync(HttpContext context, RequestOutcome outcome) =>
        outcome is { Access: not null, Bucket.Settings: { Documents.Count: > 0 } settings }
        && (NotificationRule.Of(settings).Length > 0 || FeedMark.IsAnyIn(settings))
            ? StoreAsync(OriginOf(context), outcome)
            : default;

    /// <summary>The same for a request that did not come over HTTP.</summary>
    internal async ValueTask StoreAsync(EventOrigin origin, RequestOutcome outcome)
    {
        if (outcome is not { Access: { } access, Bucket: { } bucket })
        {
            return;
        }

        ObjectEvent[] events =
        [
            .. from touched in outcome.TakeUntold()
            let name = EventRecord.NameOf(origin, access.Action, touched)
            where name is not null
            select new ObjectEvent(
                name,
                touched.Key,
                touched.VersionId,
                touched.Entry,
                NextTime(),
                access.Caller.Account,
                origin.RequestId,
                $"{origin.Client}",
                origin.UserAgent
            ),
        ];

        // Listeners come first, because they would not notice what a failure of a topic has kept from them.
        bool isStored = await feeds.TryAddAsync(bucket, events);
        await PublishAsync(bucket, events);
        if (!isStored)
        {
            throw new S3Exception(
                S3Error.ServiceUnavailable,
                "The change was made, but the bucket's listeners could not be told. Try again."
            );
        }
    }

    /// <summary>Tells listeners of a change that the gateway has made by itself. If that fails, they are ended.
    /// </summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="key">The object.</param>
    /// <param name="entry">The new object or delete marker; null if the object was removed.</param>
    internal async ValueTask TellListenersAsync(BucketRecord bucket, string key, ObjectEntry? entry)
    {
        if (FeedMark.IsAnyIn(bucket.Settings))
        {
            ObjectEntry? made = entry is { IsMarker: false } ? entry : null;
            var touched = new TouchedObject(key, made, entry?.VersionId, entry is { IsMarker: true });
            string name = EventRecord.NameOf(
                default,
                made is null ? S3Action.DeleteObject : S3Action.PutObject,
                touched
            )!;
            await feeds.TryAddAsync(bucket, [new(name, key, touched.VersionId, made, NextTime(), bucket.Owner)]);
        }
    }

    private static EventOrigin OriginOf(HttpContext context)
    {
        string agent = context.Request.Headers.UserAgent.ToString();
        return new EventOrigin(
            context.Response.Headers["x-amz-request-id"].ToString(),
            context.Connection.RemoteIpAddress,
            PostForm.Is(context.Request),
            agent[..Math.Min(agent.Length, LongestUserAgent)]
        );
    }

    private async ValueTask PublishAsync(BucketRecord bucket, ObjectEvent[] events)
    {
        IEnumerable<IGrouping<string, (DateTimeOffset, byte[])>> byTopic =
            from what in events
            from rule in NotificationRule.Of(bucket.Settings)
            where !what.IsRead && rule.Matches("s3:" + what.Name, what.Key)
            let now = NextTime()
            group (now, EventRecord.ForTopic(what with { Time = now }, bucket, region, rule.Id)) by rule.Topic;
        foreach (IGrouping<string, (DateTimeOffset, byte[])> topic in byTopic)
        {
            await topics.PublishAsync(topic.Key, NotificationRule.OwnerOf(bucket.Settings, topic.Key), topic);
        }
    }

    // Rises even if the clock is set back.
    private DateTimeOffset NextTime()
    {
        lock (_lock)
        {
            return new(_lastTicks = Math.Max(_lastTicks + 1, time.GetUtcNow().UtcTicks), default);
        }
    }
}
