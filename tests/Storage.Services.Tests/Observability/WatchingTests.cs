using Storage.Rpc.Admin;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Observability.Tests;

public sealed class WatchingTests
{
    private static readonly DateTimeOffset s_start = DateTimeOffset.UnixEpoch.AddYears(57);

    [Fact]
    public void APoolsGraphHasWhatWasWrittenBetweenTwoSamples()
    {
        var history = new ClusterHistory();
        var status = new StatusReply
        {
            ClientIo = new(),
            Recovery = new(),
            Usage = new(),
        };
        long[] written = [1000, 7000, 7000, 60]; // at last a new leader counts
        for (int minute = 0; minute < written.Length; minute++)
        {
            var pool = new PoolInfo
            {
                Id = 2,
                ClientIo = new(),
                Totals = new() { WriteBytes = written[minute] },
            };
            history.Add(new ClusterPicture(status, [], [pool]), s_start.AddMinutes(minute));
        }

        Assert.Equal([0f, 100f, 0f, 0f], history.Pools[2].Select(sample => sample.WriteBytes));
    }

    [Fact]
    public void TheHistoryKeepsADayAndKnowsHowDataGrows()
    {
        var history = new ClusterHistory();
        Assert.Null(history.Growth());
        for (int second = 0; second < 100_000; second += 20)
        {
            var status = new StatusReply
            {
                ClientIo = new() { WriteOpsPerSecond = 100 },
                Recovery = new(),
                Usage = new() { StoredBytes = 500 * (ulong)second },
            };
            int life = second % 30_000; // the OSD restarts
            history.Add(
                new ClusterPicture(
                    status,
                    [
                        new OsdInfo
                        {
                            Up = true,
                            Totals = new() { Writes = life * 100, WriteSeconds = life * 0.2 },
                        },
                    ],
                    []
                ),
                s_start.AddSeconds(second)
            );
        }

        Assert.Equal((30, 1440, 1440), (history.Latest.Count, history.Minutes.Count, history.Osds[0].Length));
        Assert.Equal(500, history.Growth()!.Value, 3);
        Assert.Equal(0.002, history.Minutes[^1].WriteLatency, 6);
        Assert.All(history.Osds[0], sample => Assert.InRange(sample.Operations, 0, 100));
    }

    [Fact]
    public void AShortHistoryMakesNoForecast()
    {
        var history = new ClusterHistory();
        for (int minute = 0; minute < 300; minute++)
        {
            var status = new StatusReply
            {
                ClientIo = new(),
                Recovery = new(),
                Usage = new() { StoredBytes = (ulong)minute << 30 },
            };
            history.Add(new ClusterPicture(status, [], []), s_start.AddMinutes(minute));
        }

        Assert.Null(history.Growth());
    }

    [Fact]
    public void ADeadDaemonStaysATargetUntilItIsReplacedOrRetired()
    {
        var targets = new ScrapeTargets();
        Assert.Equal("n:1 o:1 o:2", After(0, 2, ("osd.0", "o:1"), ("osd.1", "o:2"), ("nbd", "n:1"), ("client.1", "")));
        Assert.Equal("n:1 o:3 o:2", After(23, 2, ("osd.0", "o:3")));
        Assert.Equal("o:3", After(25, 1));

        string After(int hours, int osds, params (string Name, string Address)[] connected)
        {
            targets.Learn(
                connected.Select(one => new SessionInfo { Name = one.Name, Metrics = one.Address }),
                TestMaps.Create(osds),
                s_start.AddHours(hours)
            );
            return string.Join(' ', targets.All.Select(target => target.Address));
        }
    }
}
