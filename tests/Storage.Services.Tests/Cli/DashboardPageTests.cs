using System.Text.RegularExpressions;
using Storage.Dashboard;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>What the dashboard makes of times, alerts, lists of several pools, and the manual.</summary>
public sealed partial class DashboardPageTests
{
    private static readonly DateTimeOffset s_summer = new(2026, 7, 1, 0, 30, 0, TimeSpan.Zero);

    [Theory]
    [InlineData("Europe/Berlin|60", "2026-07-01 02:30:00")]
    [InlineData("Moon/Base|-210", "2026-06-30 21:00:00")]
    [InlineData("Moon/Base|999", "2026-07-01 00:30:00 UTC")]
    [InlineData("../../zone|60", "2026-07-01 00:30:00 UTC")]
    [InlineData("Europe|0", "2026-07-01 00:30:00 UTC")]
    [InlineData(null, "2026-07-01 00:30:00 UTC")]
    public void ATimeIsInTheViewersZoneOrElseAtItsOffsetOrElseInUtc(string? cookie, string text) =>
        Assert.Equal(text, ViewerClock.Of(cookie).Text(s_summer));

    [Theory]
    [InlineData("host3 is down since 23:50 UTC; x", "host3 is down since 01:50; x")]
    [InlineData("since 2026-01-31 23:10 UTC", "since 2026-02-01 00:10")]
    [InlineData("(due at 2026-06-30T12:00:00.000Z)", "(due at 2026-06-30 14:00)")]
    [InlineData("backup vm@2026-06-30T12:00:00Z", "backup vm@2026-06-30T12:00:00Z")]
    [InlineData("at 99:99 UTC", "at 99:99 UTC")]
    public void TheTimesOfASentenceAreRewrittenAndNamesAreNot(string sentence, string shown) =>
        Assert.Equal(shown, ViewerClock.Of("Europe/Berlin|120").Rewrite(sentence, s_summer));

    [Fact]
    public void ADeadHostIsOneAlertAndNoCheckIsLost()
    {
        HealthCheck[] checks =
        [
            .. "OSD_DOWN MON_DOWN PG_DEGRADED LATER".Split(' ').Select(code => new HealthCheck { Code = code }),
        ];
        var dead = new HealthCause { Id = "host/host1", Codes = { "OSD_DOWN", "MON_DOWN", "PG_DEGRADED" } };

        Assert.Equal(
            [("host/host1", 3), ("LATER", 1)],
            Alert.Of([dead], checks).Select(one => (one.Cause.Id, one.Checks.Count))
        );
    }

    [Theory]
    [InlineData("link/host1", "the network of osd.1 loses packets", true)]
    [InlineData("link/host10", "the network of osd.10 loses packets", false)]
    [InlineData("OSD_NEARFULL", "1 OSD is nearly full (osd.1 on host1)", true)]
    [InlineData("OSD_NEARFULL", "1 OSD is nearly full (osd.10 on host10)", false)]
    [InlineData("POOL_FULL", "pool host1 is full", false)]
    public void ANodeHasTheAlertsThatNameItOrItsDaemons(string id, string what, bool isAbout) =>
        Assert.Equal(isAbout, new Alert(new() { Id = id, What = what }, []).IsAbout("host1", ["osd.1", "mon.host1"]));

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(100)]
    public async Task PagesThroughSeveralPoolsHaveEachRowOnce(int size)
    {
        Dictionary<string, int> pools = new()
        {
            ["c"] = 5,
            ["a"] = 3,
            ["b"] = 0,
            ["d"] = 1,
        };
        List<string> rows = [];
        var part = new ListPage<string>([]);
        do
        {
            part = await ListPage.ReadPoolsAsync(pools.Keys, part.Next, size, ReadAsync);
            Assert.InRange(part.Rows.Count, 1, 2 * size);
            rows.AddRange(part.Rows);
        } while (part.Next.Length > 0);

        Assert.Equal("a0 a1 a2 c0 c1 c2 c3 c4 d0", string.Join(' ', rows));

        Task<ListPage<string>> ReadAsync(string pool, string token, int most)
        {
            string[] left = [.. Enumerable.Range(0, pools[pool]).Skip(token.Length).Select(row => $"{pool}{row}")];
            return Task.FromResult(
                new ListPage<string>([.. left.Take(most)], left.Length > most ? token + new string('/', most) : "")
            );
        }
    }

    [Fact]
    public void EveryLinkOfTheManualAndOfEachHealthCodeLeadsToItsHeading()
    {
        Manual manual = Manual.Installed;
        Uri[] links =
        [
            .. Cluster
                .HealthCodes.All.SelectMany(code => code.Pages)
                .Select(page => new Uri($"page://x{Manual.Route}{page}")),
            .. from page in manual.Pages
            from Match link in Link().Matches(manual.Read(page).Html)
            select new Uri(new Uri($"page://x{page}"), link.Groups[1].Value),
        ];

        Assert.Contains(Manual.Home, manual.Pages);
        Assert.DoesNotContain(links, link =>
            link.Scheme == "page"
            && manual.FindPicture(link.AbsolutePath) is null
            && manual.Read(link.AbsolutePath).Html is var html
            && link.Fragment.Length > 0
            && !html.Contains($"id=\"{link.Fragment[1..]}\"", StringComparison.Ordinal)
        );
        Assert.Throws<FileNotFoundException>(() => manual.Read(Manual.Route + "../manual/README.md"));
    }

    [GeneratedRegex("(?:href|src)=\"([^\"]*)\"")]
    private static partial Regex Link();
}
