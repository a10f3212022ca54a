using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Reactor;
using Storage.S3.Backend;

namespace Storage.S3.Buckets;

/// <summary>Counts the buckets that were made before format level 5, and ends counts whose process has died
/// (<see cref="BucketRecount"/>). Gateways share the buckets.</summary>
internal sealed partial class PendingCounts(Pool pool, TimeProvider time, ChoreRunner chores, ILogger logger)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(30);

    private readonly BucketRecount _recount = new(pool, time);
    private readonly WorkLists _lists = new(pool);

    /// <summary>Goes on until it is told to end.</summary>
    internal Task RunAsync(CancellationToken cancellation) =>
        chores.RepeatAsync(
            "the counting of buckets",
            s_period,
            () => RunOnceAsync(cancellation).AsTask(),
            cancellation
        );

    /// <summary>Goes through the list of such buckets once.</summary>
    internal async ValueTask RunOnceAsync(CancellationToken cancellation)
    {
        if (!await pool.HasLevelAsync(FormatLevel.BucketCounters, cancellation))
        {
            return;
        }

        await foreach (string name in _lists.ListAsync(WorkLists.Counts, cancellation))
        {
            await chores.TryAsync($"the counting of bucket {name}", cancellation, () => CountAsync(name, cancellation));
        }
    }

    private async Task CountAsync(string name, CancellationToken cancellation)
    {
        if (
            (await new BucketNames(pool).ReadAsync(name, cancellation)).Bucket is { Next: null } bucket
            && WorkLists.NeedsCount(bucket)
            && await _recount.TryTakeTurnAsync(bucket, cancellation)
            && await _recount.RunAsync(bucket, null, cancellation) is { } added
        )
        {
            LogCounted(logger, name, added.Objects, added.Bytes);
        }
    }

    [LoggerMessage(
        24,
        LogLevel.Information,
        "Bucket {Name} is counted: {Objects} objects and {Bytes} bytes were added"
    )]
    private static partial void LogCounted(ILogger logger, string name, long objects, long bytes);
}
