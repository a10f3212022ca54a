using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>What a listener asks for.</summary>
/// <param name="Rule">The events and keys that it wants.</param>
/// <param name="Ping">How long it may hear nothing.</param>
internal sealed record ListenQuery(NotificationRule Rule, TimeSpan Ping)
{
    private const int LongestPingSeconds = 10;

    private static readonly string[] s_reads =
    [
        "s3:ObjectAccessed:*",
        "s3:ObjectAccessed:Get",
        "s3:ObjectAccessed:Head",
    ];

    // 'mc mirror --watch' asks for these also if it follows one bucket, whose removal ends the listener instead.
    private static readonly string[] s_ofBuckets = ["s3:BucketCreated:*", "s3:BucketRemoved:*"];

    /// <summary>The feeds that have its events: see <see cref="FeedMark"/>.</summary>
    internal IEnumerable<string> Feeds =>
        Rule.Events.Select(name => s_reads.Contains(name) ? FeedMark.Reads : FeedMark.Changes).Distinct();

    /// <summary>Whether it hears of new objects. If not, no event can stand in for a removal that is dropped.</summary>
    internal bool HearsCreations => Rule.Events.Any(one => one.Contains(":ObjectCreated:", StringComparison.Ordinal));

    /// <summary>Reads a request's parameters.</summary>
    /// <exception cref="S3Exception">They ask for what is not served.</exception>
    internal static ListenQuery Of(S3Call call)
    {
        string[] events = [.. call.Request.Query["events"].OfType<string>().Except(s_ofBuckets)];
        string[] known = [.. NotificationRule.Known, .. s_reads];
        if (events.Length == 0 || events.Except(known).Any())
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                $"Each parameter 'events' must be one of {string.Join(", ", known)}."
            );
        }

        if (call.Request.Query["prefix"].Count > 1 || call.Request.Query["suffix"].Count > 1)
        {
            throw new S3Exception(S3Error.InvalidArgument, "A listener has at most one prefix and one suffix.");
        }

        return new ListenQuery(
            new NotificationRule("", "", events, call.Query("prefix"), call.Query("suffix")),
            TimeSpan.FromSeconds(Math.Max(1, call.Limit("ping", LongestPingSeconds)))
        );
    }
}
