using Storage.Messaging;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>What the PGs' receipts say. A report counts only for the members that it names, and while it is
/// fresh.</summary>
internal static class Proofs
{
    public static Proof Of(PgView view)
    {
        PgProof told = view.Report?.Proof ?? default;
        return new Proof
        {
            Unknown = WhatIsUnknown(view),
            SinceUnixMs = told.Since,
            TimeUnixMs = told.Time,
            Epoch = told.Epoch.Value,
        };
    }

    public static ProofSummary Sum(IEnumerable<PgView> views)
    {
        var sum = new ProofSummary();
        foreach (Proof proof in views.Select(Of))
        {
            sum.Add(proof);
        }

        return sum;
    }

    private static bool IsOnlyMoving(PgView view) =>
        view.Is("active") && !view.Is("degraded") && !view.Is("undersized") && view.Report!.MissingCopies == 0;

    private static string Parts(PgView view) => view.Shards.Count > 0 ? "shards" : "copies";

    private static string WhatIsUnknown(PgView view) =>
        view.Report is not { } report || view.Is("stale") || !report.Acting.SequenceEqual(view.Mapping.Acting)
            ? "not reported"
            : report.Proof.State switch
            {
                ProofState.Verified => "",
                ProofState.Comparing => Proof.Comparing,
                // A primary says so of every PG that is not clean, also of one that has all its copies and moves them.
                ProofState.CopiesMissing when IsOnlyMoving(view) => $"{Parts(view)} are being moved",
                ProofState.CopiesMissing => $"{Parts(view)} are missing",
                ProofState.Unequal => view.Shards.Count > 0 ? "shards are damaged or do not fit" : "copies differ",
                _ => Proof.NeverCompared,
            };
}
