using System.CommandLine;
using System.Text;
using System.Text.RegularExpressions;
using Storage.Cli.Admin;
using Storage.Cli.Commands;
using Storage.Cli.Offline;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>Holds the manual against the program's commands.</summary>
public sealed partial class ManualCommandTests
{
    private static readonly string s_root = Checkout.Root;

    [Fact]
    public void TheReferenceIsThatOfTheProgram()
    {
        (string path, StringBuilder wanted) = BeginPage("commands.md");
        foreach (Command top in Visible(StorageCommand.Build()).OrderBy(top => top.Name, StringComparer.Ordinal))
        {
            wanted.Append("\n## ").Append(top.Name).Append("\n\n| command | what it does |\n|---|---|\n");
            AppendRows(wanted, top, top.Name);
        }

        ExpectPage(path, wanted);
    }

    [Fact]
    public void TheReferenceHasTheDeclaredSettings()
    {
        (string path, StringBuilder wanted) = BeginPage("settings.md");
        foreach (IGrouping<bool, Cluster.Setting> kind in Cluster.KnownSettings.All.GroupBy(setting => setting.IsLive))
        {
            wanted.Append(kind.Key ? "\n## Settings of the cluster" : "\n## Environment variables");
            wanted.Append(
                "\n\n| name | for | default | range | meaning | why this default |\n|---|---|---|---|---|---|\n"
            );
            foreach (Cluster.Setting one in kind)
            {
                string usual = one.Default.Length > 0 ? one.Default : "none";
                string range = one.Unit.Length > 0 ? $"{one.Range} ({one.Unit})" : one.Range;
                string meaning = one.Meaning.Markdown;
                wanted.Append($"| `{one.Name}` | {one.Reader} | {usual} | {range} | {meaning} | {one.Reason} |\n");
            }
        }

        ExpectPage(path, wanted);
    }

    [Fact]
    public void TheReferenceHasTheDeclaredHealthCodes()
    {
        (string path, StringBuilder wanted) = BeginPage("health.md");
        foreach (IGrouping<string, Cluster.HealthCode> group in Cluster.HealthCodes.All.GroupBy(code => code.Group))
        {
            wanted.Append($"\n## {group.Key}\n");
            foreach (Cluster.HealthCode code in group)
            {
                wanted.Append($"\n### {code.Name}\n");
                string level = code.Level == Cluster.HealthLevel.Error ? "This is an error. " : "";
                foreach (string block in $"{level}{code.Meaning.Markdown} {code.Remedy.Markdown}".Split("\n\n"))
                {
                    wanted.Append($"\n{(block.StartsWith('|') ? block : Wrap(block))}\n");
                }
            }
        }

        ExpectPage(path, wanted);
    }

    [Fact]
    public void TheProgramKnowsEveryCommandAndOptionOfTheExamples()
    {
        string[] pages = Directory.GetFiles(Path.Combine(s_root, "docs"), "*.md", SearchOption.AllDirectories);
        var examples = (
            from page in pages.Append($"{s_root}/README.md")
            from Match block in ShellBlock().Matches(File.ReadAllText(page))
            from Match line in CommandLine().Matches(block.Value.Replace("\\\n", " ", StringComparison.Ordinal))
            select (Page: Path.GetFileName(page), Line: line.Groups["line"].Value)
        ).ToArray();
        string[] faults =
        [
            .. from example in examples
            from fault in FaultsOf(example.Line).Take(1)
            select $"{example.Page}: storage {example.Line}\n    {fault}",
        ];

        Assert.NotEmpty(examples);
        Assert.True(faults.Length == 0, string.Join('\n', faults));
    }

    [Theory]
    [InlineData("pool craete vms")]
    [InlineData("pool create vms --tiers ssd:3")]
    [InlineData("pool create")]
    public void AWrongExampleIsFound(string line) => Assert.NotEmpty(FaultsOf(line));

    [Fact]
    public void HealthPointsToTheEntryOfItsCheck() =>
        Assert.EndsWith(
            "docs/reference/health.md#osd_down",
            StatusCommands.EntryOf(new HealthCheck { Code = "OSD_DOWN" }),
            StringComparison.Ordinal
        );

    // A placeholder such as UUID or $ID is no valid value, but the reader will put one in its place.
    private static IEnumerable<string> FaultsOf(string line)
    {
        string[] words = [.. Word().Matches(line).Select(word => word.Value.Trim('"', '\''))];
        IReadOnlyList<string> report = CrushOffline.Matches(words)
            ? []
            : UsageErrors.Find(StorageCommand.Parse(RbdWords.Translate(words)));
        return report.SkipLast(1).Where(fault => !Placeholder().IsMatch(fault));
    }

    private static void AppendRows(StringBuilder page, Command command, string words)
    {
        if (command is Verb)
        {
            string[] usage =
            [
                words,
                .. command.Arguments.Where(argument => !argument.Hidden).Select(UsageErrors.Word),
                .. from option in command.Options
                where !option.Hidden
                let written = option.ValueType == typeof(bool) ? option.Name : $"{option.Name}=…"
                select option.Required ? written : $"[{written}]",
            ];
            page.Append("| `").Append(Cell(string.Join(' ', usage))).Append("` | ");
            page.Append(Cell(command.Description!)).Append(" |\n");
        }

        foreach (Command below in Visible(command))
        {
            AppendRows(page, below, $"{words} {below.Name}");
        }
    }

    // What stands before a page's first section is written by hand, and is kept.
    private static (string Path, StringBuilder Wanted) BeginPage(string name)
    {
        string path = Path.Combine(s_root, "docs/reference", name);
        string page = File.ReadAllText(path);
        return (path, new StringBuilder(page[..page.IndexOf("\n## ", StringComparison.Ordinal)]));
    }

    private static string Wrap(string paragraph)
    {
        const int Columns = 120;
        List<string> lines = [];
        foreach (string word in Unbroken().Matches(paragraph.Replace('\n', ' ')).Select(match => match.Value))
        {
            if (lines.Count > 0 && lines[^1].Length + 1 + word.Length <= Columns)
            {
                lines[^1] += " " + word;
            }
            else
            {
                lines.Add(word);
            }
        }

        return string.Join('\n', lines);
    }

    private static void ExpectPage(string path, StringBuilder wanted)
    {
        if (Environment.GetEnvironmentVariable("STORAGE_REWRITE_MANUAL") == "1")
        {
            File.WriteAllText(path, wanted.ToString());
        }

        Assert.True(
            File.ReadAllText(path) == wanted.ToString(),
            $"{path} is stale. Renew it with: STORAGE_REWRITE_MANUAL=1 tests/run --quick Cli"
        );
    }

    private static IEnumerable<Command> Visible(Command command) => command.Subcommands.Where(below => !below.Hidden);

    private static string Cell(string text) => text.Replace("|", "\\|", StringComparison.Ordinal).Replace('\n', ' ');

    // A command or a link stays on one line, so that a search finds it.
    [GeneratedRegex(@"(`[^`]*`|\[[^\]]*\]|\S)+")]
    private static partial Regex Unbroken();

    [GeneratedRegex("```sh\n.*?```", RegexOptions.Singleline)]
    private static partial Regex ShellBlock();

    // What follows the program's name, up to a comment, a redirection or the next command.
    [GeneratedRegex(
        """(?:^ *|\$\(|[|&] )(?:cluster/)?storage (?<line>(?:"[^"\n]*"|'[^'\n]*'|\$\([^)\n]*\)|(?!2>)[^#|&;<>)\n])+)""",
        RegexOptions.Multiline
    )]
    private static partial Regex CommandLine();

    [GeneratedRegex("""(?:"[^"]*"|'[^']*'|\$\([^)]*\)|\S)+""")]
    private static partial Regex Word();

    [GeneratedRegex(@"^storage: '(\$.*|[A-Z_]+)' is no value for ")]
    private static partial Regex Placeholder();
}
