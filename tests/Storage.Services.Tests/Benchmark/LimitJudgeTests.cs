using Storage.Nodes.Benchmark;
using Storage.Nodes.Results;
using Xunit;

namespace Storage.Services.Tests;

public sealed class LimitJudgeTests
{
    [Theory]
    [InlineData(PartKinds.OsdLoop)]
    [InlineData(PartKinds.GatewayLoop)]
    [InlineData(PartKinds.BenchLoop)]
    [InlineData(PartKinds.Link)]
    public void ALoopOrLinkThatIsUsedUpComesBeforeDisksThatAreNeverIdle(string kind)
    {
        BenchPart full = Part(kind, 0.93);

        Assert.Same(full, LimitOf(Disk(0, 1, 9), Disk(1, 1, 0.1), Part(PartKinds.Cores, 0.99), full));
    }

    [Fact]
    public void CoresComeBeforeDisksThatAreAlike() =>
        Assert.Equal(
            PartKinds.Cores,
            LimitOf(Disk(0, 1, 3), Disk(1, 0.99, 2), Disk(2, 0.98, 1), Part(PartKinds.Cores, 0.9))?.Kind
        );

    [Theory]
    [InlineData(20.0)]
    [InlineData(null)] // it hangs
    public void ADiskThatIsFarSlowerThanTheOthersComesBeforeCores(double? milliseconds) =>
        Assert.Equal(
            "osd.2",
            LimitOf(Part(PartKinds.Cores, 1), Disk(0, 1, 1), Disk(1, 0.3, 2), Disk(2, 0.97, milliseconds))?.Owner
        );

    [Fact]
    public void AHardDiskIsNotComparedWithTheJournalsOnFlash()
    {
        BenchPart[] journals = [Disk(0, 0.1, 0.1), Disk(1, 0.1, 0.1), Disk(2, 0.1, 0.1)];
        Array.ForEach(journals, journal => journal.Name = "journal");

        Assert.Equal(
            PartKinds.Cores,
            LimitOf([.. journals, Disk(0, 1, 9), Disk(1, 1, 8), Part(PartKinds.Cores, 0.95)])?.Kind
        );
    }

    [Fact]
    public void OfDisksThatAreAllBusyTheSlowestIsNamed() =>
        Assert.Equal("osd.1", LimitOf(Disk(0, 1, 8), Disk(1, 0.98, 11), Part(PartKinds.Cores, 0.2))?.Owner);

    [Theory]
    [InlineData(1, true, "latency, with one request at a time; busiest: osd_loop")]
    [InlineData(32, true, "nothing was saturated; busiest: osd_loop")]
    [InlineData(32, false, "unknown, since figures are missing; busiest: osd_loop")]
    public void WithoutASaturatedPartNoneIsBlamed(int depth, bool isComplete, string expected)
    {
        BenchPart[] parts = [Disk(0, 0.5, 30), Disk(1, 0.1, 1), Part(PartKinds.OsdLoop, 0.8)];

        Assert.Equal((null, expected), LimitJudge.Judge(parts, depth, isComplete));
    }

    private static BenchPart? LimitOf(params BenchPart[] parts) => LimitJudge.Judge(parts, 32, true).Limit;

    private static BenchPart Part(string kind, double busy) =>
        new()
        {
            Kind = kind,
            Busy = busy,
            Text = kind,
        };

    private static BenchPart Disk(int osd, double busy, double? milliseconds)
    {
        BenchPart disk = Part(PartKinds.Disk, busy);
        (disk.Owner, disk.Name) = ($"osd.{osd}", "data");
        if (milliseconds is { } known)
        {
            disk.RequestMs = known;
        }

        return disk;
    }
}
