using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Dashboard;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>What the dashboard's pages compute: orders, axes, loads, and the reads that they share.</summary>
public sealed class DashboardPartTests
{
    private static readonly TimeSpan s_long = TimeSpan.FromMinutes(1);

    [Theory]
    [InlineData("Name", "a,B,c")]
    [InlineData("-Size", "c,B,a")]
    [InlineData("Size", "a,B,c")]
    [InlineData("-Nothing", "B,c,a")]
    public void FiguresSortAsNumbersAndUnknownOnesAreTheSmallest(string sort, string names)
    {
        (string Name, long? Size)[] rows = [("B", 9), ("c", 10), ("a", null)];
        var sorting = new Sorting<(string Name, long? Size)>().Text("Name", row => row.Name);
        Assert.Equal(names.Split(','), sorting.Figure("Size", row => row.Size).Apply(sort, rows).Select(r => r.Name));
    }

    [Theory]
    [InlineData(2500, "", "", 0, "at100", false)]
    [InlineData(2500, "-N", "", 2499, "100", false)]
    [InlineData(2500, "-N", "2400", 99, "", false)]
    [InlineData(20_000, "-N", "nonsense", 9999, "100", true)]
    public async Task AListIsSortedAcrossItsParts(int rows, string sort, string page, int top, string next, bool isCut)
    {
        ListPage<int> shown = await ListPage.ReadAsync(new Sorting<int>().Figure("N", n => n), sort, page, ReadAsync);
        Assert.Equal((100, top, next, isCut), (shown.Rows.Count, shown.Rows[0], shown.Next, shown.IsCut));

        Task<ListPage<int>> ReadAsync(string token, int size)
        {
            int first = token.Length == 0 ? 0 : int.Parse(token[2..], CultureInfo.InvariantCulture);
            int[] part = [.. Enumerable.Range(0, rows).Skip(first).Take(size)];
            return Task.FromResult(new ListPage<int>(part, first + size < rows ? $"at{first + size}" : ""));
        }
    }

    [Theory]
    [InlineData(0, 1, false, 1)]
    [InlineData(9, 1, false, 5)]
    [InlineData(801, 1, false, 500)]
    [InlineData(3 << 20, 1024, true, 1 << 20)]
    public void AnAxisHasRoundStepsAndReachesItsLargestValue(double most, double least, bool isBinary, double step) =>
        Assert.Equal(step, ChartAxes.StepFor(most, least, isBinary));

    [Fact]
    public void TheTimesOfAnAxisAreRoundAndInsideItsSpan()
    {
        Assert.Equal([480, 600, 720, 840, 960], ChartAxes.TimesIn(1000, 600));
        Assert.Equal([21_600, 43_200, 64_800, 86_400], ChartAxes.TimesIn(100_000, 86_400));
    }

    [Fact]
    public void TheLatencyOfAVolumeWeighsEachGatewayByItsRequests() =>
        Assert.Equal(
            new VolumeLoad(30, 10, 0, 0.002),
            VolumeLoad.Of([
                new() { ReadsPerSecond = 30, ReadLatencyMs = 1 },
                new() { WritesPerSecond = 10, WriteLatencyMs = 5 },
            ])
        );

    [Fact]
    public async Task PagesShareOneReadAndKeepItsResultWhenTheNextOneFails()
    {
        var answer = new TaskCompletionSource<string>();
        int reads = 0;
        var shared = new SharedReading<string>(
            _ => Interlocked.Increment(ref reads) == 1 ? answer.Task : throw new IOException("no leader"),
            s_long,
            _ => TimeSpan.FromDays(1),
            NullLogger.Instance
        );
        Assert.Null((await shared.GetAsync(TimeSpan.Zero)).Value);
        Task<Reading<string>> waiting = shared.GetAsync(s_long);
        answer.SetResult("healthy");
        Reading<string> first = await waiting;
        Assert.Equal(("healthy", 1), ((await shared.GetAsync(s_long)).Value, reads));

        shared.Expire();
        Assert.Equal(first with { Problem = "no leader" }, await shared.GetAsync(s_long));
    }
}
