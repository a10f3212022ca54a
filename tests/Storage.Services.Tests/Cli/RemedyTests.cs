using System.CommandLine;
using System.Text.RegularExpressions;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Observability;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>Every command that health advises is whole, so that it can be typed as it is printed. The monitor's
/// <c>HealthTests</c> carry out those that change the map.</summary>
public sealed partial class RemedyTests
{
    [Fact]
    public void TheCommandsOfEachCodesEntryAreWhole() =>
        AssertWhole(HealthCodes.All.Select(code => (code.Name, $"{code.Meaning.Markdown} {code.Remedy.Markdown}")));

    [Fact]
    public void TheCommandsOfTheAlertRulesAreWhole() => AssertWhole([("alerts", PrometheusFiles.Rules())]);

    // By the sources, because a check chooses among its remedies, and no scene reaches them all.
    [Fact]
    public void TheCommandsThatRaisedChecksAndCausesAdviseAreWhole()
    {
        (string Name, string Text)[] files =
        [
            .. from path in Directory.GetFiles(
                $"{Checkout.Root}/src/Storage.Monitor",
                "*.cs",
                SearchOption.AllDirectories
            )
            let text = File.ReadAllText(path)
            where
                text.Contains("HealthCodes.", StringComparison.Ordinal)
                || path.Contains("/Status/", StringComparison.Ordinal)
            select (Path.GetFileName(path), text),
        ];

        Assert.All(
            typeof(HealthCodes).GetProperties().Where(property => property.PropertyType == typeof(HealthCode)),
            code =>
                Assert.Contains(files, file => file.Text.Contains($"HealthCodes.{code.Name}", StringComparison.Ordinal))
        );
        AssertWhole(files.Select(file => (file.Name, TextsOf(file.Text))));
    }

    [Theory]
    [InlineData("run 'storage osd replace' there")]
    [InlineData("run `storage osd out N --now`")]
    [InlineData("run 'storage osd remov N'")]
    [InlineData("run 'storage osd'")]
    [InlineData("pg query tells which OSDs they wait for")]
    [InlineData("replace it (osd replace)")]
    public void AdviceThatCannotBeTypedIsFound(string text) => Assert.NotEmpty(FaultsOf(text));

    private static void AssertWhole(IEnumerable<(string Place, string Text)> texts)
    {
        (string Place, string Text)[] all = [.. texts];
        string[] faults = [.. all.SelectMany(one => FaultsOf(one.Text), (one, fault) => $"{one.Place}: {fault}")];
        Assert.Contains(all, one => Quoted().IsMatch(one.Text));
        Assert.True(faults.Length == 0, string.Join('\n', faults));
    }

    private static IEnumerable<string> FaultsOf(string text)
    {
        text = Blanks().Replace(text, " ");
        foreach (string line in Quoted().Matches(text).Select(match => match.Groups[1].Value))
        {
            string[] words = [.. Word().Matches(line).Select(word => word.Value.Trim('"'))];
            ParseResult parsed = StorageCommand.Parse([.. words.Select(word => word == "N" ? "1" : word)]);
            string? fault =
                parsed.CommandResult.Command is Verb
                    ? UsageErrors.Find(parsed).SkipLast(1).FirstOrDefault(fault => !Placeholder().IsMatch(fault))
                    : "it names no command";
            if (fault is not null)
            {
                yield return $"'storage {line}': {fault}";
            }
        }

        foreach (Match bare in Bare().Matches(Quoted().Replace(text, "")))
        {
            if (StorageCommand.Parse(bare.Value.Split(' ')).CommandResult.Command is Verb)
            {
                yield return $"'{bare.Value}' stands without the program's name";
            }
        }
    }

    // The texts of a source, with a placeholder for each value that is put in.
    private static string TextsOf(string source)
    {
        string joined = Joint().Replace(Comment().Replace(source, ""), "");
        return string.Join(
            '\n',
            Literal()
                .Matches(joined)
                .Select(text => Hole().Replace(text.Value, "VALUE").Replace("\\\"", "\"", StringComparison.Ordinal))
        );
    }

    [GeneratedRegex("['`]storage ([^'`]+)['`]")]
    private static partial Regex Quoted();

    // "osd out" and "osd in" are also plain words.
    [GeneratedRegex(@"\b(osd|pg|pool|mon) (?!out\b|in\b|down\b)[a-z-]+")]
    private static partial Regex Bare();

    [GeneratedRegex("""(?:"[^"]*"|\S)+""")]
    private static partial Regex Word();

    [GeneratedRegex(@"\s+")]
    private static partial Regex Blanks();

    [GeneratedRegex("^storage: '[A-Z_]+' is no value for ")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"^\s*//.*", RegexOptions.Multiline)]
    private static partial Regex Comment();

    [GeneratedRegex(
        """
            "\s*\+ \$?"
            """
    )]
    private static partial Regex Joint();

    [GeneratedRegex(
        """
            "(?:\{[^{}\n]*\}|\\.|[^"\n])*"
            """
    )]
    private static partial Regex Literal();

    [GeneratedRegex(@"\{[^{}]*\}")]
    private static partial Regex Hole();
}
