using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>What OSDs do about damage in their stores, and what they tell the monitors.</summary>
public sealed class DamagedStoreTests
{
    private const int Block = StoreLimits.BlockSize;

    [Theory]
    [InlineData(PoolCompression.Lz4, new[] { 1 }, new[] { 6 }, new[] { 11 })]
    [InlineData(PoolCompression.Zstd, new[] { 1 }, new[] { 6 }, new[] { 11 })]
    [InlineData(PoolCompression.Lz4, new[] { 1, 6 }, new[] { 6, 11 }, new[] { 1, 11 })] // each is sound on one disk
    public void DifferentBadBlocksInEachCopyOfACompressedPieceAreRepaired(PoolCompression algorithm, params int[][] bad)
    {
        using var stores = new DiskStores(3);
        var cluster = new OsdCluster(3, openStore: stores.Create);
        cluster.EditPool(pool => pool with { Compression = algorithm });
        cluster.WaitClean();
        byte[] piece = HalfRandom(16);
        Assert.Equal(ResultCode.Ok, cluster.Write("object", piece));
        for (int osd = 0; osd < 3; osd++)
        {
            cluster.Loop.Run(stores.All[osd].CheckpointAsync, TimeSpan.FromSeconds(10));
            Assert.Equal(piece.Length, stores.All[osd].Compression[OsdCluster.Pool].OriginalBytes);
            Array.ForEach(bad[osd], block => stores.Spoil(osd, piece.AsSpan((block * Block) + 500, 32)));
        }

        Assert.Equal(piece, cluster.Read("object"));
        Assert.True(cluster.Daemon(cluster.Primary(cluster.Group)).RequestScrub(cluster.Group, deep: true));
        cluster.RunFor(10);
        cluster.WaitClean();
        Assert.All(stores.All, store =>
            cluster.Loop.Run(
                () => store.CheckAsync(readData: true, repair: false, Assert.Fail),
                TimeSpan.FromSeconds(10)
            )
        );
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(2, false)] // a guess needs a further block that proves it
    public void ShardsWithAFlippedBitInTheirCompressedPiecesAreRepaired(int bitsInFirst, bool isRepaired)
    {
        using var stores = new DiskStores(3);
        var cluster = new OsdCluster(3, layout: new StripeLayout(2, 1, 16 * Block), openStore: stores.Create);
        cluster.EditPool(pool => pool with { Compression = PoolCompression.Lz4 });
        cluster.WaitClean();
        byte[] content = HalfRandom(32);
        Assert.Equal(ResultCode.Ok, cluster.Write("object", content));
        OsdId[] members = cluster.Monitor.Map.Locate(cluster.Group).Acting;
        for (int shard = 0; shard < 2; shard++)
        {
            cluster.Loop.Run(stores.All[members[shard].Value].CheckpointAsync, TimeSpan.FromSeconds(10));
            for (int bit = 0; bit < (shard == 0 ? bitsInFirst : 1); bit++)
            {
                stores.Spoil(members[shard].Value, content.AsSpan((((shard * 21) + 1) * Block) + 500 + (bit * 50), 32));
            }
        }

        Assert.True(cluster.Daemon(members[0].Value).RequestScrub(cluster.Group, deep: true));
        cluster.RunFor(30);
        Assert.Equal(isRepaired, cluster.StateOf(cluster.Group) == "active+clean");
        if (isRepaired)
        {
            Assert.Equal(content, cluster.Read("object"));
        }
    }

    [Fact]
    public void AnOsdChecksItsStoreAsOftenAsItsDataAndReportsWhatItCannotMend()
    {
        using var stores = new DiskStores(3);
        var cluster = new OsdCluster(
            3,
            configure: options => options with { DeepScrubInterval = TimeSpan.FromSeconds(20) },
            openStore: stores.Create
        );
        cluster.RunFor(25);
        Assert.All(cluster.Monitor.Statistics.Values, report => Assert.Equal(StoreFaults.None, report.Faults));

        File.Delete(Directory.GetFiles(Path.Combine(stores.FolderOf(1), "db"), "*.sst")[0]);
        cluster.RunUntil(
            () => cluster.Monitor.Statistics[new OsdId(1)].Faults.Damage.Contains(".sst"),
            "it is told",
            21
        );
    }

    [Fact]
    public void ABadSpotCountsOnceAndAgainIfItFailsAfterItsRepair()
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        byte[] content = HalfRandom(4);
        Assert.Equal(ResultCode.Ok, cluster.Write("object", content));
        int primary = cluster.Primary(cluster.Group);
        Assert.Equal((1, 0), SpoilAndRead(Block));
        Assert.Equal((1, 0), SpoilAndRead(3 * Block));
        Assert.Equal((1, 1), SpoilAndRead(3 * Block));

        (long, long) SpoilAndRead(int at)
        {
            Assert.True(
                cluster
                    .Store(primary)
                    .Damage(new(cluster.Group), Placement.ObjectOf("object"), at, BlockDamage.Unreadable)
            );
            Assert.Equal(content, cluster.Read("object"));
            StoreFaults[] told = Collect(cluster, primary, 5);
            return (told.Sum(one => one.FailedReads), told.Sum(one => one.FailedRepairs));
        }
    }

    [Fact]
    public void AnIdleOsdFindsOutThatItsReadsFailAndAFailedStoreHasALastWord()
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        cluster.Disk(1).FailingReads = 1;
        Assert.InRange(Collect(cluster, 1, 24).Sum(one => one.FailedReads), 10, 13);

        cluster.Store(1).FailWrites(new IOException("journal write: EIO"));
        Assert.False(cluster.Daemon(1).IsRunning);
        cluster.Loop.RunFor(OsdDaemon.LastReportTime);
        Assert.Equal("journal write: EIO", cluster.Monitor.Statistics[new OsdId(1)].Faults.Failure);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void APoolDoesWithoutAnOsdThatItHasLeftAndFillsItInAfterwards(bool isCoded)
    {
        var cluster = new OsdCluster(isCoded ? 4 : 3, layout: isCoded ? new StripeLayout(2, 2, Block) : null);
        cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, cluster.Write("object", HalfRandom(2)));
        var sick = new OsdId(cluster.Primary(cluster.Group));
        var mark = new SickMark(
            SickState.Sick,
            SickCause.SlowDisk,
            cluster.Monitor.Map.FindOsd(sick)!.Uuid,
            1,
            0,
            "slow"
        )
        {
            LeftPools = [OsdCluster.Pool],
        };
        cluster.Disk(sick.Value).Delay = TimeSpan.FromSeconds(1);
        cluster.Monitor.ChangeNow(increment => increment.Configuration[SickMark.KeyOf(sick)] = mark.Encode());
        cluster.RunFor(10);

        byte[] content = HalfRandom(4);
        Client.ObjectClient older = cluster.NewClient(8, level: FormatLevel.SickDisks);
        Assert.Equal(
            ResultCode.Ok,
            cluster.Loop.Run(() => OsdCluster.WriteAsync(older, "object", content), TimeSpan.FromSeconds(0.5))
        );
        Assert.True(cluster.Monitor.Map.IsUp(sick));
        Assert.Empty(cluster.Monitor.Map.PgTemp);

        cluster.Disk(sick.Value).Delay = TimeSpan.Zero;
        cluster.Monitor.ChangeNow(increment => increment.Configuration[SickMark.KeyOf(sick)] = null);
        cluster.RunUntil(() => cluster.Primary(cluster.Group) == sick.Value, "it leads again");
        cluster.WaitClean();
        Assert.Equal(content, cluster.Read("object"));
    }

    private static byte[] HalfRandom(int blocks)
    {
        byte[] content = new byte[blocks * Block];
        var random = new Random(blocks);
        for (int block = 0; block < blocks; block++)
        {
            random.NextBytes(content.AsSpan(block * Block, Block / 2));
        }

        return content;
    }

    private static StoreFaults[] Collect(OsdCluster cluster, int osd, int seconds)
    {
        var reports = new HashSet<OsdStatistics>(ReferenceEqualityComparer.Instance);
        for (int step = 0; step < seconds * 50; step++)
        {
            if (cluster.Monitor.Statistics.TryGetValue(new OsdId(osd), out OsdStatistics? report))
            {
                reports.Add(report);
            }

            cluster.Loop.RunFor(TimeSpan.FromMilliseconds(20));
        }

        return [.. reports.Select(report => report.Faults)];
    }
}
