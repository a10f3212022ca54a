using Microsoft.AspNetCore.Http;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Puts the events of a request into their topics' queues before the request is answered. So a client that has
/// an answer knows that they will be sent, whichever gateway dies.</summary>
internal sealed class Notifier(Pool pool, EventSender sender, string region, TimeProvider time)
{
    private readonly Lock _lock = new();
    private long _lastTicks;

    /// <summary>Stores the events of what a request has done since the last call.</summary>
    /// <exception cref="S3Exception">They may not be stored: the request must not be answered well.</exception>
    internal ValueTask StoreAsync(HttpContext context, RequestOutcome outcome) =>
        outcome is { Access: not null, Bucket: { } bucket }
        && NotificationRule.Of(bucket.Settings) is { Length: > 0 } rules
            ? StoreAsync(context, outcome, rules)
            : default;

    private async ValueTask StoreAsync(HttpContext context, RequestOutcome outcome, NotificationRule[] rules)
    {
        var events = new List<(string Topic, QueuedEvent Event)>();
        foreach (TouchedObject touched in outcome.TakeUntold())
        {
            if (EventRecord.NameOf(context.Request, outcome.Access!.Action, touched) is not { } name)
            {
                continue;
            }

            foreach (NotificationRule rule in rules.Where(rule => rule.Matches("s3:" + name, touched.Key)))
            {
                DateTimeOffset now = NextTime();
                byte[] text = EventRecord.Write(context, outcome, name, rule.Id, touched, region, now);
                events.Add((rule.Topic, QueuedEvent.Of(now.UtcTicks, text)));
            }
        }

        foreach (IGrouping<string, QueuedEvent> topic in events.GroupBy(one => one.Topic, one => one.Event))
        {
            // Also if the client has gone: the objects have changed.
            await new EventQueue(pool, topic.Key).AddAsync(topic, CancellationToken.None);
            sender.Wake(topic.Key);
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
