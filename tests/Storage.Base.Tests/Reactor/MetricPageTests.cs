using Storage.Reactor.Metrics;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed class MetricPageTests
{
    [Fact]
    public void AFamilyStandsTogetherAndLabelsStayText()
    {
        var page = new MetricPage();
        page.Counter("a_total", "A").Add(1, ("name", "x\"} 9\nb\\"));
        page.Gauge("b", "B").Add(0.5);
        page.Counter("a_total", "A").Add(1L << 40);

        Assert.Equal(
            [
                "# HELP a_total A",
                "# TYPE a_total counter",
                """a_total{name="x\"} 9\nb\\"} 1""",
                "a_total 1099511627776",
                "# HELP b B",
                "# TYPE b gauge",
                "b 0.5",
                "",
            ],
            page.ToString().Split('\n')
        );
    }

    [Fact]
    public void BucketsAddUpInSeconds()
    {
        var durations = new LatencyBuckets();
        Array.ForEach([1, 128, 129, 60_000_000], microseconds =>
            durations.Add(TimeSpan.FromMicroseconds(microseconds))
        );
        var page = new MetricPage();
        page.Histogram("h", "H").Add(durations);

        Assert.Superset(
            new HashSet<string>
            {
                "h_bucket{le=\"0.000064\"} 1",
                "h_bucket{le=\"0.000128\"} 2",
                "h_bucket{le=\"16.777216\"} 3",
                "h_bucket{le=\"+Inf\"} 4",
                "h_sum 60.000258",
                "h_count 4",
            },
            page.ToString().Split('\n').ToHashSet()
        );
    }
}
