using System.CommandLine;
using Storage.Cli.Commands;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>One complaint for each mistake, with what may have been meant.</summary>
public sealed class UsageErrorsTests
{
    [Theory]
    [InlineData("volume creat x", "storage volume has no command 'creat'; did you mean 'create'?")]
    [InlineData("volume creat --help", "storage volume has no command 'creat'; did you mean 'create'?")]
    [InlineData("stauts", "storage has no command 'stauts'; did you mean 'status'?")]
    [InlineData("crush rul ls", "storage crush has no command 'rul'; did you mean 'rule'?")]
    [InlineData("--data here vlume create x", "storage has no command 'vlume'; did you mean 'volume'?")]
    [InlineData("volume snapsht ls", "storage volume has no command 'snapsht'; did you mean 'snapshot'?")]
    [InlineData("volume backup targt ls", "storage volume backup has no command 'targt'; did you mean 'target'?")]
    [InlineData(
        "balancer frobnicate now",
        "storage balancer has no command 'frobnicate'; there are status, plan, run, on, off"
    )]
    [InlineData("pool create p --siez 3", "storage pool create has no option '--siez'; did you mean '--size'?")]
    [InlineData("pool create --siez=3 p", "storage pool create has no option '--siez'; did you mean '--size'?")]
    [InlineData("osd out 3 --jsn", "storage osd out has no option '--jsn'; did you mean '--json'?")]
    [InlineData("pool create", "POOL is missing")]
    [InlineData("pool ls volumes", "'volumes' is one word too many")]
    [InlineData("pool create p --size many", "'many' is no value for --size, which is a whole number from 0")]
    public void AMistakeIsNamedOnce(string line, string complaint)
    {
        IReadOnlyList<string> lines = Find(line);
        Assert.Equal(2, lines.Count); // and how it is written
        Assert.Equal("storage: " + complaint, lines[0]);
    }

    [Theory]
    [InlineData("pool create p --size 3")]
    [InlineData("volume")] // the list of verbs is the answer
    [InlineData("volume create --help")]
    [InlineData("volume create one two three --help")]
    [InlineData("volume --help")]
    [InlineData("object rm --pool p -- --odd")]
    [InlineData("pg deep-scrub volumes osd.3 2.1f")]
    public void WhatIsRightIsLeftAlone(string line) => Assert.Empty(Find(line));

    private static IReadOnlyList<string> Find(string line) =>
        UsageErrors.Find(
            StorageCommand.Build().Parse(line.Split(' '), new ParserConfiguration { ResponseFileTokenReplacer = null })
        );
}
