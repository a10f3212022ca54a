using Storage.Cluster;
using Storage.Messaging;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What the monitors say of copies and a code on the same disks.</summary>
public sealed class CopiesAboveCodeTests
{
    [Theory]
    [InlineData("hdd", 4, 2, "block", "hdd:3")]
    [InlineData("", 4, 2, "block", "any:3")]
    [InlineData("", 2, 1, "block", "any:3")]
    [InlineData("", 6, 3, "block", null)] // four copies would need a fourth host
    [InlineData("hdd", 4, 2, "object", null)]
    public void APoolOfVolumesInACodeIsToldOfCopiesThatItCanHave(
        string deviceClass,
        uint data,
        uint parity,
        string application,
        string? tier
    )
    {
        var cluster = new TierHarness();
        PoolCreateReply reply = Create(cluster, deviceClass, data, parity, application);

        Assert.Equal(tier, Suggested(reply.Summary));
        Assert.Equal(tier, Suggested(Described(cluster)));
        if (tier is not null)
        {
            Assert.Equal("", cluster.Add(tier));
            Assert.Equal("3", cluster.Map.TiersOf(cluster.Owner)[0].Redundancy);
            Assert.Null(Suggested(Described(cluster)));
        }
    }

    [Fact]
    public void NothingIsSuggestedBeforeTheUpgradeIsFinished() =>
        Assert.Null(Suggested(Create(new TierHarness(FormatLevel.TierShares - 1), "hdd", 4, 2, "block").Summary));

    [Theory]
    [InlineData("hdd:3", FormatLevel.TierShares, true)]
    [InlineData("hdd:3", FormatLevel.TierShares - 1, false)]
    [InlineData("ssd:3", FormatLevel.TierShares, false)]
    public void HeatCountsWithTheShareOfATierOnTheSameDisks(string fast, byte level, bool isBounded)
    {
        TierHarness cluster = new TierHarness(level).Create(fast, "hdd:2+1");
        (cluster.BytesPerGroup[1], cluster.BytesPerGroup[2]) = (25_000, 225_000);
        var figures = new Dictionary<long, TierStatistics> { [2] = new() { Heat = [new(50, 1_000_000, 4000)] } };
        cluster.Osd = report => report.Osd.Value == 3 ? report with { Tiers = figures } : report;
        cluster.Pass(0.5);

        PoolHeatReply heat = cluster.Listing().Heat(new PoolHeatRequest { Pool = "vms" });

        Assert.Equal(isBounded, heat.BoundedByShare);
        Assert.Equal(isBounded, Math.Round(heat.Best.DataShare, 3) == 0.18);
        Assert.Equal(isBounded, Math.Round(heat.WithMoreFlash.DataShare, 3) == 0.18);
    }

    [Theory]
    [InlineData("hdd:3", null, 1)]
    [InlineData("hdd:3", "0.3", 0.3)]
    [InlineData("ssd:3", null, 0.18)]
    public void FinishingAnUpgradeMovesNoCopiesIntoTheCodeUnasked(string fast, string? asked, double expected)
    {
        TierHarness cluster = new TierHarness(FormatLevel.TierShares - 1).Create(fast, "hdd:2+1");
        cluster.Core.Change(draft => draft.SetConfiguration("global/" + KnownSettings.TierShareRatio.Name, asked));

        var reply = (ChangeReply)cluster.Core.Admin("FinishUpgrade", new FinishUpgradeRequest()).Reply!;

        Assert.Equal(expected, KnownSettings.TierShareRatio.In(cluster.Map));
        Assert.Equal(expected == 1, reply.Message.Contains("config reset global", StringComparison.Ordinal));
    }

    private static PoolCreateReply Create(TierHarness cluster, string deviceClass, uint data, uint parity, string use)
    {
        var request = new PoolCreateRequest
        {
            Name = "vms",
            Type = PoolType.Erasure,
            DataChunks = data,
            CodingChunks = parity,
            DeviceClass = deviceClass,
            Application = use,
            PgNum = 4,
        };
        return (PoolCreateReply)cluster.Core.Admin("PoolCreate", request).Reply!;
    }

    private static IEnumerable<string> Described(TierHarness cluster) =>
        cluster.Listing().List(new PoolListRequest { Name = "vms" }).Pools[0].Summary;

    private static string? Suggested(IEnumerable<string> summary) =>
        summary
            .Select(line => line.Split("'storage pool tier add vms "))
            .SingleOrDefault(parts => parts.Length == 2)
            ?[1].TrimEnd('.', '\'');
}
