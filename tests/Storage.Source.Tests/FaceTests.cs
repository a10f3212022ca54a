using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>Commands and the dashboard parse, call a service, and show. They decide nothing about data.</summary>
public sealed class FaceTests
{
    [Fact]
    public void TheDashboardStartsNoProcess() =>
        ExpectNoFileMatches("Storage.Dashboard", @"\bProcess(StartInfo\b|\.Start\b)|\bnew Process\b|\bNextProgram\b");

    [Theory]
    [InlineData("Storage.Cli")]
    [InlineData("Storage.Dashboard")]
    public void AFaceReachesVolumesOnlyThroughTheServices(string project) =>
        ExpectNoFileMatches(project, @"\bVolumeStore\b|\bContext\.Store\b");

    private static void ExpectNoFileMatches(string project, string pattern)
    {
        string[] files =
        [
            .. Repository
                .Files(".cs", ".razor")
                .Where(file => file.StartsWith($"src/{project}/", StringComparison.Ordinal)),
        ];
        Assert.NotEmpty(files);
        Repository.ExpectNone(
            from file in files
            from Match match in Regex.Matches(Repository.Read(file), pattern)
            select $"{file} has {match.Value}: call a service instead"
        );
    }
}
