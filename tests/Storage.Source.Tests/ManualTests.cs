using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>The lists of the manual that have to be complete.</summary>
public sealed partial class ManualTests
{
    [Fact]
    public void EveryHealthCodeHasAnEntryAndNoOtherHas()
    {
        string[] codes = Names(ListedCode(), "src/Storage.Monitor/Status/HealthReport.cs");
        string[] entries = Names(Entry(), "docs/health.md");
        Repository.ExpectNone([
            .. codes.Except(entries).Select(code => $"docs/health.md needs '### {code}', with meaning and remedy"),
            .. entries.Except(codes).Select(code => $"docs/health.md explains {code}, which HealthReport.Codes lacks"),
        ]);
    }

    [Fact]
    public void TheIndexListsEveryPage()
    {
        string index = Repository.Read("docs/README.md");
        Repository.ExpectNone(
            from path in Directory.GetFiles(Path.Combine(Repository.Root, "docs"), "*.md")
            let page = Path.GetFileName(path)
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
