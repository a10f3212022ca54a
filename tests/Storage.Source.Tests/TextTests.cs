using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>What the formatter does not check: the width of comments, strings and the manual, and the manual's
/// links.</summary>
public sealed partial class TextTests
{
    private const int Columns = 120;

    [Fact]
    public void LinesAreNotWiderThan120Columns() =>
        Repository.ExpectNone(
            from file in Repository
                .Files(".cs", ".md", ".proto", ".csproj", ".props", ".targets", ".razor", ".css", ".js", ".yml")
                .Concat(Repository.Scripts())
            from line in Repository.Read(file).Split('\n').Select((text, index) => (Text: text, Number: index + 1))
            where line.Text.Length > Columns && !line.Text.StartsWith('|') // a table's row cannot be wrapped
            select $"{file}:{line.Number} has {line.Text.Length} columns"
        );

    [Fact]
    public void LinksOfTheManualLeadSomewhere() =>
        Repository.ExpectNone(
            from file in Repository.Files(".md")
            from Match link in Link().Matches(Repository.Read(file))
            let target = link.Groups["file"].Value
            let path = target.Length == 0 ? file : Path.Combine(Path.GetDirectoryName(file)!, target)
            where !IsThere(path, link.Groups["heading"].Value)
            select $"{file}: {link.Value}"
        );

    private static bool IsThere(string path, string heading)
    {
        string full = Path.Combine(Repository.Root, path);
        return heading.Length == 0
            ? File.Exists(full) || Directory.Exists(full)
            : File.Exists(full)
                && Heading().Matches(File.ReadAllText(full)).Any(match => Anchor(match.Value) == heading);
    }

    /// <summary>The anchor that GitHub gives a heading.</summary>
    private static string Anchor(string heading) =>
        NoAnchor().Replace(heading.TrimStart('#').Trim().ToLowerInvariant(), "").Replace(' ', '-');

    [GeneratedRegex(@"\]\((?!https?:)(?<file>[^)#\s]*)(#(?<heading>[^)\s]+))?\)|<img src=""(?<file>[^""]+)""")]
    private static partial Regex Link();

    [GeneratedRegex(@"^#+ .*$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex NoAnchor();
}
