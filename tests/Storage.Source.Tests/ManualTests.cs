using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>The lists of the manual that have to be complete.</summary>
public sealed partial class ManualTests
{
    private const string HealthPage = "docs/reference/health.md";

    [Fact]
    public void EveryHealthCodeHasAnEntryAndNoOtherHas()
    {
        string[] codes = Names(ListedCode(), "src/Storage.Monitor/Status/HealthReport.cs");
        string[] entries = Names(Entry(), HealthPage);
        Repository.ExpectNone([
            .. codes.Except(entries).Select(code => $"{HealthPage} needs '### {code}', with meaning and remedy"),
            .. entries.Except(codes).Select(code => $"{HealthPage} explains {code}, which HealthReport.Codes lacks"),
        ]);
    }

    [Fact]
    public void TheIndexListsEveryPage()
    {
        string index = Repository.Read("docs/README.md");
        string folder = Path.Combine(Repository.Root, "docs");
        Repository.ExpectNone(
            from path in Directory.GetFiles(folder, "*.md", SearchOption.AllDirectories)
            let page = Path.GetRelativePath(folder, path)
            where page != "README.md" && !index.Contains($"]({page})", StringComparison.Ordinal)
            select $"docs/README.md needs a row for {page}"
        );
    }

    private static string[] Names(Regex pattern, string file) =>
        [.. pattern.Matches(Repository.Read(file)).Select(match => match.Groups["name"].Value)];

    [GeneratedRegex("""^ {8}"(?<name>[A-Z0-9_]+)",$""", RegexOptions.Multiline)]
    private static partial Regex ListedCode();

    [GeneratedRegex(@"^### (?<name>\S+)\n\n[^#\s]", RegexOptions.Multiline)]
    private static partial Regex Entry();
}
