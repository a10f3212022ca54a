using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore.Memory;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>One disk takes writes and fails its reads. No monitor sets it aside here, as where no PG can spare it.
/// </summary>
public sealed class FailingReadTests
{
    private const int Objects = 4;
    private const int Length = 600_000;

    [Theory]
    [InlineData(false, 0, 1.0)]
    [InlineData(false, 0, 0.3)]
    [InlineData(false, 1, 1.0)]
    [InlineData(true, 0, 1.0)]
    [InlineData(true, 0, 0.3)]
    [InlineData(true, 1, 1.0)]
    public void ClientsGoOnAndRepairsEnd(bool isCoded, int member, double share)
    {
        var random = new Random(1);
        OsdCluster cluster = isCoded ? new OsdCluster(4, layout: new StripeLayout(2, 2, 4096)) : new OsdCluster(3);
        byte[][] model = Fill(cluster, random);
        int sick = cluster.Monitor.Map.Locate(cluster.Group).Acting[member].Value;
        cluster.Disk(sick).FailingReads = share;

        Work(cluster, random, model);

        // Beside those of clients' reads, the comparisons after repairs find damage, at ever longer intervals.
        Assert.InRange(cluster.Reached(sick, RarePath.DamageRepaired), 0, Objects * (RepairLimit.MostRepairs + 8));
        cluster.Disk(sick).FailingReads = 0;
        cluster.WaitClean();
        cluster.AssertCopiesEqual(cluster.Group, isCoded ? [] : Enumerable.Range(0, Objects).Select(i => $"o{i}"));
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(false, 1)]
    [InlineData(true, 0)]
    [InlineData(true, 1)]
    [Trait("Length", "long")]
    public void TheDiskStoreTakesWritesOfPartsOfBlocksThatItCannotRead(bool isCoded, int member)
    {
        var random = new Random(1);
        using var stores = new DiskStores(4);
        var cluster = new OsdCluster(
            4,
            layout: isCoded ? new StripeLayout(2, 2, 4096) : null,
            openStore: stores.Create
        );
        byte[][] model = Fill(cluster, random);
        stores.Unreadable = cluster.Monitor.Map.Locate(cluster.Group).Acting[member].Value;

        Work(cluster, random, model);

        stores.Unreadable = -1;
        cluster.WaitClean();
        Assert.All(Enumerable.Range(0, Objects), i => Assert.Equal(model[i], cluster.Read($"o{i}")));
    }

    [Fact]
    public void AReadFromOtherCopiesTakesEachBlockFromOneThatHasIt()
    {
        var cluster = new OsdCluster(3);
        byte[][] model = FillAndWearOut(cluster);
        OsdId[] acting = cluster.Monitor.Map.Locate(cluster.Group).Acting;
        Assert.True(cluster.Store(acting[1].Value).FlipBit(new(cluster.Group), Placement.ObjectOf("o1"), 5000));
        Assert.True(cluster.Store(acting[2].Value).FlipBit(new(cluster.Group), Placement.ObjectOf("o1"), 9000));

        Assert.Equal(model[1], cluster.Read("o1"));
    }

    [Fact]
    public void AReadFromOtherCopiesIsNotStarvedByWritesAndShowsOneMoment()
    {
        var cluster = new OsdCluster(3);
        FillAndWearOut(cluster);
        ObjectClient other = cluster.NewClient(8);
        cluster.Write("o1", [.. Enumerable.Repeat((byte)1, Length)]);
        bool isOver = false;
        Task writes = cluster.Loop.Invoke(async () =>
        {
            for (int round = 0; !isOver; round++)
            {
                await OsdCluster.WriteAsync(other, "o1", [.. Enumerable.Repeat((byte)(1 + (round % 255)), Length)]);
            }
        });
        long before = cluster.Reached(cluster.Primary(cluster.Group), RarePath.ReadFromPeer);

        byte[] seen = [.. Enumerable.Range(0, 10).Select(_ => Assert.Single(cluster.Read("o1")!.Distinct()))];

        isOver = true;
        cluster.RunUntil(() => writes.IsCompletedSuccessfully, "the writer has ended");
        Assert.Equal(before + 10, cluster.Reached(cluster.Primary(cluster.Group), RarePath.ReadFromPeer));
        Assert.True(seen.Distinct().Count() > 1);
    }

    [Fact]
    public void ABlockThatNoCopyHasIsAnErrorAndNotAWaitWithoutEnd()
    {
        var cluster = new OsdCluster(3);
        FillAndWearOut(cluster);
        foreach (OsdId osd in cluster.Monitor.Map.Locate(cluster.Group).Acting[1..])
        {
            Assert.True(
                cluster.Store(osd.Value).Damage(new(cluster.Group), Placement.ObjectOf("o1"), 5000, BlockDamage.Flipped)
            );
        }

        Assert.Contains("IoError", Assert.Throws<InvalidOperationException>(() => cluster.Read("o1")).Message);
    }

    private static void Work(OsdCluster cluster, Random random, byte[][] model)
    {
        for (int i = 0; i < 300; i++)
        {
            (int which, int offset, TimeSpan began) = (
                random.Next(Objects),
                random.Next(Length - 9000),
                cluster.Loop.Now
            );
            if (random.Next(2) == 0)
            {
                byte[] data = Draw(random, random.Next(1, 9000));
                Assert.Equal(ResultCode.Ok, cluster.Write($"o{which}", data, offset));
                data.CopyTo(model[which], offset);
            }
            else
            {
                Assert.Equal(model[which], cluster.Read($"o{which}"));
            }

            Assert.InRange(cluster.Loop.Now - began, TimeSpan.Zero, TimeSpan.FromSeconds(1));
            cluster.RunFor(0.2);
        }
    }

    private static byte[][] FillAndWearOut(OsdCluster cluster)
    {
        byte[][] model = Fill(cluster, new Random(1));
        cluster.Monitor.ChangeNow(change => change.Flags = ClusterFlags.NoDeepScrub | ClusterFlags.NoScrub);
        int primary = cluster.Primary(cluster.Group);
        cluster.Disk(primary).FailingReads = 1;
        Assert.Equal(model[0], cluster.Read("o0"));
        Assert.Equal(1, cluster.Reached(primary, RarePath.RepairsPaused));
        return model;
    }

    private static byte[][] Fill(OsdCluster cluster, Random random)
    {
        cluster.WaitClean();
        byte[][] model = [.. Enumerable.Range(0, Objects).Select(_ => Draw(random, Length))];
        for (int i = 0; i < Objects; i++)
        {
            Assert.Equal(ResultCode.Ok, cluster.Write($"o{i}", [.. model[i]]));
        }

        return model;
    }

    private static byte[] Draw(Random random, int length)
    {
        byte[] data = new byte[length];
        random.NextBytes(data);
        return data;
    }
}
