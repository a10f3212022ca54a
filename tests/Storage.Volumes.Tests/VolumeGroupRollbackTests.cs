using Storage.Block;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Rollbacks together with groups that have changed, and with the limits of namespaces.</summary>
public sealed class VolumeGroupRollbackTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void AGroupIsRolledBackOnlyWhileItHasTheVolumesOfTheSnapshot() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("data", 1);
            await _world.CreateAsync("spare", 1);
            await _world.CreateAsync("late", 1);
            await Store.Groups.CreateGroupAsync(Name("db"), [Name("data"), Name("spare")]);
            await Store.Groups.CreateGroupSnapshotAsync(Name("db@s"));
            await Store.Groups.ChangeGroupAsync(Name("db"), [], [Name("spare")]);
            await Store.RenameAsync(Name("spare"), Name("other"));
            await _world.WriteAsync("data", 2);
            await _world.WriteAsync("other", 2);
            Assert.Contains(
                "pool/other has left",
                (await RefusalAsync(RollBackAsync)).Message,
                StringComparison.Ordinal
            );
            await Store.Groups.ChangeGroupAsync(Name("db"), [Name("other"), Name("late")], []);
            Assert.Contains(
                "pool/late has joined",
                (await RefusalAsync(RollBackAsync)).Message,
                StringComparison.Ordinal
            );
            Assert.Equal((2, 2), (await _world.ReadAsync("data"), await _world.ReadAsync("other")));

            await Store.Groups.ChangeGroupAsync(Name("db"), [], [Name("late")]);
            await RollBackAsync();
            Assert.Equal((1, 1), (await _world.ReadAsync("data"), await _world.ReadAsync("other")));

            Task RollBackAsync() => Store.Groups.RollBackGroupAsync(Name("db@s")).AsTask();
        });

    [Fact]
    public void TheNameOfAGroupsSnapshotDoesNotRemoveTheGroup() =>
        _world.Run(async () =>
        {
            await Store.Groups.CreateGroupAsync(Name("db"), []);
            await RefusalAsync(() => Store.Groups.RemoveGroupAsync(Name("db@s")).AsTask());
            Assert.Single(await Store.Groups.ListGroupsAsync("pool"));
        });

    [Fact]
    public void ARollbackDoesNotGrowAVolumeBeyondItsNamespace() =>
        _world.Run(async () =>
        {
            await Store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("pool", "shop", 5 * ObjectBytes, null));
            await _world.CreateAsync("pool/shop/a", 1);
            await Store.CreateSnapshotAsync(Name("pool/shop/a@s"));
            await Store.ResizeAsync(Name("pool/shop/a"), ObjectBytes, allowShrink: true);
            await _world.CreateAsync("pool/shop/b", 2);
            Assert.Equal(
                VolumeProblem.Full,
                (await RefusalAsync(() => Store.RollBackAsync(Name("pool/shop/a@s")).AsTask())).Problem
            );
            Assert.Equal(1, await _world.ReadAsync("pool/shop/a"));
        });

    [Fact]
    public void TwoVolumesThatGrowAtOnceStayWithinTheirNamespace() =>
        _world.Run(async () =>
        {
            await Store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("pool", "shop", 9 * ObjectBytes, null));
            await _world.CreateAsync("pool/shop/a", 1);
            await _world.CreateAsync("pool/shop/b", 2);
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                (wasSuspended, _) = await _world.SuspendAsync(
                    step,
                    store => store.ResizeAsync(Name("pool/shop/a"), 5 * ObjectBytes).AsTask(),
                    () => IsRefusedAsync(Store.ResizeAsync(Name("pool/shop/b"), 5 * ObjectBytes).AsTask())
                );
                Assert.Equal(9 * ObjectBytes, (await Store.UsageAsync("pool", "shop")).Bytes);
                await Store.ResizeAsync(Name("pool/shop/a"), 4 * ObjectBytes, allowShrink: true);
                await Store.ResizeAsync(Name("pool/shop/b"), 4 * ObjectBytes, allowShrink: true);
            }
        });
}
