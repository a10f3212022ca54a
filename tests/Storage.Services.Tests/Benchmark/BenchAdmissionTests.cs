using Storage.Cli.Commands;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Services.Tests;

public sealed class BenchAdmissionTests
{
    private const long MiB = 1 << 20;

    [Fact]
    public void ANumberOutOfRangeIsRefusedByItsOption()
    {
        (BenchSettings Settings, string Option)[] mistakes =
        [
            (new() { Depth = 0 }, "--depth"),
            (new() { Jobs = 65 }, "--jobs"),
            (new() { Duration = TimeSpan.FromHours(2) }, "--seconds"),
            (new() { BlockSize = 6000 }, "--block-size"),
            (new() { BlockSize = 4 * MiB }, "--block-size"),
            (new() { Size = 4096 }, "--size"),
            (new() { Size = long.MaxValue }, "--size"),
        ];

        foreach ((BenchSettings settings, string option) in mistakes)
        {
            Assert.StartsWith(
                option,
                Assert.Throws<ServiceException>(settings.Check).Message,
                StringComparison.Ordinal
            );
        }
    }

    [Theory]
    [InlineData("bench -p fast -t 16 -b 8K --seconds 60")]
    [InlineData("bench --io-size 8K --io-threads 16")]
    [InlineData("bench --bs=8k --iodepth=16 --numjobs=4 --runtime=30 --size=2G")]
    public void TheOptionsOfOtherBenchmarksAreTaken(string line)
    {
        System.CommandLine.ParseResult parsed = StorageCommand.Parse(line.Split(' '));

        Assert.Empty(parsed.Errors);
        Assert.Empty(parsed.GetValue<string[]>("WORDS")!);
        Assert.Equal(16, parsed.GetValue<int>("--depth"));
    }

    [Theory]
    [InlineData(2, 3, 1)]
    [InlineData(32, 3, 1)]
    [InlineData(32, 40, 13)]
    [InlineData(8, 160, 4)]
    [InlineData(256, 160, 16)]
    public void TheJobsFollowTheCoresAndTheOsds(int cores, int osds, int jobs) =>
        Assert.Equal(jobs, new BenchSettings().JobsFor(cores, osds));

    [Theory]
    [InlineData(null, 1, 1_000_000, 1024)]
    [InlineData(null, 2, 1000, 124)]
    [InlineData(null, 1, 128, 64)]
    [InlineData(null, 1, 127, null)]
    [InlineData(500, 1, 1000, 500)]
    [InlineData(500, 2, 1000, null)]
    public void ARunTakesAtMostHalfOfAPoolsRoom(int? askedMiB, int jobs, int roomMiB, int? expectedMiB)
    {
        var settings = new BenchSettings { Size = askedMiB * MiB };

        if (expectedMiB is null)
        {
            ServiceException refusal = Assert.Throws<ServiceException>(() =>
                settings.SizeFor(jobs, "a", roomMiB * MiB)
            );
            Assert.Equal(ErrorCode.Full, refusal.Code);
        }
        else
        {
            Assert.Equal(expectedMiB * MiB, settings.SizeFor(jobs, "a", roomMiB * MiB));
        }
    }

    [Fact]
    public void ANearlyFullClusterIsRefusedEvenIfItsWarningIsMuted()
    {
        var status = new StatusReply { Checks = { new HealthCheck { Code = "OSD_DOWN" } } };
        BenchService.RefuseNearlyFull(status);
        status.Checks.Add(new HealthCheck { Code = "OSD_NEARFULL", Muted = true });

        ServiceException refusal = Assert.Throws<ServiceException>(() => BenchService.RefuseNearlyFull(status));

        Assert.Contains("OSD_NEARFULL", refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(5, 1000, 0, 0)]
    [InlineData(500, 1000, 0, 1)]
    [InlineData(5, 20e6, 0, 1)]
    [InlineData(0, 0, 9, 1)]
    public void TrafficAndRecoveryCountAsUse(double operations, double bytes, uint misplaced, int uses)
    {
        var status = new StatusReply
        {
            ClientIo = new() { ReadOpsPerSecond = operations, WriteBytesPerSecond = bytes },
            Recovery = new() { MisplacedObjects = misplaced },
        };

        Assert.Equal(uses, BenchService.UsesOf(status).Count());
    }

    [Fact]
    public void AnOsdThatIsDownIsToldOf()
    {
        var osds = new OsdSummary
        {
            Total = 6,
            In = 6,
            Up = 5,
        };

        Assert.Equal(["only 5 of its 6 OSDs are up"], BenchService.UsesOf(new StatusReply { Osds = osds }));
    }
}
