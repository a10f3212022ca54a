using Storage.Hosting;
using Storage.Nodes.Benchmark;
using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Services.Tests;

public sealed class LoadFiguresTests : IDisposable
{
    private static readonly MetricSource s_osd = new("osd", "osd.3");
    private static readonly MetricSource s_host = new("host", "node1");

    private readonly string _root = Directory.CreateTempSubdirectory("storage-host-").FullName;

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Fact]
    public void AHostTellsItsCoresMemoryAndLinks()
    {
        var load = HostLoad.Between(HostPage(10), HostPage(20));

        Assert.Equal((2, 0.25, 8 << 20, 2 << 20), (load.Cores, load.BusyShare, load.MemoryBytes, load.AvailableBytes));
        Assert.Equal([new("eth0", 1.2e9, 1000, 1.25e9), new("virtio0", 1.2e9, 1000, null)], load.Links);
        Assert.Throws<IOException>(() => HostLoad.Between(HostPage(20), HostPage(10)));
    }

    [Fact]
    public void SharesAreOfTheDaemonsOwnClock()
    {
        LoadFigures figures = Between(s_osd, OsdPage(100, 1), OsdPage(104, 2));

        Assert.Equal(
            ["the loop of osd.3, 75 % of a core", "the data disk of osd.3, 50 % busy at 8.0 ms a request"],
            figures.Parts.Select(part => part.Text)
        );
        Assert.Equal(1024, figures.DiskReadRate);
        Assert.Empty(figures.Silent);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnOsdThatHasStartedAgainOrIsOlderCountsAsUnknownAndNotAsIdle(bool isOlder)
    {
        var older = new MetricSample("storage_daemon_cpu_seconds_total 5\n");

        LoadFigures figures = isOlder ? Between(s_osd, older, older) : Between(s_osd, OsdPage(100, 9), OsdPage(2, 1));

        Assert.Empty(figures.Parts);
        Assert.Equal(["osd.3"], figures.Silent);
        Assert.Null(figures.DiskReadRate);
    }

    [Fact]
    public void AHostTellsItsCoresAndThePortsOfItsBondAgainstTheirSpeed()
    {
        LoadFigures figures = Between(s_host, HostPage(0), HostPage(1));

        Assert.Equal(
            ["the 2 cores of node1, 25 % busy", "the link eth0 of node1, receiving 96 % of 10 Gbit/s"],
            figures.Parts.Select(part => part.Text)
        );
        Assert.Equal(["the link virtio0 of node1"], figures.UnratedLinks);
    }

    [Theory]
    [InlineData("10.0.0.5:7480", "node2", "10.0.0.5:7480")]
    [InlineData("0.0.0.0:7480", "node2", "10.0.0.2:7480")]
    [InlineData("[::]:7480", "node1", "127.0.0.1:7480")]
    [InlineData("127.0.0.1:7480", "node1", "127.0.0.1:7480")]
    [InlineData("127.0.0.1:7480", "node2", null)] // here, that port may be anybody's
    [InlineData("0.0.0.0:7480", "node3", null)]
    [InlineData("", "node2", null)]
    public void AGatewayIsReachedOnlyAtAnAddressOfItsOwnMachine(string listen, string host, string? expected)
    {
        SessionInfo[] sessions = [new() { Host = "node2", Metrics = "10.0.0.2:7580" }];

        Assert.Equal(expected, BenchGateways.AddressOf(new() { Address = listen, Host = host }, sessions, "node1"));
    }

    private static LoadFigures Between(MetricSource source, MetricSample first, MetricSample last) =>
        new(
            [source],
            new Dictionary<MetricSource, MetricSample> { [source] = first },
            new Dictionary<MetricSource, MetricSample> { [source] = last }
        );

    private static MetricSample OsdPage(double clock, int rounds)
    {
        var page = new MetricPage();
        page.Counter(LoadMetrics.Clock, "").Add(clock);
        LoadMetrics.WriteLoop(page, 0, TimeSpan.FromSeconds(3 * rounds));
        page.Counter(LoadMetrics.DiskBusy, "").Add(2 * rounds, ("device", "data"));
        page.Counter(LoadMetrics.DiskRequests, "").Add(500 * rounds, ("device", "data"));
        page.Counter(LoadMetrics.DiskRequestTime, "").Add(4 * rounds, ("device", "data"));
        page.Counter(LoadMetrics.DiskReadBytes, "").Add(4096 * rounds, ("device", "data"));
        return new MetricSample(page.ToString());
    }

    private MetricSample HostPage(long seconds)
    {
        Write("proc/meminfo", "MemTotal:        8192 kB\nMemFree:          1 kB\nMemAvailable:    2048 kB");
        Write("proc/stat", $"cpu  7 0 7 {100 * seconds} {50 * seconds} 0 0 0 0 0\ncpu0 1\ncpu1 1\nintr 5\nctxt 9");
        foreach ((string link, int speed) in ((string, int)[])[("bond0", 20000), ("eth0", 10000), ("virtio0", -1)])
        {
            Write($"sys/class/net/{link}/speed", $"{speed}");
            Write($"sys/class/net/{link}/statistics/rx_bytes", $"{1_200_000_000 * seconds}");
            Write($"sys/class/net/{link}/statistics/tx_bytes", $"{1000 * seconds}");
            if (link != "bond0")
            {
                Write($"sys/class/net/{link}/device/vendor", "0x8086");
            }
        }

        var page = new MetricPage();
        LoadMetrics.WriteHost(page, _root);
        return new MetricSample($"{page}{LoadMetrics.Clock} {seconds}\n");
    }

    private void Write(string file, string text)
    {
        string path = Path.Combine(_root, file);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text + "\n");
    }
}
