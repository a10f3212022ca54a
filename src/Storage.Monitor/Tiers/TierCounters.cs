using Storage.Messaging;

namespace Storage.Monitor.Tiers;

/// <summary>Adds up what the tiers have served and moved since this monitor leads. It adds the differences between an
/// OSD's reports, because a sum of the OSDs' own counts would fall whenever one of them restarts.</summary>
internal sealed class TierCounters
{
    private static readonly TierStatistics s_nothing = new();
    private readonly Dictionary<long, TierStatistics> _sums = [];

    /// <summary>Forgets everything.</summary>
    public void Clear() => _sums.Clear();

    /// <summary>The sums of a pool of the map: only its requests, and what it has promoted and demoted.</summary>
    public TierStatistics Of(long pool) => _sums.GetValueOrDefault(pool, s_nothing);

    /// <summary>Takes a report.</summary>
    /// <param name="report">The report.</param>
    /// <param name="before">The same OSD's report before it; null if this leader has none.</param>
    public void Record(OsdStatistics report, OsdStatistics? before)
    {
        foreach ((long pool, TierStatistics now) in report.Tiers)
        {
            // An OSD that leads no PG of a pool for a while may leave the pool out, and come back with its old counts.
            TierStatistics then = before?.Tiers.GetValueOrDefault(pool) ?? now;
            TierStatistics sum = Of(pool);
            _sums[pool] = new TierStatistics
            {
                Requests = Add(sum.Requests, then.Requests, now.Requests),
                RequestBytes = Add(sum.RequestBytes, then.RequestBytes, now.RequestBytes),
                Promoted = Add(sum.Promoted, then.Promoted, now.Promoted),
                Demoted = Add(sum.Demoted, then.Demoted, now.Demoted),
            };
        }
    }

    // A counter that went back was started anew with the process.
    private static long Add(long sum, long then, long now) => sum + (now >= then ? now - then : now);

    private static TierMoves Add(TierMoves sum, TierMoves then, TierMoves now) =>
        new(Add(sum.Objects, then.Objects, now.Objects), Add(sum.Bytes, then.Bytes, now.Bytes));
}
