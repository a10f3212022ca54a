using Storage.Cluster;
using Storage.Monitor.Status;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>How much can be written to a pool until the first of its OSDs refuses.</summary>
public sealed class PoolSpaceTests
{
    private static readonly PoolInfo s_pool = new()
    {
        Id = 1,
        Name = "p",
        PgCount = 2,
    };

    [Theory]
    [InlineData(100, 30, 60)] // osd.3 gets half of what is written
    [InlineData(40, 30, 40)] // osd.0 gets all of it
    [InlineData(0, 30, 0)]
    public void TheFullestOsdForItsShareDecides(long roomOf0, long roomOf3, long available) =>
        Assert.Equal(available, Available(s_pool, roomOf0, roomOf3));

    [Fact]
    public void AQuotaLeavesNoMoreThanItsRest()
    {
        Assert.Equal(30, Available(s_pool with { QuotaBytes = 50 }, 100, 100));
        Assert.Equal(0, Available(s_pool with { QuotaBytes = 10 }, 100, 100));
        Assert.Equal(0, Available(s_pool with { IsFull = true }, 100, 100));
    }

    /// <summary>Of two PGs on osd.0, osd.1 and either osd.2, whose room nobody knows, or osd.3; they hold 20
    /// bytes.</summary>
    private static long Available(PoolInfo pool, long roomOf0, long roomOf3) =>
        PoolSpace.WithinQuota(
            pool,
            new PoolUsage(1, 20),
            PoolSpace.Available(PoolSpace.SharesOf(pool, MembersOf), osd => osd.Value switch
                {
                    0 => roomOf0,
                    3 => roomOf3,
                    2 => null,
                    _ => 1000,
                })
        );

    private static OsdId[] MembersOf(PgId group) => [new(0), new(1), new(2 + (int)group.Seed)];
}
