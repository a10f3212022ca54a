using Storage.Block;
using Storage.Monitor;
using Xunit;
using static Storage.Services.Tests.DependencyWorld;
using static Storage.Services.Tests.TenantCallers;
using Admin = Storage.Rpc.Admin;

namespace Storage.Services.Tests;

/// <summary>What a pool in the trash needs of other pools, and they of it, until it is restored or purged.</summary>
public sealed class PoolRemovalTests : IDisposable
{
    private readonly DependencyWorld _world = new();

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheSourceOfAnUnfinishedMoveStaysWhileTheTargetsPoolIsInTheTrash(bool purges) =>
        _world.Run(async () =>
        {
            VolumeInfo source = (await _world.Jobs.FindAsync(Vm))!;
            await _world.Store.Mover.RelocateAsync(source, VolumeName.Parse("slow/vm"), default);
            await _world.RemovePoolAsync("slow");
            Assert.Contains("trash restore 3", await FailsAsync(ErrorCode.NotFound, _world.Jobs.ExpectAsync(Vm, 1)));
            Assert.Contains("trash purge 3", await FailsAsync(ErrorCode.InUse, _world.RemoveAsync(Vm)));
            await FailsAsync(ErrorCode.InUse, _world.RemoveAsync(Vm, now: false));

            await (purges ? PurgeAsync("3") : RestoreAsync("3"));
            await (purges ? _world.RemoveAsync(Vm) : _world.Jobs.ExpectAsync("slow/vm", 1));
        });

    // Either pool can tell of the tie, so one of them may be down.
    [Theory]
    [Trait("Length", "long")]
    [InlineData("")]
    [InlineData("slow")]
    [InlineData("pool")]
    public void ClonesComeBackOnlyAfterThePoolOfTheirParents(string down) =>
        _world.Run(async () =>
        {
            await _world.CloneAsync(Vm, "slow/clone");
            foreach ((string pool, long id) in ((string, long)[])[("slow", 3), ("pool", 1)])
            {
                await (pool == down ? _world.SetDownAsync(pool) : Task.CompletedTask);
                await _world.RemovePoolAsync(pool);
                _world.Monitor.EditPool(id, removed => removed with { Size = 3, MinSize = 2 });
                await _world.ShowMapAsync();
                await _world.Jobs.PauseAsync(TimeSpan.FromMinutes(1));
            }

            Assert.Contains("'storage pool trash restore 1' first", await RefusalAsync(RestoreAsync("slow")));
            Assert.Contains("'storage pool trash purge 3' first", await RefusalAsync(PurgeAsync("pool")));
            await RestoreAsync("1");
            await RestoreAsync("slow");
            await _world.Jobs.ExpectAsync("slow/clone", 1);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ClonesInTheTrashRefuseAFinalRemoval(bool now) =>
        _world.Run(async () =>
        {
            await _world.CloneAsync(Vm, "slow/clone");
            await _world.RemovePoolAsync("slow");
            await _world.AdminAsync(
                "ConfigSet",
                new Admin.ConfigSetRequest { Key = "mon_pool_trash_time", Value = now ? "100s" : "0" }
            );
            Assert.Contains(
                "'storage pool trash purge 3'",
                await FailsAsync(ErrorCode.InUse, _world.RemovePoolAsync("pool", now: now))
            );
            await PurgeAsync("3");
            await _world.RemovePoolAsync("pool", now: now);
        });

    // A pool that is down cannot tell its removal which volumes have come to it.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AScheduleThatHasNotRunSinceTheMovePauses(bool isDown) =>
        _world.Run(async () =>
        {
            await _world.ScheduleAsync();
            await _world.MoveAsync(Vm, "slow/vm");
            await (isDown ? _world.SetDownAsync("slow") : _world.RemoveAsync(Vm));
            await _world.RemovePoolAsync("slow");
            _world.Monitor.EditPool(3, pool => pool with { Size = 3, MinSize = 2 });
            await _world.ShowMapAsync();
            await _world.TickAsync();
            Assert.Single(await _world.SchedulesAsync());
            await RestoreAsync("slow");
            Assert.True(await _world.IsProtectedAsync("slow/vm"));
        });

    [Fact]
    public void WhatDoesNotReturnIsNamedAlsoIfTheMonitorsRefuse() =>
        _world.Run(async () =>
        {
            await _world.OpenTargetAsync("slow");
            await _world.MirrorAsync("slow/");
            await RefusalAsync(
                _world.Services.Dependents.RemovePoolAsync(
                    "slow",
                    Waiver.None,
                    false,
                    (_, _) => _world.AdminAsync("PoolRemove", new Admin.PoolRemoveRequest { Name = "slow" }),
                    _world.Operator,
                    default
                )
            );
            _world.ExpectTold("has failed", "backup target store", "even if the pool is restored");
            _world.ExpectTold("has failed", "'storage mirror enable slow/'");
        });

    [Theory]
    [InlineData("slow")]
    [InlineData("pool")] // it stores the target
    public void AnUnrelatedPoolThatIsDownOnlyCausesAWarning(string down) =>
        _world.Run(async () =>
        {
            await _world.OpenTargetAsync("fast");
            await _world.SetDownAsync(down);
            await _world.RemovePoolAsync("fast");
            _world.ExpectTold($"pool {down} does not answer");
            Assert.Null(_world.Monitor.Map.FindPool("fast"));
        });

    private static async Task<string> RefusalAsync(Task change) =>
        (await Assert.ThrowsAsync<RefusedException>(() => change)).Message;

    private Task<bool> RestoreAsync(string pool) =>
        _world.AdminAsync("PoolTrashRestore", new Admin.PoolTrashRestoreRequest { Pool = pool });

    private Task<bool> PurgeAsync(string pool) =>
        _world.AdminAsync("PoolTrashPurge", new Admin.PoolTrashPurgeRequest { Pool = pool });
}
