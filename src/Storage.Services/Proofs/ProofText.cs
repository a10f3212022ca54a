using Storage.Coding;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Puts a proof into words, for commands and the dashboard.</summary>
public static class ProofText
{
    private const int MostListed = 20;

    /// <summary>Says what is known about a subject such as <c>volume vm1</c>, and what is not.</summary>
    public static IEnumerable<string> LinesOf(string subject, ProofReport report)
    {
        var sum = new Rpc.Admin.ProofSummary
        {
            VerifiedPgs = report.VerifiedPgs,
            UnknownPgs = { report.UnknownPgs },
            SinceUnixMs = report.SinceUnixMs,
            TimeUnixMs = report.TimeUnixMs,
            Epoch = report.Epoch,
        };
        yield return report.Losses.Count > 0
            ? $"{subject}: not verified: data is lost, which 'storage lost ls' names"
            : $"{subject}: {sum.Describe(Amount.LocalTime)}";
        ulong withCopies = report.VerifiedPgs + (ulong)report.Unknown.Count - report.CodedPgs;
        if (withCopies > 0 || report.CodedPgs == 0)
        {
            yield return $"  {report.VerifiedPgs - report.VerifiedCodedPgs} of {withCopies} pgs were equal on "
                + $"{(report.Unknown.Count == 0 ? report.Copies : "all")} copies";
        }

        if (report.CodedPgs > 0)
        {
            yield return $"  {report.VerifiedCodedPgs} of {report.CodedPgs} erasure-coded pgs had all shards, "
                + "and these fit their parity";
        }

        foreach (UnverifiedPg pg in report.Unknown.Take(MostListed))
        {
            yield return $"  pg {pg.Pgid} is {pg.State}: {pg.Why}"
                + (pg.LastUnixMs == 0 ? "" : $"; last verified {Amount.LocalTime(pg.LastUnixMs)}");
        }

        if (report.Damage.Where(pg => pg.RepairedObjects > 0).ToArray() is [_, ..] repaired)
        {
            yield return $"  damaged objects that were found and repaired: {repaired.Sum(pg => pg.RepairedObjects)}, "
                + $"in pg {string.Join(", ", repaired.Take(MostListed).Select(pg => pg.Pgid))}"
                + (repaired.Length > MostListed ? $" and {repaired.Length - MostListed} more" : "");
        }

        foreach (PgDamage pg in report.Damage.Where(pg => pg.UnrepairedErrors > 0).Take(MostListed))
        {
            yield return $"  pg {pg.Pgid} has damage that is not repaired: "
                + $"see 'storage pg list-inconsistent {pg.Pgid}'";
        }

        yield return "  not known: what disks have done to data since then, and to what was written later";
    }
}
