using Storage.S3.Buckets;
using Xunit;

namespace Storage.S3.Tests;

public sealed class CopyPaceTests
{
    [Theory]
    [InlineData(10, true, 150)]
    [InlineData(5000, true, 1000)]
    [InlineData(10, false, 0)]
    public void ACopyRestsLongerOnBusyOsdsUnlessWorkWaits(int work, bool mayRest, int rest) =>
        Assert.Equal(
            TimeSpan.FromMilliseconds(rest),
            new CopyPace(TimeProvider.System, () => mayRest).NextRest(TimeSpan.FromMilliseconds(work))
        );

    [Fact]
    public void TheCopyOfAGrowingShardStopsResting()
    {
        var pace = new CopyPace(TimeProvider.System, () => true);
        int rests = Enumerable.Range(0, 1000).Count(_ => pace.NextRest(TimeSpan.FromSeconds(1)) > TimeSpan.Zero);
        Assert.Equal(CopyPace.MostRests, rests);
    }
}
