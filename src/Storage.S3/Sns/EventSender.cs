using System.Diagnostics.CodeAnalysis;
using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Sns;

/// <summary>
/// Calls the addresses of topics with the events in their queues, one after the other, and one gateway at a time. An
/// event that is not taken is sent again, and the others wait behind it. One whose sender died may arrive twice.
/// </summary>
internal sealed partial class EventSender(
    Pool pool,
    TopicStore topics,
    AllowedAddresses webhooks,
    HttpClient http,
    TimeProvider time,
    ILogger logger
)
{
    private static readonly TimeSpan s_life = TimeSpan.FromDays(1);
    private static readonly TimeSpan s_firstPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromSeconds(30);

    // So often the queues of other gateways are looked for.
    private static readonly TimeSpan s_round = TimeSpan.FromMinutes(1);

    private readonly WorkLease _lease = new(pool, "sender", time);
    private readonly Channel<string> _wanted = Channel.CreateUnbounded<string>();

    // Topics that are being served, and whether events came since their queue was last read; also the lock.
    private readonly Dictionary<string, bool> _served = new(StringComparer.Ordinal);

    /// <summary>Tells that a topic's queue has grown.</summary>
    internal void Wake(string topic)
    {
        lock (_served)
        {
            if (_served.TryAdd(topic, false))
            {
                _wanted.Writer.TryWrite(topic);
            }
            else
            {
                _served[topic] = true;
            }
        }
    }

    /// <summary>Goes on until it is told to end.</summary>
    internal async Task RunAsync(ChoreRunner chores, CancellationToken cancellation)
    {
        List<Task> running =
        [
            chores.RepeatAsync(
                "the search for waiting events",
                s_round,
                () => SearchAsync(cancellation),
                cancellation,
                beginsAtOnce: true
            ),
        ];
        try
        {
            await foreach (string topic in _wanted.Reader.ReadAllAsync(cancellation))
            {
                running.RemoveAll(task => task.IsCompletedSuccessfully);
                running.Add(ServeAsync(topic, cancellation));
            }
        }
        finally
        {
            await Task.WhenAll(running);
        }
    }

    private async Task SearchAsync(CancellationToken cancellation)
    {
        await foreach (string topic in new WorkLists(pool).ListAsync(WorkLists.Events, cancellation))
        {
            Wake(topic);
        }
    }

    private async Task ServeAsync(string topic, CancellationToken cancellation)
    {
        TimeSpan pause = s_firstPause;
        bool isTold = false;
        while (true)
        {
            (bool isEmpty, string? problem) = await TryEmptyAsync(topic, cancellation);
            if (isEmpty && TryEnd(topic))
            {
                return;
            }

            if (problem is not null && !isTold)
            {
                LogWaiting(logger, topic, problem);
            }

            isTold = problem is not null;
            await Task.Delay(isEmpty ? TimeSpan.Zero : pause, time, cancellation);
            pause = isTold ? TimeSpan.FromTicks(Math.Min(2 * pause.Ticks, s_longestPause.Ticks)) : s_firstPause;
        }
    }

    private bool TryEnd(string topic)
    {
        lock (_served)
        {
            _served.Remove(topic, out bool hasMore);
            return !hasMore || !_served.TryAdd(topic, false);
        }
    }

    // Neither empty nor a problem: another gateway is at it.
    [SuppressMessage("Design", "CA1031", Justification = "Nobody waits for it: what goes wrong is told by the log.")]
    private async Task<(bool IsEmpty, string? Problem)> TryEmptyAsync(string topic, CancellationToken cancellation)
    {
        var queue = new EventQueue(pool, topic);
        try
        {
            return (
                await queue.PeekAsync(cancellation) is null || await SendAllAsync(topic, queue, cancellation),
                null
            );
        }
        catch (Exception error) when (error is not InvariantException && !cancellation.IsCancellationRequested)
        {
            return (false, error.GetBaseException().Message);
        }
    }

    // False if another gateway has the queue.
    private async Task<bool> SendAllAsync(string topic, EventQueue queue, CancellationToken cancellation)
    {
        if (!await _lease.TryTakeAsync(queue.ObjectName, cancellation))
        {
            return false;
        }

        try
        {
            while (await queue.PeekAsync(cancellation) is { } page)
            {
                // Only who has the lease closes the queue, because the lease goes with it.
                if (page is [] && await queue.TryCloseAsync(cancellation))
                {
                    break;
                }

                // Looked up each time: the address, or what the operator allows, may have changed.
                Topic? found = TopicArn.Read(topic) is { } arn
                    ? await topics.FindAsync(arn.Account, arn.Name, cancellation)
                    : null;
                QueuedEvent[] lost =
                [
                    .. page.Where(one => found is null || time.Judge().HasReached(one.Time + s_life)),
                ];
                if (lost.Length > 0)
                {
                    await queue.RemoveAsync(lost, cancellation);
                    LogLost(logger, lost.Length, topic, found is null ? "it was removed" : "they have waited a day");
                    continue;
                }

                QueuedEvent[] foreign = [.. page.Where(one => one.Incarnation != found!.OwnerIncarnation)];
                if (foreign.Length > 0)
                {
                    await queue.RemoveAsync(foreign, cancellation);
                    LogLost(logger, foreign.Length, topic, "it has another owner now; set the bucket's rules again");
                    continue;
                }

                var delivery = new TopicDelivery(TopicArn.Read(topic) ?? default, found);
                QueuedEvent[] refused = [.. page.Where(one => !delivery.Takes(one.Text))];
                if (refused.Length > 0)
                {
                    await queue.RemoveAsync(refused, cancellation);
                    LogLost(logger, refused.Length, topic, "its policy does not take them from their bucket");
                    continue;
                }

                foreach (QueuedEvent next in page)
                {
                    if (!await _lease.RenewAsync(queue.ObjectName, cancellation))
                    {
                        return false;
                    }

                    await CallAsync(found!, next.Text, cancellation);
                    await queue.RemoveAsync([next], cancellation);
                }
            }

            return true;
        }
        finally
        {
            await _lease.ReleaseAsync(queue.ObjectName, cancellation);
        }
    }

    private async Task CallAsync(Topic topic, byte[] text, CancellationToken cancellation)
    {
        Uri address = webhooks.Find(topic.Attributes.GetValueOrDefault(Topic.Endpoint, ""))
            ?? throw new HttpRequestException("it has no address that this gateway may call (--webhooks)");
        using var request = new HttpRequestMessage(HttpMethod.Post, address)
        {
            Content = new ByteArrayContent(text) { Headers = { ContentType = new("application/json") } },
        };

        // The answer's body says nothing that matters, and may be of any length.
        using HttpResponseMessage answer = await http.SendAsync(
            request,
            HttpCompletionOption.ResponseHeadersRead,
            cancellation
        );
        answer.EnsureSuccessStatusCode();
    }

    [LoggerMessage(13, LogLevel.Warning, "Events lost: {Count} for {Topic}: {Reason}")]
    private static partial void LogLost(ILogger logger, int count, string topic, string reason);

    [LoggerMessage(14, LogLevel.Warning, "Events for {Topic} wait, and will be sent again: {Reason}")]
    private static partial void LogWaiting(ILogger logger, string topic, string reason);
}
