using Storage.Machine;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class JobControlTests
{
    // Each process is the parent of the next, and has its name, its group and its terminal's foreground group. Their
    // ids count from 1.
    [Theory]
    [InlineData(true, "bash 1 2, storage 2 2")] // also through a wrapper that execs
    [InlineData(false, "bash 1 1, storage 2 1")] // in the background
    [InlineData(false, "cron 1 -1, storage 2 -1")]
    [InlineData(false, "bash 1 2, night.sh 2 2, storage 2 2")]
    [InlineData(true, "bash 1 2, sudo 2 2, storage 2 2")]
    [InlineData(false, "bash 1 2, sudo 2 2, night.sh 2 2, storage 2 2")]
    [InlineData(false, "bash 1 2, night.sh 2 2, sudo 2 2, storage 2 2")]
    [InlineData(true, "bash 1 2, sudo 2 2, sudo 3 4, storage 4 4")] // sudo makes a terminal
    [InlineData(false, "bash 1 1, sudo 2 1, sudo 3 4, storage 4 4")]
    [InlineData(false, "bash 1 2, night.sh 2 2, sudo 2 2, sudo 4 5, storage 5 5")]
    public void OnlyATypedCommandMayAsk(bool wasTyped, string family)
    {
        Dictionary<string, string> stats = family
            .Split(", ")
            .Select(process => process.Split(' '))
            .Select((of, i) => ($"{i + 1}", $"{i + 1} ({of[0]}) S {i} {of[1]} 1 34816 {of[2]} 4194304 0"))
            .ToDictionary();
        Assert.Equal(wasTyped, JobControl.WasTyped($"{stats.Count}", id => stats.GetValueOrDefault(id)));
    }
}
