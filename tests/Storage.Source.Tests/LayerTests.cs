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
    public void ALayersTestsReferToNoLayerAboveIt() =>
        Repository.ExpectNone(
            from project in Projects("tests")
            let layer = Name(project).Replace(".Tests", "", StringComparison.Ordinal)
            where s_layers.Contains(layer)
            from reference in References(project)
            where s_layers.IndexOf(reference) < s_layers.IndexOf(layer)
            select $"{Name(project)} refers to {reference}, which stands above {layer}"
        );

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
            let friend = item.Attribute("Include")!.Value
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
}
