using System.Collections.Immutable;
using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>An index shard or a record of S3 whose loss no operator has accepted.</summary>
/// <param name="Bucket">The bucket; empty for a record that is no bucket's.</param>
/// <param name="Pool">The id of the pool of indexes.</param>
/// <param name="Pg">The PG that had it.</param>
/// <param name="Text">Names it for people, without any key.</param>
public sealed record BucketLoss(string Bucket, long Pool, string Pg, string Text);

/// <summary>What the leading monitor's last audit of S3's indexes and records has found. Immutable.</summary>
public sealed class BucketHealth
{
    private readonly ImmutableDictionary<(string What, string Progress), TimeSpan> _since;
    private readonly TimeSpan _seenAt;

    private BucketHealth(
        IReadOnlyList<BucketLoss> losses,
        ImmutableDictionary<(string, string), TimeSpan> since,
        TimeSpan seenAt
    ) => (Losses, _since, _seenAt) = (losses, since, seenAt);

    /// <summary>How long work may make no progress without a warning.</summary>
    public static TimeSpan Patience { get; } = TimeSpan.FromMinutes(10);

    /// <summary>Nothing was found.</summary>
    public static BucketHealth None { get; } = new([], ImmutableDictionary<(string, string), TimeSpan>.Empty, default);

    /// <summary>The losses that wait for an operator.</summary>
    public IReadOnlyList<BucketLoss> Losses { get; }

    /// <summary>Takes the result of an audit.</summary>
    /// <param name="losses">All losses.</param>
    /// <param name="unfinished">Each work once, as in <c>the removal of bucket b</c>, with a text that changes when it
    /// makes progress.</param>
    /// <param name="now">The time, on a clock that never goes back.</param>
    /// <returns>The new state.</returns>
    public BucketHealth With(
        IReadOnlyList<BucketLoss> losses,
        IEnumerable<(string What, string Progress)> unfinished,
        TimeSpan now
    ) => new(losses, unfinished.ToImmutableDictionary(work => work, work => _since.GetValueOrDefault(work, now)), now);

    internal void Judge(List<HealthFinding> findings)
    {
        HealthReport.Add(
            findings,
            HealthCodes.BucketIndexLost,
            $"S3 has lost {HealthReport.Plural(Losses.Count, "part")} of its indexes and records, and answers errors",
            [.. Losses.Select(loss => $"{loss.Text}, in pg {loss.Pg}")],
            "'storage lost ls' names the ranges of keys; 'storage lost repair --accept NAME --yes-i-really-mean-it' "
                + "gives them up for a bucket or a record, and then you can upload them again"
        );
        string[] stalled =
        [
            .. from work in _since
            let waited = _seenAt - work.Value
            where waited >= Patience
            select $"{work.Key.What} has made no progress for at least {(long)waited.TotalMinutes} minutes",
        ];
        HealthReport.Add(
            findings,
            HealthCodes.BucketWorkUnfinished,
            $"work on {HealthReport.Plural(stalled.Length, "bucket")} has stopped half-way",
            [.. stalled.Order(StringComparer.Ordinal)],
            "S3 gateways take it up again within two hours, so check that one runs, and read its log"
        );
    }
}
