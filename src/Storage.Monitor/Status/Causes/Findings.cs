using System.Text;
using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>The checks that are raised at one moment, by their codes.</summary>
internal sealed class Findings(IReadOnlyList<HealthFinding> all, DaemonPlaces places)
{
    private readonly ILookup<string, HealthFinding> _byCode = all.ToLookup(finding => finding.Code);

    public IReadOnlyList<HealthFinding> All => all;

    /// <summary>Null if the check is not raised.</summary>
    public HealthFinding? this[HealthCode code] => this[code.Name];

    /// <summary>Null if the check is not raised.</summary>
    public HealthFinding? this[string code] => _byCode[code].FirstOrDefault();

    /// <summary>The OSDs and monitors that a check's lines are about.</summary>
    public static IEnumerable<string> DaemonsOf(HealthFinding finding) =>
        SubjectsOf(finding).Where(subject => subject.Split('.')[0] is "osd" or "mon");

    /// <summary>The first things that a check names, except PGs, which come and go.</summary>
    public static IEnumerable<string> ThingsOf(HealthFinding finding) =>
        SubjectsOf(finding)
            .Where(subject => !subject.StartsWith("pg ", StringComparison.Ordinal))
            .Take(50)
            .Select(Shorten);

    /// <summary>What a check advises.</summary>
    public static string RemedyOf(HealthFinding finding) => finding.Detail[^1][HealthReport.RemedyLabel.Length..];

    /// <summary>A check's summary, with the daemons or pools that it only counts, or else its first line.</summary>
    public string Tell(HealthFinding finding)
    {
        string[] names =
        [
            .. from name in DaemonsOf(finding)
            where !finding.Summary.Contains(name, StringComparison.Ordinal)
            let host = places.All.FirstOrDefault(daemon => daemon.Name == name)?.Host
            select host is null ? name : $"{name} on {host}",
            .. SubjectsOf(finding).Where(subject => subject.StartsWith("pool '", StringComparison.Ordinal)),
        ];
        string more = finding.Count > 1 ? $"; and {finding.Count - 1} more" : "";
        bool isTold =
            DaemonsOf(finding).Any()
            || !ThingsOf(finding).Any()
            || finding.Is(HealthCodes.OsdMapFlags, HealthCodes.DaemonCrashing, HealthCodes.MonTooFew);
        return names.Length > 0 ? $"{finding.Summary} ({CauseText.Join(names)})"
            : isTold ? finding.Summary
            : $"{finding.Summary} ({Shorten(finding.Affected[0])}{more})";
    }

    // A line begins with its thing, and an error ends with its remedy. So only the middle of a very long one goes.
    private static string Shorten(string text)
    {
        const int Head = 300,
            Tail = 700;
        Rune[] letters = [.. text.EnumerateRunes()];
        return letters.Length <= Head + Tail
            ? text
            : $"{string.Concat(letters[..Head])} … {string.Concat(letters[^Tail..])}";
    }

    private static IEnumerable<string> SubjectsOf(HealthFinding finding) =>
        finding.Affected.Select(HealthSubjects.Of).Distinct();
}
