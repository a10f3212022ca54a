using Microsoft.AspNetCore.Http;
using Storage.S3.Authentication;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Puts the events of a request into their topics' queues before the request is answered. So a client that has
/// an answer knows that they will be sent, whichever gateway dies.</summary>
internal sealed class Notifier(ITopics topics, string region, TimeProvider time)
{
    private readonly Lock _lock = new();
    private long _lastTicks;

    /// <summary>Stores the events of what a request has done since the last call.</summary>
    /// <exception cref="S3Exception">They may not be stored: the request must not be answered well.</exception>
    internal ValueTask StoreAsync(HttpContext context, RequestOutcome outcome) =>
        RulesOf(outcome).Length == 0
            ? default
            : StoreAsync(
                new EventOrigin(
                    context.Response.Headers["x-amz-request-id"].ToString(),
                    context.Connection.RemoteIpAddress,
                    PostForm.Is(context.Request)
                ),
                outcome
            );

    /// <summary>The same for a request that did not come over HTTP.</summary>
    internal async ValueTask StoreAsync(EventOrigin origin, RequestOutcome outcome)
    {
        var events = new List<(string Topic, (DateTimeOffset, byte[]) Event)>();
        foreach (TouchedObject touched in outcome.TakeUntold())
        {
            if (EventRecord.NameOf(origin, outcome.Access!.Action, touched) is not { } name)
            {
                continue;
            }

            foreach (NotificationRule rule in RulesOf(outcome).Where(rule => rule.Matches("s3:" + name, touched.Key)))
            {
                DateTimeOffset now = NextTime();
                events.Add(
                    (rule.Topic, (now, EventRecord.Write(origin, outcome, name, rule.Id, touched, region, now)))
                );
            }
        }

        foreach (
            IGrouping<string, (DateTimeOffset, byte[])> topic in events.GroupBy(one => one.Topic, one => one.Event)
        )
        {
            await topics.PublishAsync(topic.Key, NotificationRule.OwnerOf(outcome.Bucket!.Settings, topic.Key), topic);
        }
    }

    private static NotificationRule[] RulesOf(RequestOutcome outcome) =>
        outcome is { Access: not null, Bucket: { } bucket } ? NotificationRule.Of(bucket.Settings) : [];

    // Rises even if the clock is set back.
    private DateTimeOffset NextTime()
    {
        lock (_lock)
        {
            return new(_lastTicks = Math.Max(_lastTicks + 1, time.GetUtcNow().UtcTicks), default);
        }
    }
}
