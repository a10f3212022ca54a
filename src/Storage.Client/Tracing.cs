using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Spans of sampled requests. OSDs only tell the client where the time went, so that no OSD needs a collector,
/// and no two clocks have to agree.</summary>
[Experimental(NoPromise.Id)]
public static class Tracing
{
    /// <summary>The name of the source of our traces.</summary>
    public const string SourceName = "Storage";

    private static readonly ActivitySource s_source = new(SourceName);
    private static long s_requests;

    /// <summary>One of so many requests is traced; 0, the default, for none.</summary>
    public static int Every { get; set; }

    /// <summary>The span of the request on whose behalf this code runs; null if that is not traced.</summary>
    internal static Activity? Request =>
        Every > 0 && Activity.Current is { IsStopped: false } span && span.Source == s_source ? span : null;

    /// <summary>Whether the request that has just come is to be traced.</summary>
    public static bool IsTurn() => Every > 0 && Interlocked.Increment(ref s_requests) % Every == 0;

    /// <summary>Begins a request's span, and makes it the current one.</summary>
    /// <param name="name">What it does.</param>
    /// <param name="parent">The caller's W3C <c>traceparent</c>, if it has sent one.</param>
    public static Activity? Begin(string name, string? parent = null)
    {
        Activity.Current = null;
        _ = ActivityContext.TryParse(parent, null, isRemote: true, out ActivityContext caller);
        return s_source.StartActivity(name, ActivityKind.Server, caller);
    }

    /// <summary>Adds an operation that is being answered to its request's span.</summary>
    internal static void Add(PendingOperation operation, OsdId primary, OperationTrace trace, DateTimeOffset now)
    {
        (Activity request, DateTimeOffset issued) = operation.Trace!;
        Activity? before = Activity.Current;
        bool isWrite = operation.Operation!.IsWrite;
        ActivityContext call = Span(isWrite ? "object write" : "object read", request.Context, issued, now, primary);

        // The way there is taken to be as long as the way back.
        DateTimeOffset arrived = issued + new TimeSpan(Math.Max(0, (now - issued - trace.Answered).Ticks) / 2);
        ActivityContext served = Span("osd", call, arrived, arrived + trace.Answered, primary);
        Span("queue", served, arrived, arrived + trace.Started, primary);
        foreach ((OsdId osd, TimeSpan at) in isWrite ? trace.Durable : [(primary, trace.Answered)])
        {
            Span(isWrite ? "disk commit" : "disk read", served, arrived + trace.Started, arrived + at, osd);
        }

        Activity.Current = before;

        ActivityContext Span(string name, ActivityContext parent, DateTimeOffset from, DateTimeOffset to, OsdId osd)
        {
            using Activity? span = s_source.StartActivity(name, ActivityKind.Internal, parent, startTime: from);
            span?.SetTag("storage.osd", osd.ToString())
                .SetTag("storage.pg", operation.Lane?.Group.ToString())
                .SetEndTime(to.UtcDateTime);
            return span?.Context ?? default;
        }
    }
}

/// <summary>The request that an operation is traced for, and when the operation was issued.</summary>
internal sealed record TracedCall(Activity Request, DateTimeOffset Issued);
