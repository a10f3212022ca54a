using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Storage.Reactor;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Events;
using Storage.S3.Iam;
using Storage.S3.Protocol;

namespace Storage.S3.Sns;

/// <summary>The entry point of SNS: topics, their queues of events, and the calls of their addresses.</summary>
internal sealed class SnsService : ITopics
{
    // Far less than the hour for which an unused entry of the work lists stays.
    private static readonly TimeSpan s_listingLife = TimeSpan.FromMinutes(10);

    private readonly Pool _pool;
    private readonly string _region;
    private readonly TimeProvider _time;
    private readonly TopicStore _topics;
    private readonly EventSender _sender;

    // When this process last entered each topic into the work lists.
    private readonly ConcurrentDictionary<string, long> _listed = new(StringComparer.Ordinal);

    internal SnsService(Pool pool, IamService iam, S3Options options, TimeProvider time, ILogger logger)
    {
        var webhooks = new AllowedAddresses(options.Webhooks);
        _pool = pool;
        _region = options.Region;
        _time = time;
        _topics = new TopicStore(pool);
        _sender = new EventSender(pool, _topics, webhooks, OutgoingCalls.For(options), time, logger);
        Actions = new TopicActions(_topics, iam.Identities, webhooks, options.Region);
    }

    /// <summary>The requests that clients may send.</summary>
    internal IIamActions Actions { get; }

    /// <summary>Sends the queued events until it is told to end.</summary>
    internal Task RunAsync(ChoreRunner chores, CancellationToken cancellation) =>
        _sender.RunAsync(chores, cancellation);

    public async ValueTask<long> ExpectTakesEventsAsync(string topic, S3Call call, BucketRecord bucket)
    {
        if (
            TopicArn.Read(topic) is not { } arn
            || await _topics.FindAsync(arn.Account, arn.Name, call.Cancellation) is not { } found
        )
        {
            throw new S3Exception(S3Error.InvalidArgument, $"There is no topic {topic}: create it by SNS.");
        }

        // A topic that does not invite the service takes events on the word of somebody who may publish to it.
        var delivery = new TopicDelivery(arn, found);
        var facts = new RequestFacts(call.Caller, call.Request);
        var question = new PolicyQuestion(call.Caller, TopicDelivery.Action, arn.In(_region), facts);
        if (
            !delivery.AllowsService(BucketOrigin.Of(bucket), _region)
            && !(
                delivery.Takes(BucketOrigin.Of(bucket), _region)
                && Authorizer.Allows(question, arn.Account, found.ReadPolicy())
            )
        )
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                $"The topic {topic} does not take events from here. Its policy has to allow sns:Publish to the service "
                    + "s3.amazonaws.com, or both the caller and the bucket's owner need that right."
            );
        }

        return found.OwnerIncarnation;
    }

    public async ValueTask PublishAsync(
        string topic,
        long incarnation,
        IEnumerable<(DateTimeOffset Time, byte[] Text)> events
    )
    {
        await EnterIntoWorkListAsync(topic);
        QueuedEvent[] queued = [.. events.Select(one => QueuedEvent.Of(one.Time.UtcTicks, one.Text, incarnation))];
        await new EventQueue(_pool, topic).AddAsync(queued, CancellationToken.None);
        _sender.Wake(topic);
    }

    // Lets other gateways find the topic's queue if this one dies.
    private async ValueTask EnterIntoWorkListAsync(string topic)
    {
        if (_listed.TryGetValue(topic, out long since) && _time.GetElapsedTime(since) < s_listingLife)
        {
            return;
        }

        foreach (
            KeyValuePair<string, long> old in _listed.Where(one => _time.GetElapsedTime(one.Value) >= s_listingLife)
        )
        {
            _listed.TryRemove(old);
        }

        long now = _time.GetTimestamp();
        await new WorkLists(_pool).AddAsync([WorkLists.EntryOf(WorkLists.Events, topic)], CancellationToken.None);
        _listed[topic] = now;
    }
}
