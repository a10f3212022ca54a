using Storage.Hosting;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests;

public sealed class LoopWatchTests
{
    [Fact]
    public void ALoopIsNamedFromHalfAMinuteWithoutATurnUntilItHasOne()
    {
        var clock = new SteppedClock();
        List<TaskCompletionSource> visits = [];
        var watch = new LoopWatch(Visit, clock);
        Assert.Empty(watch.Look());
        clock.Pass(29);
        Assert.Empty(watch.Look());
        clock.Pass(1);
        Assert.Contains("hangs", Assert.Single(watch.Look()));

        Assert.Single(visits).SetResult();
        Assert.Empty(watch.Look());
        clock.Pass(29);
        Assert.Empty(watch.Look());

        Task Visit()
        {
            visits.Add(new());
            return visits[^1].Task;
        }
    }
}
