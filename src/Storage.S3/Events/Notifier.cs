using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>
/// Tells of what happens to objects, by calling the addresses of topics. A topic gets its events one after the other,
/// in the order in which their requests were answered; one that is not taken is sent again for ten minutes, and the
/// others wait behind it. Events wait in memory, so a gateway that ends loses them.
/// </summary>
internal sealed partial class Notifier(
    TopicStore topics,
    AllowedAddresses webhooks,
    string region,
    TimeProvider time,
    ILogger logger
)
{
    /// <summary>Events that wait, of all topics together; about 10 MB.</summary>
    internal const int MostWaiting = 10_000;

    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_firstPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromMinutes(1);

    // It goes where it is sent and nowhere else.
    private static readonly HttpClient s_http = new(
        new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseProxy = false,
            PooledConnectionLifetime = TimeSpan.FromMinutes(1), // a host's address may change
        }
    )
    {
        Timeout = TimeSpan.FromSeconds(10),
    };

    // Topics that have events, each with a task that sends them; also the lock of all that is in it.
    private readonly Dictionary<string, Queue<Waiting>> _queues = new(StringComparer.Ordinal);
    private int _waiting;
    private int _refused;
    private long? _toldRefusal;

    private readonly record struct Waiting(byte[] Text, string Bucket, long Since);

    /// <summary>Notes a request that was answered well, if its bucket tells of such.</summary>
    internal void Add(HttpContext context, RequestOutcome outcome)
    {
        if (
            outcome is not { Access: { } access, Bucket: { } bucket, Error: "" }
            || NotificationRule.Of(bucket.Settings) is not { Length: > 0 } rules
        )
        {
            return;
        }

        foreach (TouchedObject touched in outcome.Objects)
        {
            if (EventRecord.NameOf(context.Request, access.Action, touched) is not { } name)
            {
                continue;
            }

            foreach (NotificationRule rule in rules.Where(rule => rule.Matches("s3:" + name, touched.Key)))
            {
                byte[] text = EventRecord.Write(context, outcome, name, rule.Id, touched, region, time.GetUtcNow());
                Add(rule.Topic, new Waiting(text, bucket.Name, time.GetTimestamp()));
            }
        }
    }

    private void Add(string topic, Waiting notification)
    {
        lock (_queues)
        {
            if (_waiting >= MostWaiting)
            {
                _refused++;
                if (_toldRefusal is not { } told || time.GetElapsedTime(told) >= s_longestPause)
                {
                    LogLost(logger, _refused, notification.Bucket, topic, $"{MostWaiting} others wait already");
                    (_refused, _toldRefusal) = (0, time.GetTimestamp());
                }

                return;
            }

            _waiting++;
            if (!_queues.TryGetValue(topic, out Queue<Waiting>? queue))
            {
                _queues.Add(topic, queue = new Queue<Waiting>());
                _ = Task.Run(() => SendAllAsync(topic, queue));
            }

            queue.Enqueue(notification);
        }
    }

    private async Task SendAllAsync(string topic, Queue<Waiting> queue)
    {
        TimeSpan pause = s_firstPause;
        long failing = 0;
        while (Next(topic, queue) is { } next)
        {
            string problem = await TrySendAsync(topic, next.Text);
            if (problem.Length == 0)
            {
                Take(queue);
                (pause, failing) = (s_firstPause, 0);
                continue;
            }

            failing = failing == 0 ? time.GetTimestamp() : failing;
            if (time.GetElapsedTime(failing) >= s_patience)
            {
                GiveUp(topic, queue, problem);
            }

            await Task.Delay(pause, time);
            pause = pause * 2 < s_longestPause ? pause * 2 : s_longestPause;
        }
    }

    private Waiting? Next(string topic, Queue<Waiting> queue)
    {
        lock (_queues)
        {
            if (queue.TryPeek(out Waiting next))
            {
                return next;
            }

            _queues.Remove(topic);
            return null;
        }
    }

    private void Take(Queue<Waiting> queue)
    {
        lock (_queues)
        {
            _waiting--;
            queue.Dequeue();
        }
    }

    // All that have waited for so long have waited for the same address, which took nothing meanwhile.
    private void GiveUp(string topic, Queue<Waiting> queue, string problem)
    {
        lock (_queues)
        {
            int lost = 0;
            string bucket = "";
            while (queue.TryPeek(out Waiting next) && time.GetElapsedTime(next.Since) >= s_patience)
            {
                bucket = queue.Dequeue().Bucket;
                _waiting--;
                lost++;
            }

            if (lost > 0)
            {
                LogLost(logger, lost, bucket, topic, problem);
            }
        }
    }

    // Returns what is wrong, or nothing.
    [SuppressMessage("Design", "CA1031", Justification = "Nobody waits for it: what goes wrong is told by the log.")]
    private async Task<string> TrySendAsync(string topic, byte[] text)
    {
        try
        {
            // Looked up each time: the address, or what the operator allows, may have changed.
            if (
                TopicArn.Read(topic) is not { } arn
                || await topics.FindAsync(arn.Account, arn.Name, CancellationToken.None) is not { } found
                || webhooks.Find(found.Attributes.GetValueOrDefault(Topic.Endpoint, "")) is not { } address
            )
            {
                return "the topic has no address that may be called";
            }

            using var request = new HttpRequestMessage(HttpMethod.Post, address)
            {
                Content = new ByteArrayContent(text) { Headers = { ContentType = new("application/json") } },
            };

            // The answer's body says nothing that matters, and may be of any length.
            using HttpResponseMessage answer = await s_http.SendAsync(
                request,
                HttpCompletionOption.ResponseHeadersRead
            );
            return answer.IsSuccessStatusCode ? "" : $"{address} answered {(int)answer.StatusCode}";
        }
        catch (Exception error)
        {
            return error.Message;
        }
    }

    [LoggerMessage(13, LogLevel.Warning, "Events lost: {Count}, the last of bucket {Bucket}, for {Topic}: {Reason}")]
    private static partial void LogLost(ILogger logger, int count, string bucket, string topic, string reason);
}
