using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Removal and the trash: cut off, twice at once, and beside other commands.</summary>
public sealed class VolumeRemovalTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void AVolumeIsRemovedForGoodWithItsSnapshotsAndItsCloneStays() =>
        _world.Run(async () =>
        {
            await CreateWithSnapshotAsync();
            await Store.Clones.CloneAsync(Name("disk@s"), Name("clone"));
            await RefusalAsync(() => Store.Trash.TrashOrRemoveAsync(Name("disk"), null, withSnapshots: false).AsTask());
            Assert.Null(await Store.Trash.TrashOrRemoveAsync(Name("disk"), null, withSnapshots: true));
            Assert.Equal([Name("clone")], await Store.ListAsync("pool"));
            Assert.Empty(await Store.Trash.ListTrashAsync("pool"));
            Assert.Equal(1, await _world.ReadAsync("clone"));
        });

    [Fact]
    public void APurgeThatIsKilledAnywhereCanBeRepeatedAndOnlyAWholeVolumeIsRestored() =>
        _world.Run(async () =>
        {
            bool ended = false;
            for (int steps = 0; !ended; steps++)
            {
                await CreateWithSnapshotAsync();
                TrashedVolume trashed = await TrashAsync("disk");
                ended = await _world.EndsWithinAsync(steps, store => store.Trash.PurgeAsync(trashed).AsTask());
                if (!await IsRefusedAsync(Store.Trash.RestoreAsync(trashed).AsTask()))
                {
                    Assert.Equal((2, 1), (await _world.ReadAsync("disk"), await _world.ReadAsync("disk@s")));
                    await TrashAsync("disk");
                }

                foreach (TrashedVolume left in await Store.Trash.ListTrashAsync("pool"))
                {
                    await Store.Trash.PurgeAsync(left);
                }

                Assert.Empty(await Store.Client.ReadOmapAsync(1, VolumeObjects.Directory, "look", default));
            }
        });

    [Fact]
    public void AVolumeThatIsRestoredBesideAPurgeIsWhole() =>
        _world.Run(async () =>
        {
            bool isRestored = true;
            for (int step = 0; isRestored; step++)
            {
                await CreateWithSnapshotAsync();
                TrashedVolume trashed = await TrashAsync("disk");
                (_, Task purge) = await _world.SuspendAsync(
                    step,
                    store => store.Trash.PurgeAsync(trashed).AsTask(),
                    async () => isRestored = !await IsRefusedAsync(Store.Trash.RestoreAsync(trashed).AsTask())
                );
                if (isRestored)
                {
                    Assert.True(await IsRefusedAsync(purge));
                    Assert.Equal((2, 1), (await _world.ReadAsync("disk"), await _world.ReadAsync("disk@s")));
                    await _world.RemoveAsync("disk");
                }
            }
        });

    [Fact]
    public void ARemovalThatWaitedForARenamingRemovesNothing() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            (_, Task removal) = await _world.SuspendAsync(
                2,
                store => store.RemoveAsync(Name("disk")).AsTask(),
                async () =>
                {
                    await Store.RenameAsync(Name("disk"), Name("kept"));
                    await _world.CreateAsync("disk", 2);
                }
            );
            await RefusalAsync(() => removal);
            Assert.Equal((1, 2), (await _world.ReadAsync("kept"), await _world.ReadAsync("disk")));
        });

    [Fact]
    public void ADamagedVolumeKeepsNoOtherFromExpiringOrBeingMeasured() =>
        _world.Run(async () =>
        {
            foreach (string name in (string[])["fast/old", "fast/damaged", "slow/other", "fast/named"])
            {
                await _world.CreateAsync(name, 1);
                VolumeInfo info = await Store.GetAsync(Name(name));
                if (name != "fast/named")
                {
                    await TrashAsync(name);
                }

                if (name is "fast/damaged" or "fast/named")
                {
                    await _world.ChangeHeaderAsync(
                        info,
                        new ObjectOperation().AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, [99])
                    );
                }
            }

            List<string> failures = [];
            Assert.Equal(
                ["fast/old", "slow/other"],
                (await Store.Trash.PurgeExpiredAsync(failures.Add)).Select(gone => gone.Name.ToString())
            );
            Assert.Contains("fast/damaged", Assert.Single(failures), StringComparison.Ordinal);
            await Store.Maps.CompleteMapsAsync(failures.Add);
            Assert.Contains("fast/named", failures[1], StringComparison.Ordinal);
            Assert.Equal(2, (await Store.Usage.MeasureAsync("fast")).Count);
        });

    [Fact]
    public void ARestoredVolumeDoesNotExpireWhenItsPoolsListHasForgottenTheRestore() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            TrashedVolume trashed = await TrashAsync("disk");
            VolumeInfo restored = await Store.Trash.RestoreAsync(trashed);
            await _world.WriteAsync("disk", 2);
            ObjectOperation older = new ObjectOperation()
                .Add(OperationCode.RemoveOmap, key: "disk"u8.ToArray())
                .Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(trashed.Key.Name), value: trashed.Encode());
            Assert.Equal(
                ResultCode.Ok,
                await Store.Client.TryRunAsync(restored.PoolId, VolumeObjects.Directory, older, default)
            );

            List<string> failures = [];
            Assert.Empty(await Store.Trash.PurgeExpiredAsync(failures.Add));
            Assert.Contains($"'storage volume trash restore pool/{trashed.Id}'", Assert.Single(failures));
            await Store.Trash.RestoreAsync(Assert.Single(await Store.Trash.FindAsync(Name(trashed.Id), default)));
            Assert.Equal(2, await _world.ReadAsync("disk"));

            await TrashAsync("disk");
            Assert.Single(await Store.Trash.PurgeExpiredAsync());
        });

    private async Task CreateWithSnapshotAsync()
    {
        await _world.CreateAsync("disk", 1);
        await Store.CreateSnapshotAsync(Name("disk@s"));
        await _world.WriteAsync("disk", 2);
    }

    private async Task<TrashedVolume> TrashAsync(string name) =>
        await Store.Trash.TrashAsync(Name(name), TimeSpan.Zero, withSnapshots: true);
}
