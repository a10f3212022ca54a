using System.Diagnostics;
using System.Text.RegularExpressions;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>The patches of <c>tests/mutations</c>; whether the simulator finds the bugs, <c>tests/mutations/run</c>
/// shows.</summary>
public sealed partial class PlantedBugTests
{
    [FactWith("git")]
    public void EveryPlantedBugFitsTheSource() =>
        Repository.ExpectNone(
            from patch in Repository.Files(".patch")
            let error = WhyItDoesNotApply(patch)
            where error.Length > 0
            select $"{patch} has to be written anew for the present source: {error}"
        );

    [Fact]
    public void EveryPlantedBugSaysWhatFindsIt() =>
        Repository.ExpectNone(
            from patch in Repository.Files(".patch")
            where !Heading().IsMatch(Repository.Read(patch))
            select $"{patch} does not begin with what it does, its scenario, its seeds, and what it is found by"
        );

    private static string WhyItDoesNotApply(string patch)
    {
        using Process git = Process.Start(
            new ProcessStartInfo("git", ["apply", "--check", patch])
            {
                WorkingDirectory = Repository.Root,
                RedirectStandardError = true,
            }
        )!;
        string error = git.StandardError.ReadToEnd();
        git.WaitForExit();
        return git.ExitCode == 0 ? "" : $"exit code {git.ExitCode}, {error}";
    }

    [GeneratedRegex(@"^.+\n\nScenario: [\w./-]+\nSeeds: \d+\.\.\d+\nFound by: .+\n\ndiff --git ")]
    private static partial Regex Heading();
}
