using Storage.Block;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Healing and moving change neither <c>volume du</c> nor lists of changes, nor the bytes that OSDs report for
/// quotas and rehearsals.</summary>
public sealed class HealedUsageTests
{
    private const int Block = 4096;
    private const int Size = 3 * ObjectBytes;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AllFiguresStayAfterAnAbsenceAndAfterEveryDiskWasReplaced(bool isCoded)
    {
        StripeLayout? layout = isCoded ? new StripeLayout(2, 1, Block) : null;
        var sound = new VolumeWorld(layout: layout);
        Age(sound, () => { });
        List<string> expected = FiguresOf(sound);

        var world = new VolumeWorld(layout: layout);
        OsdCluster cluster = world.Cluster;
        int away = cluster.Primary(cluster.Group);
        Age(world, () => cluster.Crash(away));
        cluster.Start(away);
        Assert.Equal(expected, FiguresOf(world));

        foreach (int osd in OsdsOf(cluster))
        {
            cluster.Crash(osd);
            cluster.ReplaceDisk(osd);
            cluster.Start(osd);
            Assert.Equal(expected, FiguresOf(world));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ATierStoresTheBlocksOfARollbackOnce(bool isCoded)
    {
        StripeLayout? layout = isCoded ? new StripeLayout(2, 1, Block) : null;
        var world = new VolumeWorld(layout: layout);
        OsdCluster cluster = world.Cluster;
        Age(world, () => { });
        cluster.RunFor(2);
        long before = StoredBytes(cluster, OsdCluster.Pool).Sum();

        long tier = cluster.AddTier(cluster.Monitor.Map.FindPool(OsdCluster.Pool)!.Layout);
        var mover = new TierShuffler(cluster);
        world.Run(() => mover.MoveAllAsync(tier));
        cluster.RunFor(5);
        Assert.InRange(StoredBytes(cluster, tier).Sum(), before * 9 / 10, before);
    }

    // Leaves snapshots with small writes between them, a hole, a large write that was rolled back, and a clone.
    private static void Age(VolumeWorld world, Action afterFilling)
    {
        var random = new Random(1);
        VolumeStore store = world.Store;
        world.Run(async () =>
        {
            await store.CreateAsync(Name("disk"), Size, VolumeInfo.SmallestObjectOrder);
            await WriteAsync("disk", 0, Size);
        });
        afterFilling();
        world.Run(async () =>
        {
            await TakeSnapshotsAsync("disk", "a", "b", "c");
            await WriteAsync("disk", 0, Size);
            await TakeSnapshotsAsync("disk", "d");
            await store.RollBackAsync(Name("disk@b"));
            Volume disk = await store.OpenAsync(Name("disk"));
            Assert.Equal(ResultCode.Ok, await disk.DiscardAsync(2 * Block, 4 * Block));
            await TakeSnapshotsAsync("disk", "e");
            await store.Clones.CloneAsync(Name("disk@c"), Name("clone"));
            await TakeSnapshotsAsync("clone", "f", "g");
        });

        async Task TakeSnapshotsAsync(string volume, params string[] snapshots)
        {
            foreach (string snapshot in snapshots)
            {
                await store.CreateSnapshotAsync(Name($"{volume}@{snapshot}"));
                for (int at = 0; at < Size; at += ObjectBytes)
                {
                    await WriteAsync(volume, at + (random.Next(ObjectBytes / Block) * Block), Block);
                }
            }
        }

        async Task WriteAsync(string name, int offset, int length)
        {
            PageBuffer buffer = new BufferPool().Rent(length);
            random.NextBytes(buffer.Span);
            Volume volume = await store.OpenAsync(Name(name));
            Assert.Equal(ResultCode.Ok, await volume.WriteAsync(offset, buffer.Slice(0, length)));
            buffer.Release();
        }
    }

    private static List<string> FiguresOf(VolumeWorld world)
    {
        world.Cluster.RunFor(2);
        world.Cluster.WaitClean();
        world.Cluster.RunFor(2); // shards keep what they replace until it is committed
        List<string> figures = [$"stored: {StoredBytes(world.Cluster, OsdCluster.Pool).Sum()}"];
        world.Run(async () =>
        {
            foreach (VolumeUsage usage in await world.Store.Usage.MeasureAsync("pool"))
            {
                figures.Add($"{usage.Volume!.Name}: {usage.Objects} objects, {usage.Bytes} of {usage.TotalBytes}");
                Volume volume = await world.Store.OpenAsync(usage.Volume.Name);
                foreach ((VolumeSnapshot since, long bytes) in usage.Snapshots)
                {
                    var changes = new List<VolumeExtent>();
                    Assert.Equal(ResultCode.Ok, await volume.ListChangesAsync(0, Size, since, changes));
                    figures.Add($"{since.Name}: {bytes}, {string.Join(' ', changes)}");
                }
            }
        });
        return figures;
    }

    private static IEnumerable<long> StoredBytes(OsdCluster cluster, long pool) =>
        from osd in OsdsOf(cluster)
        from copy in cluster.Store(osd).ListCollections()
        where copy != CollectionId.Meta && copy.Group.Pool == pool
        select cluster.Store(osd).GetUse(copy).DataBytes;

    private static int[] OsdsOf(OsdCluster cluster) => [.. cluster.Monitor.Map.Osds.Select(osd => osd.Id.Value)];
}
