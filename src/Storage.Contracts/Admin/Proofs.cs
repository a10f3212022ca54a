namespace Storage.Rpc.Admin;

public sealed partial class Proof
{
    /// <summary><see cref="Unknown"/> of a PG that is clean, and whose comparison runs or waits for its turn.</summary>
    public const string Comparing = "being compared";

    /// <summary>How <see cref="Unknown"/> ends, after a daemon's name, if the copies are equal but that daemon may not
    /// start again.</summary>
    public const string HasDamagedFiles = " has damaged files";

    /// <summary><see cref="Unknown"/> of every PG while an OSD of another history is kept out.</summary>
    public const string Forked = "an OSD that cannot join may have newer writes";

    /// <summary><see cref="Unknown"/> of a PG that is clean and has no receipt.</summary>
    public const string NeverCompared = "never compared";
}

public sealed partial class ProofSummary
{
    /// <summary>Takes in one more PG.</summary>
    public void Add(Proof proof)
    {
        if (proof.Unknown.Length > 0)
        {
            UnknownPgs[proof.Unknown] = UnknownPgs.GetValueOrDefault(proof.Unknown) + 1;
            return;
        }

        SinceUnixMs = VerifiedPgs++ == 0 ? proof.SinceUnixMs : Math.Min(SinceUnixMs, proof.SinceUnixMs);
        TimeUnixMs = Math.Max(TimeUnixMs, proof.TimeUnixMs);
        Epoch = Math.Max(Epoch, proof.Epoch);
    }

    /// <summary>One line for people.</summary>
    /// <param name="time">Writes Unix milliseconds.</param>
    public string Describe(Func<long, string> time) =>
        UnknownPgs.Count > 0
            ? $"not verified: {string.Join("; ", UnknownPgs.Select(some => Explain(some.Key, some.Value)))}"
        : VerifiedPgs == 0 ? "nothing to verify"
        : $"verified {time(TimeUnixMs)} (epoch {Epoch}); all compared since {time(SinceUnixMs)}";

    private static string Explain(string why, ulong count)
    {
        string groups = count == 1 ? "1 placement group" : $"{count} placement groups";
        return why switch
        {
            Proof.Comparing or "not reported" => $"{groups} {(count == 1 ? "is" : "are")} {why}",
            Proof.NeverCompared => $"{groups} {(count == 1 ? "was" : "were")} {why}",
            _ when why.Split(' ')[0] is "copies" or "shards" or "data" => $"{why} in {groups}",
            _ => $"{why}, which affects {groups}",
        };
    }
}
