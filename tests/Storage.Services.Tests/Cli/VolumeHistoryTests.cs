using Storage.Dashboard;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class VolumeHistoryTests
{
    private readonly VolumeHistory _history = new();

    [Fact]
    public void TenMinutesAnHourAndADayAreEachKeptAtTheirOwnStep()
    {
        for (long at = 0; at < 2 * 86_400; at += 15)
        {
            _history.Add(at, Loads(1));
        }

        Assert.Equal([40, 60, 144], ((long[])[600, 3600, 86_400]).Select(span => _history.Of("vm1", span).Length));
    }

    [Fact]
    public void ACoarseSampleIsTheMeanOfItsMeasurementsAndIdleOnesDoNotLowerTheLatency()
    {
        _history.Add(60, new Dictionary<string, VolumeLoad> { ["vm1"] = new(300, 100, 1e9, 0.004) });
        _history.Add(75, Loads(0));

        VolumeLoad mean = Assert.Single(_history.Of("vm1", 3600)).Load;

        Assert.Equal((150, 50), (mean.Reads, mean.Writes));
        Assert.InRange(mean.Bytes, 4.98e8, 5.02e8);
        Assert.InRange(mean.LatencySeconds, 0.00398, 0.00402);
    }

    [Fact]
    public void TheLeastBusyOfTenThousandVolumesHasAGraphAndAllFitInto25MiB()
    {
        Dictionary<string, VolumeLoad> loads = Loads(10_000);
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (long at = 0; at < 150; at += 15)
        {
            _history.Add(at, loads);
        }

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 25 << 20);
        Assert.Equal(Enumerable.Repeat(1.0, 10), _history.Of("vm1", 600).Select(one => one.Load.Reads));
    }

    [Fact]
    public void AVolumeIsShownAsIdleOnlyIfThatIsKnown()
    {
        string last = $"vm{VolumeHistory.MostVolumes + 1}";
        _history.Add(0, Loads(VolumeHistory.MostVolumes + 1));
        _history.Add(15, Loads(2));
        Assert.Equal([(15, 0)], _history.Of(last, 600).Select(one => (one.UnixSeconds, one.Load.Reads)));

        _history.Add(100_000, new Dictionary<string, VolumeLoad> { [last] = new(8, 0, 0, 0) });
        Assert.Equal(8, Assert.Single(_history.Of(last, 86_400)).Load.Reads);
    }

    // The first volume is the least busy.
    private static Dictionary<string, VolumeLoad> Loads(int count) =>
        Enumerable.Range(1, count).ToDictionary(number => $"vm{number}", number => new VolumeLoad(number, 0, 0, 0));
}
