using System.Collections.Immutable;
using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>The buckets that wait for a count of their index, and since when this monitor has seen them wait. Gateways
/// count by themselves, so health only warns of a bucket that waits for long. Immutable.</summary>
public sealed class UncountedBuckets
{
    private readonly ImmutableSortedDictionary<string, TimeSpan> _since;
    private readonly TimeSpan _seenAt;

    private UncountedBuckets(ImmutableSortedDictionary<string, TimeSpan> since, TimeSpan seenAt) =>
        (_since, _seenAt) = (since, seenAt);

    /// <summary>How long a bucket may wait without a warning.</summary>
    public static TimeSpan Patience { get; } = TimeSpan.FromMinutes(30);

    /// <summary>No bucket is known to wait.</summary>
    public static UncountedBuckets None { get; } = new(ImmutableSortedDictionary<string, TimeSpan>.Empty, default);

    /// <summary>Takes the result of a poll.</summary>
    /// <param name="names">All buckets that wait now, each once.</param>
    /// <param name="now">The time, on a clock that never goes back.</param>
    /// <returns>The new state.</returns>
    public UncountedBuckets With(IEnumerable<string> names, TimeSpan now) =>
        new(
            names.ToImmutableSortedDictionary(
                name => name,
                name => _since.GetValueOrDefault(name, now),
                StringComparer.Ordinal
            ),
            now
        );

    internal void Judge(List<HealthFinding> findings)
    {
        string[] late =
        [
            .. from bucket in _since
            let waited = _seenAt - bucket.Value
            where waited >= Patience
            select $"bucket {bucket.Key} has waited for its count for at least {(long)waited.TotalMinutes} minutes",
        ];
        HealthReport.Add(
            findings,
            HealthCodes.BucketUncounted,
            $"the count of {HealthReport.Plural(late.Length, "bucket")} has not ended",
            [.. late],
            "S3 gateways count buckets in the background, so check that one runs and read its log; or run 'storage "
                + "s3 bucket recount BUCKET', which shows its progress"
        );
    }
}
