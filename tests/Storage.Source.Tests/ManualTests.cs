using Xunit;

namespace Storage.Source.Tests;

/// <summary>The lists of the manual that have to be complete.</summary>
public sealed class ManualTests
{
    [Fact]
    public void TheIndexListsEveryPage()
    {
        string index = Repository.Read("docs/README.md");
        string folder = Path.Combine(Repository.Root, "docs");
        Repository.ExpectNone(
            from path in Directory.GetFiles(folder, "*.md", SearchOption.AllDirectories)
            let page = Path.GetRelativePath(folder, path)
            where page != "README.md" && !index.Contains($"]({page})", StringComparison.Ordinal)
            select $"docs/README.md needs a row for {page}"
        );
    }
}
