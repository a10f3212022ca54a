using System.CommandLine;
using Storage.Cli.Commands;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class CommandTreeTests
{
    [Fact]
    public void ALineThatNamesAVerbBuildsNoOtherCommand()
    {
        foreach (Command top in StorageCommand.Build().Subcommands)
        {
            List<string> words = [top.Name];
            for (Command command = top; command is not Verb; words.Add(command.Name))
            {
                command = command.Subcommands[0];
            }

            ParseResult parsed = StorageCommand.Parse(["--data", "folder", .. words, "--help"]);
            Assert.Equal(words[^1], parsed.CommandResult.Command.Name);
            Assert.All(parsed.RootCommandResult.Command.Subcommands, built => Assert.Contains(built.Name, words));
        }
    }

    [Theory]
    [InlineData("--data volume --help")]
    [InlineData("volum ls")]
    [InlineData("[suggest:2] vo")]
    public void TheListOfCommandsAndAdviceKnowAllCommands(string line) =>
        Assert.Equal(
            StorageCommand.Build().Subcommands.Count,
            StorageCommand.Parse(line.Split(' ')).RootCommandResult.Command.Subcommands.Count
        );
}
