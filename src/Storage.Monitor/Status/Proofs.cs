using Storage.Messaging;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>What the PGs' receipts say. A report counts only for the members that it names, and while it is
/// fresh.</summary>
internal static class Proofs
{
    public static Proof Of(PgView view, ClusterStatistics statistics)
    {
        PgProof told = view.Report?.Proof ?? default;
        return new Proof
        {
            Unknown = WhatIsUnknown(view, statistics),
            SinceUnixMs = told.Since,
            TimeUnixMs = told.Time,
            Epoch = told.Epoch.Value,
        };
    }

    /// <summary>Sums up the whole cluster. A PG's copies agree on what all of them have lost, so such a PG does not
    /// count as verified here.</summary>
    public static ProofSummary Sum(IEnumerable<PgView> views, ClusterStatistics statistics, BucketHealth buckets)
    {
        var sum = new ProofSummary();
        HashSet<string> ofBuckets = [.. buckets.Losses.Select(loss => loss.Pg)];
        foreach (PgView view in views)
        {
            Proof proof = Of(view, statistics);
            if (
                view.Report is { LostObjects: > 0 } or { OutdatedObjects: > 0 } or { LostLog.IsOpen: true }
                || (ofBuckets.Count > 0 && ofBuckets.Contains(view.Group.ToString()))
            )
            {
                proof.Unknown = "data is lost";
            }

            sum.Add(proof);
        }

        return sum;
    }

    private static bool IsOnlyMoving(PgView view) =>
        view.Is("active") && !view.Is("degraded") && !view.Is("undersized") && view.Report!.MissingCopies == 0;

    private static string Parts(PgView view) => view.Shards.Count > 0 ? "shards" : "copies";

    // Equal copies are worth little on an OSD that could not start again.
    private static string FindDamagedFiles(PgView view, ClusterStatistics statistics) =>
        Array.FindIndex(view.Mapping.Acting, osd => statistics.Of(osd)?.Faults.Damage.Length > 0) is >= 0 and int at
            ? view.Mapping.Acting[at] + Proof.HasDamagedFiles
        : statistics.DamagedMonitor is { } monitor ? $"mon.{monitor}{Proof.HasDamagedFiles}"
        : "";

    private static string WhatIsUnknown(PgView view, ClusterStatistics statistics) =>
        view.Report is not { } report || view.Is("stale") || !report.Acting.SequenceEqual(view.Mapping.Acting)
            ? "not reported"
            : report.Proof.State switch
            {
                ProofState.Verified => FindDamagedFiles(view, statistics),
                ProofState.Comparing => Proof.Comparing,
                // A primary says so of every PG that is not clean, also of one that has all its copies and moves them.
                ProofState.CopiesMissing when IsOnlyMoving(view) => $"{Parts(view)} are being moved",
                ProofState.CopiesMissing => $"{Parts(view)} are missing",
                ProofState.Unequal => view.Shards.Count > 0 ? "shards are damaged or do not fit" : "copies differ",
                _ => Proof.NeverCompared,
            };
}
