using System.Text.RegularExpressions;
using System.Xml.Linq;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>docs/internals/architecture.md lists the layers from top to bottom; a project refers only to those below
/// it.</summary>
public sealed partial class LayerTests
{
    private static readonly List<string> s_layers =
    [
        .. Layer()
            .Matches(Repository.Read("docs/internals/architecture.md"))
            .Select(match => match.Groups["name"].Value),
    ];

    [Fact]
    public void TheManualListsEveryProjectOnce() =>
        Assert.Equal(Projects("src").Select(Name).Order(), s_layers.Order());

    [Fact]
    public void NoProjectRefersUp() =>
        Repository.ExpectNone(
            from project in Projects("src")
            from reference in References(project)
            where s_layers.IndexOf(reference) <= s_layers.IndexOf(Name(project))
            select $"{Name(project)} refers to {reference}, which stands above it"
        );

    [Fact]
    public void TheManualItsPictureAndTheSolutionHaveTheSameGroups()
    {
        string[] manual =
        [
            .. from Match block in Group().Matches(Repository.Read("docs/internals/architecture.md"))
            from Match layer in Layer().Matches(block.Value)
            select $"{block.Groups["name"]} {layer.Groups["name"]}",
        ];
        IEnumerable<string> picture =
            from row in XDocument.Parse(Repository.Read("docs/images/projects.svg")).Root!.Elements()
            from text in row.Elements().Where(element => element.Name.LocalName == "text").Skip(1)
            select $"{row.Attribute("id")!.Value} Storage.{text.Value}";
        string solution = Repository.Read("Storage.sln");
        Dictionary<string, string> names = SolutionEntry()
            .Matches(solution)
            .ToDictionary(entry => entry.Groups["id"].Value, entry => entry.Groups["name"].Value);
        IEnumerable<string> folders =
            from Match nesting in Nesting().Matches(solution)
            let project = names[nesting.Groups["project"].Value]
            where s_layers.Contains(project)
            select $"{names[nesting.Groups["folder"].Value]} {project}";

        Assert.Equal(s_layers.Count, manual.Length);
        Assert.Equal(manual, picture);
        Assert.Equal(manual.Order(), folders.Order());
    }

    // More would not be kept in mind. A new part becomes a folder of the project that it is always used with.
    [Theory]
    [InlineData("src", 30)]
    [InlineData("tests", 12)]
    public void TheProjectsAreFew(string folder, int most) => Assert.InRange(Projects(folder).Count(), 1, most);

    [Fact]
    public void OnlyTestsAndBenchmarksSeeInternals()
    {
        // Directory.Build.targets names all test projects with one expression.
        HashSet<string> allowed =
        [
            "@(TestProject->'%(Filename)')",
            .. Projects("tests").Concat(Projects("bench")).Select(AssemblyOf),
        ];
        Repository.ExpectNone(
            from file in Repository.Files(".csproj", ".props", ".targets")
            from item in XDocument.Parse(Repository.Read(file)).Descendants("InternalsVisibleTo")
            from friend in item.Attribute("Include")!.Value.Split(';')
            where !allowed.Contains(friend)
            select $"{file} shows internals to {friend}: make public what that needs"
        );
        Repository.ExpectNone(
            from file in Repository.Files(".cs")
            where file.StartsWith("src/", StringComparison.Ordinal)
            where Repository.Read(file).Contains("InternalsVisibleTo", StringComparison.Ordinal)
            select $"{file} has InternalsVisibleTo, which belongs in the project file"
        );
    }

    [Fact]
    public void TheSolutionHasEveryProject()
    {
        string solution = Repository.Read("Storage.sln");
        Assert.All(Repository.Files(".csproj"), file =>
            Assert.Contains(file.Replace('/', '\\'), solution, StringComparison.Ordinal)
        );
    }

    private static IEnumerable<string> Projects(string folder) =>
        Repository.Files(".csproj").Where(file => file.StartsWith(folder + "/", StringComparison.Ordinal));

    private static IEnumerable<string> References(string project) =>
        XDocument
            .Parse(Repository.Read(project))
            .Descendants("ProjectReference")
            .Select(reference => Name(reference.Attribute("Include")!.Value));

    private static string AssemblyOf(string project) =>
        XDocument.Parse(Repository.Read(project)).Descendants("AssemblyName").FirstOrDefault()?.Value ?? Name(project);

    private static string Name(string project) => Path.GetFileNameWithoutExtension(project);

    [GeneratedRegex(@"^(├─ |└─ )?(?<name>Storage\.\w+) {2,}\S", RegexOptions.Multiline)]
    private static partial Regex Layer();

    [GeneratedRegex(@"^(?<name>\w+): .*\n([├└]─ .*\n)+", RegexOptions.Multiline)]
    private static partial Regex Group();

    [GeneratedRegex(@"= ""(\d )?(?<name>[\w.]+)"", ""[^""]+"", ""(?<id>[^""]+)""")]
    private static partial Regex SolutionEntry();

    [GeneratedRegex(@"(?<project>\{[\w-]+\}) = (?<folder>\{[\w-]+\})")]
    private static partial Regex Nesting();
}
