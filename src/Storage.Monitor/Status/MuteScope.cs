using System.Globalization;
using System.Text;
using Storage.Cluster;
using Storage.Coding;

namespace Storage.Monitor.Status;

/// <summary>The problem that a mute was meant for. Its text is <c>LEVEL COUNT SUBJECT…</c>.</summary>
/// <param name="Level">The check's level.</param>
/// <param name="Count">How many things it affected; 0 if it has not been raised yet.</param>
/// <param name="Subjects">The CRC-32C of each thing's subject; none if there are too many for the map.</param>
internal sealed record MuteScope(HealthLevel Level, long Count, IReadOnlyList<uint> Subjects)
{
    private const int MostSubjects = 1000;

    // Each narrowing costs an epoch, so a large scope is narrowed only when it has halved.
    private const int MostFollowedSingly = 16;

    /// <summary>Of a mute that was given before its check was raised.</summary>
    public static MuteScope InAdvance { get; } = new(HealthLevel.Ok, 0, []);

    public bool IsInAdvance => Count == 0;

    /// <summary>All that a finding is about now.</summary>
    public static MuteScope Of(HealthFinding finding) =>
        new(finding.Level, finding.Count, finding.Count > MostSubjects ? [] : [.. SubjectsOf(finding).Order()]);

    /// <summary>Reads what <see cref="Encode"/> wrote; null for anything else.</summary>
    public static MuteScope? Parse(string text)
    {
        string[] words = text.Split(' ');
        var numbers = new uint[words.Length];
        for (int i = 0; i < words.Length; i++)
        {
            if (!uint.TryParse(words[i], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out numbers[i]))
            {
                return null;
            }
        }

        return numbers is [var level, var count, .. var subjects] ? new((HealthLevel)level, count, subjects) : null;
    }

    /// <summary>The scope as hexadecimal numbers.</summary>
    public string Encode() =>
        string.Join(
            ' ',
            ((uint[])[(uint)Level, (uint)Count, .. Subjects]).Select(number =>
                number.ToString("x", CultureInfo.InvariantCulture)
            )
        );

    /// <summary>Whether a finding is no worse than this, and names no other thing.</summary>
    public bool Covers(HealthFinding finding) =>
        IsInAdvance
        || (
            finding.Level <= Level
            && finding.Count <= Count
            && (Subjects.Count == 0 || !SubjectsOf(finding).Except(Subjects).Any())
        );

    /// <summary>Whether enough things have recovered to store a narrower scope, so that a relapse is seen.</summary>
    public bool IsWiderThan(HealthFinding finding) =>
        finding.Count < Count && (Count <= MostFollowedSingly || finding.Count <= Count / 2);

    private static IEnumerable<uint> SubjectsOf(HealthFinding finding) =>
        finding.Affected.Select(line => Crc32C.Compute(Encoding.UTF8.GetBytes(HealthSubjects.Of(line))));
}
