using Storage.Cluster;
using Storage.Rpc.Admin;
using Xunit;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tests;

/// <summary>How the monitors create, place and change erasure-coded pools.</summary>
public sealed class ErasurePoolTests
{
    [Theory]
    [InlineData("2+1", 3, 3, "erasure_host", 1, 2)]
    [InlineData("4+2", 6, 6, "erasure_host", 1, 5)]
    [InlineData("4+2", 6, 3, "erasure_2_per_host", 2, 5)]
    [InlineData("4+2", 6, 4, "erasure_2_per_host", 2, 5)] // two of the hosts have one OSD
    [InlineData("4+2", 6, 5, "erasure_2_per_host", 2, 5)]
    [InlineData("4+2", 15, 5, "erasure_2_per_host", 2, 5)]
    [InlineData("8+3", 12, 4, "erasure_3_per_host", 3, 9)]
    [InlineData("8+3", 12, 6, "erasure_2_per_host", 2, 9)]
    [InlineData("4+2", 6, 2, "erasure_osd", 3, 5)]
    [InlineData("16+4", 20, 1, "erasure_osd", 20, 17)]
    public void EveryShardFindsAPlaceWithAsFewOnAHostAsPossible(
        string code,
        int osds,
        int hosts,
        string rule,
        int perHost,
        int minSize
    )
    {
        var core = new CoreHarness(osds, hosts);
        PoolInfo pool = Create(core, code, groups: 128);
        Assert.Equal((code, rule, minSize), (pool.Redundancy, core.Map.Crush.GetRuleName(pool.RuleId), pool.MinSize));
        Assert.All(UpSets(core, pool), up => Assert.Equal(pool.Size, up.Distinct().Count()));
        Assert.Equal(perHost, MostOnAHost(core, pool));
    }

    [Fact]
    public void TheReplySaysWhatThePoolTakesAndSurvives()
    {
        var reply = (PoolCreateReply)new CoreHarness(6, 3).Admin("PoolCreate", Request("4+2")).Reply!;
        Assert.Equal(
            [
                "Objects are stored as 4 data shards and 2 parity shards on 6 OSDs, at most 2 in one host.",
                "A byte takes 1.5 bytes of disk in large objects, and up to 3 in small or sparse ones.",
                "The data survives the loss of any 2 OSDs or any 1 host.",
                "With any 1 OSD down, reads and writes go on.",
                "With any 2 OSDs or any 1 host down, reads go on, but writes wait until 5 shards are there again "
                    + "(min_size).",
            ],
            reply.Summary
        );
        Assert.StartsWith("Writes wait while a host is down", Assert.Single(reply.Warnings));
    }

    [Theory]
    [InlineData("2+1", 3, "has no redundancy")]
    [InlineData("4+2", 2, "does not survive the loss of a host")]
    public void TheReplyWarnsOfWhatThePoolDoesNotSurvive(string code, int hosts, string warning)
    {
        var reply = (PoolCreateReply)new CoreHarness(6, hosts).Admin("PoolCreate", Request(code)).Reply!;
        Assert.Contains(warning, Assert.Single(reply.Warnings));
    }

    [Theory]
    [InlineData("1+1")]
    [InlineData("17+2")]
    [InlineData("4+0")]
    [InlineData("4+5")]
    public void ACodeOutOfRangeIsRefused(string code) =>
        Assert.Contains(
            "2 to 16 data shards",
            Assert.Throws<RefusedException>(() => new CoreHarness().Admin("PoolCreate", Request(code))).Message
        );

    [Fact]
    public void APoolThatCannotBePlacedIsRefusedAndLeavesNoRule()
    {
        var core = new CoreHarness(5, 5);
        Assert.Contains("5 of the 6 places", core.Admin("PoolCreate", Request("4+2")).Refusal.Message);
        Assert.Equal(-1, core.Map.Crush.FindRule("erasure_osd"));
    }

    [Fact]
    public void APoolWaitsForTheEndOfTheUpgrade() =>
        Assert.Contains(
            "storage upgrade finish",
            new CoreHarness(6, 6, level: FormatLevel.ErasureCodes - 1)
                .Admin("PoolCreate", Request("4+2"))
                .Refusal.Message
        );

    [Fact]
    public void OnlyMinSizeChangesInPlaceAndOnlyWithinTheCode()
    {
        var core = new CoreHarness(6, 6);
        Create(core, "4+2");
        Assert.Contains("pool set cold redundancy 7", Set(core, "size", "7", confirmed: true).Message);
        Assert.Contains("from 4 to 6", Set(core, "min_size", "3", confirmed: true).Message);
        Assert.Contains("no shard to spare", Set(core, "min_size", "4").Message);
        Assert.Equal(RefusalReason.None, Set(core, "min_size", "4", confirmed: true).Reason);
        Assert.Equal((6, 4), (core.Map.FindPool("cold")!.Size, core.Map.FindPool("cold")!.MinSize));
    }

    internal static PoolCreateRequest Request(string code, uint groups = 0) =>
        new()
        {
            Name = "cold",
            Type = PoolType.Erasure,
            DataChunks = (uint)StripeLayout.Parse(code)!.DataShards,
            CodingChunks = (uint)StripeLayout.Parse(code)!.ParityShards,
            PgNum = groups,
        };

    internal static PoolInfo Create(CoreHarness core, string code, uint groups = 0)
    {
        Refusal refusal = core.Admin("PoolCreate", Request(code, groups)).Refusal;
        Assert.True(refusal.Reason == RefusalReason.None, refusal.Message);
        return core.Map.FindPool("cold")!;
    }

    internal static Refusal Set(CoreHarness core, string key, string value, bool confirmed = false) =>
        core.Admin(
            "PoolSet",
            new PoolSetRequest
            {
                Name = "cold",
                Key = key,
                Value = value,
                Confirmed = confirmed,
            }
        ).Refusal;

    internal static IEnumerable<OsdId[]> UpSets(CoreHarness core, PoolInfo pool) =>
        Enumerable.Range(0, pool.PgCount).Select(seed => core.Map.Locate(new PgId(pool.Id, (uint)seed)).Up);

    internal static int MostOnAHost(CoreHarness core, PoolInfo pool) =>
        UpSets(core, pool)
            .SelectMany(up => up.CountBy(osd => core.Map.Crush.GetFailureDomain(osd.Value, "host")!))
            .Max(host => host.Value);
}
