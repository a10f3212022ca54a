using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>What the notifications of buckets need from SNS. Safe for concurrent use.</summary>
internal interface ITopics
{
    /// <summary>Refuses a rule that a request wants to set, unless its topic takes the bucket's events.</summary>
    /// <returns>The incarnation of the topic's owner (<see cref="Incarnations"/>).</returns>
    /// <exception cref="S3Exception">There is no topic of that ARN, or it does not take them.</exception>
    ValueTask<long> ExpectTakesEventsAsync(string topic, S3Call call, BucketRecord bucket);

    /// <summary>Stores events durably in the queue of the topic of an ARN; some gateway sends them later, in the order
    /// of their times. It cannot be cancelled, because the objects have changed even if the client has gone.
    /// They are dropped unless the topic's owner has the incarnation.</summary>
    /// <exception cref="S3Exception">They may not be stored.</exception>
    ValueTask PublishAsync(string topic, long incarnation, IEnumerable<(DateTimeOffset Time, byte[] Text)> events);
}
