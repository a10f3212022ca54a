using Storage.Cli.Admin;
using Storage.Cli.Local;
using Storage.Coding;
using Storage.Observability;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>What the commands for tiers read, and what they advise.</summary>
public sealed class TierCommandTests
{
    [Theory]
    [InlineData("hdd")]
    [InlineData("4+2")]
    [InlineData("hdd:")]
    [InlineData(":3")]
    [InlineData("ssd:3,hdd:4+2")]
    public void ATierWithoutOneClassAndOneRedundancyIsRefusedWithAnExample(string text) =>
        Assert.Contains("hdd:4+2.", Assert.Throws<OperatorException>(() => TierCommands.ParseTier(text)).Message);

    [Fact]
    public void ClassesGoToTheOsdsInTheirOrder() =>
        Assert.Equal(["ssd", "hdd", "hdd"], LocalCommands.ParseClasses("ssd:1,hdd:2", osds: 3));

    [Theory]
    [InlineData("ssd", null)]
    [InlineData("ssd:0", null)]
    [InlineData("ssd:3,", null)]
    [InlineData("a~b:3", null)]
    [InlineData("ssd:99999999999", null)]
    [InlineData("ssd:3", 4)]
    public void WrongClassesAreRefused(string text, int? osds) =>
        Assert.Throws<OperatorException>(() => LocalCommands.ParseClasses(text, osds));

    [Theory]
    [InlineData(
        1,
        0,
        "A faster tier of three copies on 1 TiB of flash would hold the hottest 2 GiB and serve up to 90 %"
    )]
    [InlineData(2, 0.7, "With another 1 TiB of flash it would hold the hottest 2 GiB and serve up to 90 %")]
    [InlineData(2, 0.9, "Another 1 TiB of flash would bring nothing")]
    public void TheAdviceSaysWhetherMoreFlashPays(int tiers, double best, string advice)
    {
        var heat = new PoolHeatReply
        {
            Curve = { new HeatPoint() },
            Tiers = { Enumerable.Repeat(new PoolTierInfo(), tiers) },
            Best = new HeatPoint { RequestShare = best },
            WithMoreFlash = new HeatPoint { Bytes = 2UL << 30, RequestShare = 0.9 },
            MoreFlashBytes = 1UL << 40,
        };
        Assert.StartsWith(advice, HeatAdvice.SentencesOf(heat).Last());

        (heat.SmallSample, heat.CountedRequests) = (true, 96);
        Assert.Contains("only 96 requests, too few", Assert.Single(HeatAdvice.SentencesOf(heat)));
    }
}
