using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class DaemonLoggingTests
{
    [Theory]
    [InlineData("8:1234", "socket:[1234]", true)]
    [InlineData("8:1234", "/d/log/osd.1.log", false)] // handed down by somebody who redirects the output
    [InlineData("8:1234", "socket:[12345]", false)]
    [InlineData("", "socket:[1234]", false)]
    [InlineData(null, "socket:[1234]", false)]
    [InlineData("8:1234", null, false)]
    public void LinesAreForTheJournalOnlyWhereTheyGoThere(string? variable, string? target, bool isJournal) =>
        Assert.Equal(isJournal, DaemonLogging.IsJournal(variable, target));

    [Fact]
    public void AFloodOfWarningsIsCounted()
    {
        var loop = new VirtualLoop();
        var lines = new List<string>();
        var limit = new LogLimit(loop.TimeProvider, lines.Add);
        for (int i = 0; i < 1000; i++)
        {
            limit.Write($"stranger {i}");
        }

        Assert.Equal(LogLimit.Most, lines.Count);
        Assert.Equal("stranger 0", lines[0]);
        Assert.StartsWith("stranger 9 (more", lines[^1], StringComparison.Ordinal);
        loop.RunFor(TimeSpan.FromMinutes(1));
        limit.Write("another one");
        Assert.Equal(["990 more warnings about connections were left out", "another one"], lines[LogLimit.Most..]);
    }
}
