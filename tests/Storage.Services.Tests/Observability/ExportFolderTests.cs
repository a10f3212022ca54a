using Xunit;

namespace Storage.Observability.Tests;

public sealed class ExportFolderTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-export-").FullName;

    private string Configuration => Path.Combine(_folder, "prometheus.yml");

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void AnOperatorsFileIsReplacedOnlyByForceAndIsKeptThen()
    {
        File.WriteAllText(Configuration, "mine");
        Assert.Contains(Configuration, Assert.Throws<IOException>(() => Export("new")).Message);
        Assert.Equal([Configuration], Directory.GetFileSystemEntries(_folder));
        Assert.Equal("mine", File.ReadAllText(Configuration));

        string first = Assert.Single(Export("new", force: true));
        File.WriteAllText(Configuration, "mine again");
        string second = Assert.Single(Export("new", force: true));
        Assert.Equal(["mine", "mine again", "new"], new[] { first, second, Configuration }.Select(File.ReadAllText));
    }

    [Fact]
    public void AnEarlierExportIsReplacedUnlessItWasEdited()
    {
        Export("one");
        Assert.Empty(Export("two"));
        Assert.Equal("two", File.ReadAllText(Configuration));

        File.AppendAllText(Configuration, " and more");
        Assert.Throws<IOException>(() => Export("three"));
    }

    private IReadOnlyList<string> Export(string text, bool force = false) =>
        new ExportFolder(_folder).Write([("grafana/board.json", "{}"), ("prometheus.yml", text)], force);
}
