using Storage.Cluster;
using Storage.Wire;
using Xunit;

namespace Storage.Messaging.Tests;

public sealed class TierStatisticsTests
{
    private static readonly TierStatistics s_figures = new()
    {
        Heat = [new HeatBucket(70, 4 << 20, 900), new HeatBucket(3, 1 << 30, 2)],
        Sample = 15,
        Requests = 1,
        RequestBytes = 2,
        RecentRequestsPerDay = 3,
        Promoted = new TierMoves(4, 5),
        Demoted = new TierMoves(6, 7),
        Moving = new TierMoves(8, 9),
        Sweeps = new Dictionary<uint, TierSweep>
        {
            [5] = new(new Epoch(10), 11, 12, 13, 14) { Stuck = new(DrainObstacle.TooLarge, "large") },
        },
    };

    [Fact]
    public void TheFiguresOfATierReachTheMonitorsFromAnOsdWithoutShards()
    {
        TierStatistics read = OsdStatistics.Decode(Report()).Tiers[7];

        Assert.Equal(s_figures.Heat, read.Heat);
        Assert.Equal(s_figures.Sweeps, read.Sweeps);
        Assert.Equal(s_figures, read with { Heat = s_figures.Heat, Sweeps = s_figures.Sweeps });
    }

    [Fact]
    public void ADamagedReportIsRefusedOrKeepsItsLevelsInRange()
    {
        var random = new Random(1);
        byte[] report = Report();
        int refused = 0;
        for (int round = 0; round < 2000; round++)
        {
            byte[] damaged = [.. report];
            damaged[^random.Next(1, 191)] = (byte)random.Next(256);
            try
            {
                foreach (HeatBucket bucket in OsdStatistics.Decode(damaged).Tiers.Values.SelectMany(one => one.Heat))
                {
                    Assert.InRange(bucket.Level, 0, HeatBucket.Levels - 1);
                    Assert.True(bucket is { Bytes: >= 0, RequestsPerDay: >= 0 });
                }
            }
            catch (MalformedDataException)
            {
                refused++;
            }
        }

        Assert.InRange(refused, 1, 1000);
    }

    private static byte[] Report()
    {
        var writer = new WireWriter();
        new OsdStatistics(new OsdId(0), Epoch.None, 0, 0, 0, 0, 0, 0, 0, 0, 0, [])
        {
            Database = new DatabaseSpace(0, 0, 0, default),
            Tiers = new Dictionary<long, TierStatistics> { [7] = s_figures },
        }.Encode(writer);
        return writer.ToArray();
    }
}
