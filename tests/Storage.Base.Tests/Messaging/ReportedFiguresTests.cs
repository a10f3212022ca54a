using Storage.Cluster;
using Storage.Wire;
using Xunit;

namespace Storage.Messaging.Tests;

public sealed class ReportedFiguresTests
{
    [Theory]
    [InlineData(long.MaxValue)]
    [InlineData(long.MinValue)]
    public void TheFiguresOfAThousandWrongReportsCanBeAddedUp(long figure)
    {
        var group = new PgStatistics(
            new PgId(1, 0),
            "active",
            [],
            [],
            PgVersion.Zero,
            figure,
            figure,
            figure,
            figure,
            figure,
            figure
        )
        {
            LastScrub = figure,
        };
        var writer = new WireWriter();
        new OsdStatistics(
            new OsdId(0),
            Epoch.None,
            figure,
            figure,
            0,
            0,
            0,
            0,
            0,
            figure,
            figure,
            [group],
            int.MaxValue
        ).Encode(writer);
        OsdStatistics[] reports = [.. Enumerable.Repeat(OsdStatistics.Decode(writer.WrittenSpan), 1000)];

        // Sum is checked for overflow.
        Assert.True(reports.Sum(one => checked(one.TotalBytes + one.UsedBytes + one.ReadErrors)) >= 0);
        Assert.True(reports.Sum(one => checked(one.Groups[0].Bytes + one.Groups[0].MissingCopies)) >= 0);
        Assert.True(reports.Sum(one => one.SlowOperations) >= 0);
        Assert.True(DateTimeOffset.FromUnixTimeMilliseconds(reports[0].Groups[0].LastScrub).Year >= 1970);
    }
}
