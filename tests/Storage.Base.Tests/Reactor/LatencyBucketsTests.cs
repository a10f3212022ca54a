using Storage.Reactor.Metrics;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed class LatencyBucketsTests
{
    [Fact]
    public void EachBucketEndsWhereItSays()
    {
        for (int i = 0; i < LatencyBuckets.Length - 1; i++)
        {
            TimeSpan end = LatencyBuckets.EndOf(i);
            Assert.Equal(1L << i, end.TotalMicroseconds);
            Assert.Equal(i, BucketOf(end));
            Assert.Equal(i + 1, BucketOf(end + TimeSpan.FromTicks(1)));
        }
    }

    [Fact]
    public void TheFirstAndTheLastBucketTakeTheRest()
    {
        Assert.Equal(0, BucketOf(TimeSpan.Zero));
        Assert.Equal(LatencyBuckets.Length - 1, BucketOf(TimeSpan.FromDays(365)));
        Assert.Equal(TimeSpan.MaxValue, LatencyBuckets.EndOf(LatencyBuckets.Length - 1));
    }

    [Fact]
    public void MergedOnesCountWhatBothHave()
    {
        var one = new LatencyBuckets();
        var other = new LatencyBuckets();
        one.Add(TimeSpan.FromMicroseconds(3));
        one.Add(TimeSpan.FromMilliseconds(1));
        other.Add(TimeSpan.FromMicroseconds(4));

        one.Add(other);

        Assert.Equal((3, TimeSpan.FromMicroseconds(1007)), (one.Count, one.Sum));
        Assert.Equal((2, 1), (one.Counts[2], one.Counts[10]));
        Assert.Equal((1, TimeSpan.FromMicroseconds(4)), (other.Count, other.Sum));
    }

    [Fact]
    public void ASetTellsItsPresentValues()
    {
        long reads = 1;
        var set = new MetricSet();
        set.Add("reads", () => reads);
        set.AddLatency("commit").Add(TimeSpan.FromMicroseconds(70));
        reads = 2;

        Assert.Equal(
            "{'counters':{'reads':2},'latencies':["
                + "{'name':'commit','count':1,'sum_us':70,'buckets':[{'up_to_us':128,'count':1}]}]}",
            set.ToJson().Replace('"', '\'')
        );
    }

    private static int BucketOf(TimeSpan duration)
    {
        var buckets = new LatencyBuckets();
        buckets.Add(duration);
        return buckets.Counts.IndexOf(1);
    }
}
