using System.Buffers;
using System.Text.Json;
using Microsoft.AspNetCore.Http;
using Storage.S3.Access;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Health;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Serves MinIO's ListenBucketNotification: an answer without an end, with a line of JSON for each event.
/// </summary>
internal sealed class ListenRequests(ObjectStack stack, ICallerDirectory callers, Readiness readiness)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    internal ListenerCount Count { get; } = new(stack.Options.MostConnections);

    /// <summary>Sends a bucket's events until the client hangs up.</summary>
    /// <exception cref="S3Exception">The listener is refused or ended.</exception>
    internal async Task HandleAsync(S3Call call, BucketRecord bucket)
    {
        // The answer would outlive the address. And Version 2 does not sign 'events', so whoever holds the address of a
        // listing could add it.
        if (!call.Caller.IsAnonymous && call.Header("Authorization").Length == 0)
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                "A presigned address cannot listen. Sign with the Authorization header."
            );
        }

        var query = ListenQuery.Of(call);
        ExpectRunning();
        Count.Enter(call.Owner);
        bool hasLostEvents = false;
        try
        {
            var cursors = new List<FeedCursor>();
            foreach (string feed in query.Feeds)
            {
                cursors.Add(await stack.Feeds.OpenAsync(bucket, feed, call.Cancellation));
            }

            call.Response.ContentType = "text/event-stream";
            call.Response.Headers.CacheControl = "no-cache";
            call.Response.Headers["X-Accel-Buffering"] = "no"; // else nginx holds the lines back
            await SendAsync(call, bucket, []);
            try
            {
                await FollowAsync(call, query, cursors);
            }
            catch (S3Exception error)
            {
                // The exception goes on to break the connection. After an orderly end, MinIO's clients would connect
                // again without telling their users that they may have missed something.
                hasLostEvents = error.Error == FeedCursor.EventsLost;
                JsonEncodedText reason = JsonEncodedText.Encode($"{error.Error.Code}: {error.Message}");
                await call.Response.WriteAsync($"{{\"Err\":\"{reason}\"}}\n", call.Cancellation);
                throw;
            }
        }
        finally
        {
            Count.Leave(call.Owner, hasLostEvents);
        }
    }

    private async Task FollowAsync(S3Call call, ListenQuery query, List<FeedCursor> cursors)
    {
        long lastPing = stack.Time.GetTimestamp();
        while (true)
        {
            ExpectRunning();

            // With each ping even a quiet feed is read, which renews its lease.
            bool isPingDue = stack.Time.GetElapsedTime(lastPing) >= query.Ping;
            var events = new List<ObjectEvent>();
            foreach (FeedCursor cursor in cursors.Where(cursor => isPingDue || cursor.MayHaveNews))
            {
                ObjectEvent[] read = await cursor.ReadAsync(call.Cancellation);
                events.AddRange(read.Where(one => query.Rule.Matches("s3:" + one.Name, one.Key)));
            }

            if (isPingDue || events.Count > 0)
            {
                // Rights are read after the events, so nothing is sent that happened after they were withdrawn.
                (call, BucketRecord bucket) = await JudgeAgainAsync(call);
                if (!cursors.TrueForAll(cursor => cursor.Mark.IsIn(bucket.Settings)))
                {
                    throw new S3Exception(FeedCursor.EventsLost);
                }

                if (query.HearsCreations)
                {
                    events = await OvertakenRemovals.DropAsync(stack.Index, bucket, events, call.Cancellation);
                }

                await SendAsync(call, bucket, events);
                lastPing = isPingDue ? stack.Time.GetTimestamp() : lastPing;
            }

            if (!cursors.Exists(cursor => cursor.IsBehind))
            {
                await Task.Delay(s_pause, stack.Time, call.Cancellation);
            }
        }
    }

    private async ValueTask<(S3Call Call, BucketRecord Bucket)> JudgeAgainAsync(S3Call call)
    {
        Caller caller = await callers.FindCallerAsync(
            call.AccessKey,
            SignatureV4.TokenOf(call.Request),
            call.Cancellation
        );
        if (caller.Source != call.Caller.Source)
        {
            throw new S3Exception(S3Error.InvalidAccessKeyId); // another key has taken its name
        }

        MatchBudget.Renew(call.Context);
        call = call with { Caller = caller, Access = call.Access with { Caller = caller } };
        BucketRecord bucket = await stack.Buckets.FindNowAsync(call.Access.Bucket, call.Cancellation);
        call.Access.Expect(bucket);
        return (call, bucket);
    }

    // Without events it sends a line that clients pass over, which keeps proxies from closing the connection.
    private async Task SendAsync(S3Call call, BucketRecord bucket, List<ObjectEvent> events)
    {
        var lines = new ArrayBufferWriter<byte>();
        foreach (ObjectEvent what in events)
        {
            lines.Write(EventRecord.ForListener(what, bucket, stack.Region.Name, ShownHeadersOf(call, bucket, what)));
            lines.Write("\n"u8);
        }

        if (events.Count == 0)
        {
            lines.Write("{\"Records\":[]}\n"u8);
        }

        await call.Response.Body.WriteAsync(lines.WrittenMemory, call.Cancellation);
        call.Outcome.BytesOut += lines.WrittenCount;
    }

    // As much as HeadObject would show without a customer's key.
    private static Dictionary<string, string> ShownHeadersOf(S3Call call, BucketRecord bucket, ObjectEvent what) =>
        what is { IsRead: false, Entry: { } entry }
        && entry.Encryption?.CustomerKeyMd5 is null
        && (call.Access with { Key = what.Key }).Grants(Permission.GetObject, bucket, entry)
            ? entry.Headers
            : [];

    private void ExpectRunning()
    {
        if (readiness.IsDraining)
        {
            throw new S3Exception(S3Error.ServiceUnavailable, "The gateway is stopping.");
        }
    }
}
