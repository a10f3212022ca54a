using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Volumes in a pool with tiers, on real OSDs in virtual time.</summary>
public sealed class TieredVolumeTests
{
    private const long Fast = OsdCluster.Pool;
    private static readonly StripeLayout s_code = new(2, 1, 4096);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ChangesAndUsageAreTheSameAfterObjectsHaveMovedDownAndUp(bool isCoded)
    {
        var world = new VolumeWorld();
        long slow = world.Cluster.AddTier(isCoded ? s_code : null);
        var moves = new TierShuffler(world.Cluster);
        const int Size = 8 * ObjectBytes;
        world.Run(async () =>
        {
            await world.Store.CreateAsync(Name("disk"), Size, VolumeInfo.SmallestObjectOrder);
            Volume guest = await world.Store.OpenAsync(Name("disk"));
            for (int at = 0; at < Size; at += 4096)
            {
                await Numbers.WriteAsync(guest, at + 4088, at + 1);
            }

            await world.Store.CreateSnapshotAsync(Name("disk@one"));
            await Numbers.WriteAsync(guest, 8192, 2);
            await Numbers.WriteAsync(guest, (5 * ObjectBytes) + 4096, 3);
            await world.Store.CreateSnapshotAsync(Name("disk@two"));
            await Numbers.WriteAsync(guest, 16384, 4);
            byte[] changes = await ExportChangesAsync();
            long total = (await MeasureAsync()).TotalBytes;
            Assert.InRange(changes.Length, 2 * 4096, 3 * 4096);

            await moves.MoveAllAsync(slow);
            Assert.Equal(changes, await ExportChangesAsync());
            Assert.Equal([0, total], (await MeasureAsync()).Tiers.Select(tier => tier.Bytes));
            await moves.MoveAllAsync(Fast);
            Assert.Equal(changes, await ExportChangesAsync());
            Assert.Equal([total, 0], (await MeasureAsync()).Tiers.Select(tier => tier.Bytes));
            Assert.Equal(total, (await MeasureAsync()).TotalBytes);
        });

        async Task<VolumeUsage> MeasureAsync() => Assert.Single(await world.Store.Usage.MeasureAsync("pool"));

        async Task<byte[]> ExportChangesAsync()
        {
            using var stream = new MemoryStream();
            Volume snapshot = await world.Store.OpenAsync(Name("disk@two"));
            await world.Store.Export.ExportChangesAsync(snapshot, "one", 0, stream, null, default);
            return stream.ToArray();
        }
    }

    [Fact]
    public void AConvertedPoolServesVolumesAndTheirRemovalLeavesNothing()
    {
        var world = new VolumeWorld();
        var moves = new TierShuffler(world.Cluster);
        world.Run(async () =>
        {
            await world.Store.CreateAsync(Name("thin"), 1L << 30, VolumeInfo.SmallestObjectOrder);
            await world.WriteAsync("thin", 1);
            await world.Store.CreateSnapshotAsync(Name("thin@s"));
            await world.WriteAsync("thin", 2);
        });
        world.Cluster.EditPool(pool => pool with { Application = "block" });
        long coded = world.Cluster.AddTier(s_code);
        world.Run(async () =>
        {
            await moves.MoveAllAsync(coded);
            world.Cluster.EditTiers(tiers => tiers with { Tiers = [tiers.Tiers[1]], Directory = coded });
            ClusterMap map = await world.Store.Client.ConfirmMapAsync();
            Assert.Equal(
                ["pool", "fast", "slow"],
                map.Pools.Where(VolumeName.MayHoldVolumes).Select(pool => pool.Name)
            );
            Assert.Equal(2, map.WithPgCountsOfDirectories().FindPool("pool")!.PgCount);

            await world.Store.RollBackAsync(Name("thin@s"));
            Assert.Equal(1, await world.ReadAsync("thin"));
            Assert.Equal(1, Assert.Single(await world.Store.Usage.MeasureAsync("pool")).Objects);
            await world.RemoveAsync("thin");
            await foreach (ObjectId left in world.Store.Client.EnumerateObjectsAsync(OsdCluster.Pool))
            {
                Assert.DoesNotMatch(@"^volume_(data|header|map)\.", left.Name);
            }
        });
    }

    [Fact]
    public void ObjectsAndMapsKeepTheLimitOfACodedTierAndAGuestGoesOn()
    {
        const long Size = 2 * StripeLayout.LargestObjectBytes / sizeof(ulong) * ObjectBytes;
        var world = new VolumeWorld();
        Volume guest = null!;
        world.Run(async () =>
        {
            await world.Store.CreateAsync(Name("large"), Size, VolumeInfo.SmallestObjectOrder);
            guest = await world.Store.OpenAsync(Name("large"));
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(guest, 0, 1));
        });
        world.Cluster.EditPool(pool => pool with { Application = "block" });
        world.Cluster.AddTier(s_code);
        world.Run(async () =>
        {
            await world.Store.Client.ConfirmMapAsync();
            await world.Cluster.Client.ConfirmMapAsync();
            Assert.Equal(
                ResultCode.TooLarge,
                await OsdCluster.WriteAsync(world.Cluster.Client, "long", [1], StripeLayout.LargestObjectBytes)
            );
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(guest, Size - 8, 7));
            Assert.Equal(ObjectMapState.None, (await world.Store.GetAsync(Name("large"))).Map);

            Assert.Empty(await world.Store.Maps.CompleteMapsAsync());
            Assert.Null(await OsdCluster.ReadAsync(world.Cluster.Client, ObjectMap.NameOf(guest.Info.Id)));
            Assert.Equal((1, 7), (await Numbers.ReadAsync(guest, 0), await Numbers.ReadAsync(guest, Size - 8)));
        });
    }

    [Fact]
    public void ATenantReachesItsObjectsInHiddenPoolsAndNothingElse()
    {
        var world = new TenantWorld();
        long slow = world.Cluster.AddTier(s_code);
        var moves = new TierShuffler(world.Cluster, new Principal("node", "key", EntityRole.Node));
        world.Run(async () =>
        {
            VolumeInfo own = await TenantWorld.CreateAsync(world.Acme, "acme/disk", 1);
            VolumeInfo other = await TenantWorld.CreateAsync(world.Rival, "rival/disk", 2);
            await moves.MoveAllAsync(slow);
            Assert.Equal([Fast, slow], world.Cluster.TiersWith(own.DataObject(0)));

            await world.Acme.CreateSnapshotAsync(TenantWorld.Name("acme/disk@s"));
            await TenantWorld.WriteAsync(world.Acme, "acme/disk", 3);
            await world.Acme.RollBackAsync(TenantWorld.Name("acme/disk@s"));
            Assert.Equal(1, await TenantWorld.ReadAsync(world.Acme, "acme/disk"));
            VolumeUsage usage = (await world.Acme.Usage.MeasureAsync("pool", [own.Name]))[0];
            Assert.Equal([false, true], usage.Tiers.Select(tier => tier.Bytes > 0));

            IObjectClient acme = world.Acme.Client;
            foreach (long pool in (long[])[Fast, slow])
            {
                var asMover = new OperationContext { MoverPlace = new ObjectPlace(pool, 0) };
                await ExpectRefusalAsync(pool, other.DataObject(0), OperationCode.Stat, default);
                await ExpectRefusalAsync(pool, other.HeaderObject, OperationCode.Remove, default);
                foreach (
                    OperationCode step in (OperationCode[])[OperationCode.OutlineObject, OperationCode.SwapTierRecord]
                )
                {
                    await ExpectRefusalAsync(pool, own.DataObject(0), step, asMover);
                    await ExpectRefusalAsync(pool, own.DataObject(0), step, default);
                }

                var all = new StoredQuery(ObjectId.FirstAt(0), uint.MaxValue, "", 100, false);
                var refusal = await Assert.ThrowsAsync<ObjectOperationException>(() =>
                    acme.ListStoredAsync(pool, all).AsTask()
                );
                Assert.Equal(ResultCode.NotPermitted, refusal.Result);
            }

            Assert.Equal(2, await TenantWorld.ReadAsync(world.Rival, "rival/disk"));

            async Task ExpectRefusalAsync(long pool, string name, OperationCode step, OperationContext context)
            {
                using OperationResult result = await acme.ExecuteAsync(
                    pool,
                    name,
                    new ObjectOperation().Add(step),
                    context
                );
                Assert.True(
                    result.Result is ResultCode.NotPermitted or ResultCode.NotSupported,
                    $"{step} on {name} in pool {pool}: {result.Result}"
                );
            }
        });
    }

    [Theory]
    [InlineData("admin")]
    [InlineData("acme")]
    public void ABarrierWaitsForThePlacementGroupsOfEveryTier(string identity)
    {
        var world = new TenantWorld();
        VolumeStore store = world.NewStore(identity);
        VolumeInfo volume = null!;
        world.Run(async () => volume = await TenantWorld.CreateAsync(store, "acme/disk", 1));
        long slow = world.Cluster.AddTier();
        int tooMany = world.Cluster.Monitor.Map.Osds.Count() + 1;
        world.Cluster.Monitor.EditPool(slow, tier => tier with { Size = tooMany, MinSize = tooMany });
        world.Run(async () =>
        {
            Task reach = store.ReachGroupsAsync(volume, await store.Client.ConfirmMapAsync(), default).AsTask();
            await Task.Delay(TimeSpan.FromSeconds(5), store.Time);
            Assert.False(reach.IsCompleted);
            world.Cluster.Monitor.EditPool(slow, tier => tier with { Size = 3, MinSize = 2 });
            await reach;
        });
    }
}
