using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>The services in a pool whose objects move between tiers.</summary>
public sealed class TieredPoolTests
{
    [Fact]
    public void ABackupReadsNoMoreAfterObjectsHaveMovedDownAndUp()
    {
        using var backups = new BackupWorld();
        VolumeWorld world = backups.Cluster;
        long slow = world.Cluster.AddTier(new StripeLayout(2, 1, 4096));
        var moves = new TierShuffler(world.Cluster);
        backups.Run(async () =>
        {
            await backups.AddTargetAsync();
            await world.Store.CreateAsync(VolumeWorld.Name("disk"), 64 << 20, 22);
            Block.Volume guest = await world.Store.OpenAsync(VolumeWorld.Name("disk"));
            for (long at = 0; at < guest.Size; at += 16 << 20)
            {
                await Numbers.WriteAsync(guest, at, 1);
            }

            long full = await ChangeAndBackUpAsync(2);
            long unmoved = await ChangeAndBackUpAsync(3);
            Assert.InRange(unmoved, 1, full / 4);
            Assert.Equal(unmoved, await ChangeAndBackUpAsync(4, slow));
            Assert.Equal(unmoved, await ChangeAndBackUpAsync(5, OsdCluster.Pool));
            await backups.RestoreAsync("pool/disk", "pool/back");
            Assert.Equal(5, await world.ReadAsync("back"));
        });

        async Task<long> ChangeAndBackUpAsync(long number, long? tier = null)
        {
            await world.WriteAsync("disk", number);
            await (tier is { } to ? moves.MoveAllAsync(to) : Task.CompletedTask);
            return (await backups.BackUpAsync("pool/disk")).Backup.Backups.Single().ReadBytes;
        }
    }

    [Fact]
    public void DescriptionsNameTheTiersAndWaitOnlyBrieflyForOneThatIsDown()
    {
        var world = new VolumeWorld();
        long slow = world.Cluster.AddTier();
        var moves = new TierShuffler(world.Cluster);
        ClusterServices services = world.NewServices();
        var request = new GetVolumeRequest { Volume = "pool/disk", MeasureTiers = true };
        world.Run(async () =>
        {
            await world.CreateAsync("disk", 1);
            string name = (await world.Store.GetAsync(VolumeWorld.Name("disk"))).DataObject(0);
            await moves.TryMoveAsync(name, slow);
            Volume described = await services.Volumes.GetAsync(request, Caller.Self, default);
            Assert.Equal(
                [("own", false), ("tier4", true)],
                described.Tiers.Select(tier => (tier.Name, tier.Bytes > 0))
            );
            Assert.False(described.TiersIncomplete);
            Assert.Equal("tier4", (await services.Objects.StatAsync("pool", name, Caller.Self, default)).Tier);

            world.Cluster.Monitor.EditPool(slow, tier => tier with { Size = 4, MinSize = 4 }); // there are three OSDs
            await services.Context.Client.ConfirmMapAsync();
            Assert.True((await services.Volumes.GetAsync(request, Caller.Self, default)).TiersIncomplete);
        });
    }
}
