using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>A discarded task hides its exception, so the product watches each task that it does not await.</summary>
public sealed partial class TaskTests
{
    [Fact]
    public void NoTaskIsDiscarded()
    {
        Dictionary<string, string> sources = Repository
            .Files(".cs", ".razor")
            .Where(file => file.StartsWith("src/", StringComparison.Ordinal))
            .ToDictionary(file => file, Repository.Read);
        Repository.ExpectNone(
            from source in sources
            from Match discard in Discard().Matches(source.Value)
            select $"{source.Key} has '{discard.Value}': await the task, or call Watch() on it"
        );
    }

    [Theory]
    [InlineData("_ = RunAsync();", true)]
    [InlineData("state => _ = Find(id)?.Store\n    .ReadAsync<int>(key)", true)]
    [InlineData("_ = Task.Run(Work);", true)]
    [InlineData("_ = work.ContinueWith(Next);", true)]
    [InlineData("_ = await RunAsync();", false)]
    [InlineData("_ = Close(file); await RunAsync();", false)]
    public void DiscardsAreRecognized(string code, bool isDiscard) => Assert.Equal(isDiscard, Discard().IsMatch(code));

    [GeneratedRegex(@"\b_ =\s+(Task\.|((?!await\b|=>)[^;{])*?(Async|AsTask|ContinueWith)[(<])")]
    private static partial Regex Discard();
}
