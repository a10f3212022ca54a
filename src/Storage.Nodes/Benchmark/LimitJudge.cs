using Storage.Nodes.Results;

namespace Storage.Nodes.Benchmark;

/// <summary>
/// Decides which part of the cluster has limited a load. A loop or a link that is nearly used up can do no more, so it
/// comes first. A disk is weaker evidence: it counts as busy while it has any request, although flash serves many at
/// once, and its requests also seem to last while their OSD waits for a core. So a host's cores come before a disk,
/// unless that disk is far slower than the others.
/// </summary>
internal static class LimitJudge
{
    // Headers and pauses keep a link below its speed. A loop that shares its host is also preempted now and then.
    private const double Saturated = 0.85;
    private const double OutlierFactor = 4;

    /// <summary>Judges one load.</summary>
    /// <param name="parts">All parts that were measured.</param>
    /// <param name="depth">The requests that were under way.</param>
    /// <param name="isComplete">Whether there are figures of all parts.</param>
    /// <returns>The limit, or null if nothing was saturated, and the judgement in words.</returns>
    public static (BenchPart? Limit, string Verdict) Judge(IReadOnlyList<BenchPart> parts, int depth, bool isComplete)
    {
        BenchPart[] full = [.. parts.Where(part => part.Busy >= Saturated).OrderByDescending(part => part.Busy)];
        BenchPart[] disks = [.. full.Where(part => part.Kind == PartKinds.Disk)];
        BenchPart? limit = full.FirstOrDefault(part => part.Kind is not (PartKinds.Disk or PartKinds.Cores))
            ?? disks.FirstOrDefault(disk => IsOutlier(disk, parts))
            ?? full.FirstOrDefault(part => part.Kind == PartKinds.Cores)
            ?? disks.MaxBy(TimeOf);
        if (limit is not null)
        {
            return (limit, limit.Text);
        }

        string reason =
            depth == 1 ? "latency, with one request at a time"
            : isComplete ? "nothing was saturated"
            : "unknown, since figures are missing";
        return (null, parts.MaxBy(part => part.Busy) is { } most ? $"{reason}; busiest: {most.Text}" : reason);
    }

    /// <summary>The busiest part of each kind, the busiest first.</summary>
    public static IEnumerable<BenchPart> BusiestOf(IEnumerable<BenchPart> parts) =>
        parts.OrderByDescending(part => part.Busy).DistinctBy(part => part.Kind);

    // A disk that has ended no request although it was busy is the slowest of all.
    private static double TimeOf(BenchPart disk) => disk.HasRequestMs ? disk.RequestMs : double.PositiveInfinity;

    private static bool IsOutlier(BenchPart disk, IEnumerable<BenchPart> parts)
    {
        double[] others =
        [
            .. parts
                .Where(other => other is { Kind: PartKinds.Disk, HasRequestMs: true })
                .Where(other => other.Name == disk.Name && other.Owner != disk.Owner)
                .Select(other => other.RequestMs)
                .Order(),
        ];
        return others.Length > 0 && TimeOf(disk) >= OutlierFactor * others[(others.Length - 1) / 2];
    }
}
