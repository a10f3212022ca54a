using Storage.Dashboard;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class VolumeHistoryTests
{
    private readonly VolumeHistory _history = new();

    [Fact]
    public void AnHourIsKeptFineAndADayCoarse()
    {
        for (long at = 0; at < 2 * 86_400; at += 15)
        {
            _history.Add(at, Loads(1));
        }

        Assert.Equal((240, 288), (_history.Of("vm1", 3600).Length, _history.Of("vm1", 86_400).Length));
    }

    [Fact]
    public void AVolumeIsShownAsIdleOnlyIfThatIsKnown()
    {
        _history.Add(0, Loads(0));
        _history.Add(15, Loads(VolumeHistory.MostVolumes + 1));
        _history.Add(30, Loads(2));

        Assert.Equal([(0, 0), (30, 1)], _history.Of("vm1", 600).Select(one => (one.UnixSeconds, one.Load.Reads)));
    }

    // The first volume is the least busy.
    private static Dictionary<string, VolumeLoad> Loads(int count) =>
        Enumerable.Range(1, count).ToDictionary(number => $"vm{number}", number => new VolumeLoad(number, 0, 0, 0));
}
