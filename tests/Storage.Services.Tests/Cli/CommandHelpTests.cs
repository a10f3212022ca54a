using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class CommandHelpTests
{
    [Fact]
    public void EachCommandStandsUnderOneHeading()
    {
        IEnumerable<string> listed = CommandHelp
            .Daily.Select(daily => daily.Name)
            .Concat(CommandHelp.Others.SelectMany(heading => heading.Names));
        Assert.Equal(StorageCommand.Build().Subcommands.Select(command => command.Name).Order(), listed.Order());
    }

    [Theory]
    [InlineData("--help")]
    [InlineData("--data folder -h")]
    public void TheSurveyFitsOneScreenAndBeginsWithTheDailyCommands(string line)
    {
        string[] lines = Print(line);
        Assert.InRange(lines.Length, 15, 28);
        Assert.All(lines, text => Assert.InRange(text.Length, 0, 80));
        Assert.Equal("Daily commands:", lines[2]);
        Assert.Equal(15, lines.Skip(3).TakeWhile(text => text.Length > 0).Count());
    }

    [Fact]
    public void TheFullListHasEveryVerbAndNoFormerName()
    {
        string[] lines = [.. Print("--help-all").Select(line => line.TrimStart())];
        Assert.All(VerbsBelow(StorageCommand.Build(), ""), words =>
            Assert.Contains(lines, line => Begins(line, words))
        );
        Assert.All(FormerNames.All, name => Assert.DoesNotContain(lines, line => Begins(line, name.Former + " ")));

        static bool Begins(string line, string words) => line.StartsWith(words, StringComparison.Ordinal);
    }

    [Fact]
    public void ListsAndRemovalsHaveOneVerbEach() =>
        Assert.DoesNotContain(VerbsBelow(StorageCommand.Build(), ""), words =>
            words.Split(' ')[^2] is "list" or "remove" or "delete" or "help"
        );

    [Theory]
    [InlineData("daemons --json", "daemon ls --json")]
    [InlineData("--data daemons daemons", "--data daemons daemon ls")]
    [InlineData("cluster --json finish-upgrade", "--json upgrade finish")]
    [InlineData("config rm global key", "config reset global key")]
    [InlineData("config help", "config explain")]
    [InlineData("health help OSD_DOWN", "health explain OSD_DOWN")]
    [InlineData("osd --data=x crush move osd.1 host=a", "--data=x crush move osd.1 host=a")]
    [InlineData("osd crush remove rack1", "crush rm rack1")]
    [InlineData("osd crush tree", "osd tree")]
    [InlineData("osd crush rule ls", "crush rule ls")]
    [InlineData("osd crush reweight 1 2", "crush reweight 1 2")]
    [InlineData("osd remove 3", "osd rm 3")]
    [InlineData("pool tier rm vms ssd", "pool tier drain vms ssd")]
    [InlineData("fault list", "fault ls")]
    [InlineData("store list --data osd.0", "store ls --data osd.0")]
    [InlineData("target show vm", "target info vm")]
    [InlineData("volume lock show vm", "volume lock info vm")]
    [InlineData("volume info daemons", "volume info daemons")]
    public void AReleasedNameRunsThePresentCommand(string released, string present)
    {
        ParseResult parsed = StorageCommand.Parse(released.Split(' '));
        Assert.Empty(parsed.Errors);
        Assert.IsType<Verb>(parsed.CommandResult.Command);
        Assert.Equal(present, string.Join(' ', FormerNames.Translate(released.Split(' '))));
    }

    [Fact]
    public void NoMessageAndNoPageAdvisesAFormerName()
    {
        string[] advice =
        [
            .. from pattern in (string[])["src/*.cs", "src/*.razor", "docs/*.md"]
            let parts = pattern.Split('/')
            from file in Directory.EnumerateFiles(Checkout.PathOf(parts[0]), parts[1], SearchOption.AllDirectories)
            where !file.Contains("/obj/", StringComparison.Ordinal) && !file.Contains("/bin/", StringComparison.Ordinal)
            let text = File.ReadAllText(file)
            from name in FormerNames.All
            where text.Contains("storage " + name.Former, StringComparison.Ordinal)
            select $"{file}: {name.Former}",
        ];
        Assert.Empty(advice);
    }

    private static string[] Print(string line)
    {
        using var output = new StringWriter();
        Assert.Equal(0, StorageCommand.Parse(line.Split(' ')).Invoke(new() { Output = output }));
        return output.ToString().TrimEnd().Split('\n');
    }

    // Each ends with a blank.
    private static IEnumerable<string> VerbsBelow(Command command, string words) =>
        command
            .Subcommands.Where(below => !below.Hidden)
            .SelectMany(below => VerbsBelow(below, $"{words}{below.Name} "))
            .Concat(command is Verb ? [words] : []);
}
