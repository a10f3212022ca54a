namespace Storage.Monitor.Status;

/// <summary>What is wrong with mirrors, a line for each.</summary>
/// <param name="Late">Their copy is older than promised.</param>
/// <param name="Split">Both sites were written to.</param>
/// <param name="Failing">Work that fails again and again.</param>
public sealed record MirrorHealth(
    IReadOnlyList<string> Late,
    IReadOnlyList<string> Split,
    IReadOnlyList<string> Failing
)
{
    internal void Judge(List<HealthFinding> findings)
    {
        const string Look = "see 'storage mirror status', at both sites";
        HealthReport.Add(
            findings,
            "MIRROR_LATE",
            HealthLevel.Warn,
            $"{HealthReport.Plural(Late.Count, "mirror")} later than promised",
            [.. Late],
            Look
        );
        HealthReport.Add(
            findings,
            "MIRROR_SPLIT",
            HealthLevel.Error,
            $"{HealthReport.Plural(Split.Count, "mirror")} written to at both sites",
            [.. Split],
            "at the site that is to give way: 'storage mirror demote', then 'storage mirror resync'"
        );
        HealthReport.Add(findings, "MIRROR_FAILING", HealthLevel.Warn, "mirroring fails", [.. Failing], Look);
    }
}
