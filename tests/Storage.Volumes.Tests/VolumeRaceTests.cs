using Storage.Block;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>One command is suspended before each of its operations in turn, while another one runs.</summary>
public sealed class VolumeRaceTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void AFlatteningLeavesAloneTheCloneThatGetsItsName() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("golden", 1);
            await Store.CreateSnapshotAsync(Name("golden@s"));
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                await Store.Clones.CloneAsync(Name("golden@s"), Name("vm"));
                await Store.Clones.CloneAsync(Name("golden@s"), Name("next"));
                (wasSuspended, Task flattening) = await _world.SuspendAsync(
                    step,
                    store => store.Flattener.FlattenAsync(Name("vm")).AsTask(),
                    async () =>
                    {
                        await Store.RenameAsync(Name("vm"), Name("old"));
                        await Store.RenameAsync(Name("next"), Name("vm"));
                    }
                );
                await flattening;
                foreach (string clone in (string[])["vm", wasSuspended ? "old" : "next"])
                {
                    Assert.Equal(1, await _world.ReadAsync(clone));
                    await _world.RemoveAsync(clone);
                }
            }
        });

    [Fact]
    public void AGroupsSnapshotThatTwoCommandsTakeAtOnceIsTakenOnceAndWhole() =>
        _world.Run(async () =>
        {
            await MakeGroupAsync();
            for (int step = 0; ; step++)
            {
                VolumeGroupSnapshot? second = null;
                (bool wasSuspended, Task first) = await _world.SuspendAsync(
                    step,
                    store => store.Groups.CreateGroupSnapshotAsync(Name("db@s")).AsTask(),
                    () => IsRefusedAsync(TakeAsync())
                );
                if (!wasSuspended)
                {
                    break;
                }

                Assert.Equal((step, second is not null), (step, await IsRefusedAsync(first)));
                VolumeGroupSnapshot kept = (await Store.Groups.GetGroupAsync(Name("db"))).Find("s")!;
                Assert.True(kept.IsWhole && (second?.SaysTheSameAs(kept) ?? true), $"at step {step}");
                Assert.Equal(kept.Parts[1].SnapshotId, (await Store.GetAsync(Name("log@s"))).Snapshot!.Id);
                await Store.Groups.RemoveGroupSnapshotAsync(Name("db@s"));

                async Task TakeAsync() => second = await Store.Groups.CreateGroupSnapshotAsync(Name("db@s"));
            }
        });

    [Fact]
    [Sweep]
    public void TwoRollbacksOfAGroupNeverLeaveItsVolumesOpenAtDifferentSnapshots() =>
        _world.Run(async () =>
        {
            await MakeGroupAsync();
            await Store.Groups.CreateGroupSnapshotAsync(Name("db@one"));
            await _world.WriteAsync("data", 2);
            await _world.WriteAsync("log", 2);
            await Store.Groups.CreateGroupSnapshotAsync(Name("db@two"));
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step += Effort.Stride(3))
            {
                (wasSuspended, Task first) = await _world.SuspendAsync(
                    step,
                    store => store.Groups.RollBackGroupAsync(Name("db@one")).AsTask(),
                    () => Store.Groups.RollBackGroupAsync(Name("db@two")).AsTask()
                );
                if (
                    await IsRefusedAsync(first)
                    && await IsRefusedAsync(Task.WhenAll(_world.ReadAsync("data"), _world.ReadAsync("log")))
                )
                {
                    continue; // a volume stays closed until the rollback is repeated
                }

                Assert.Equal((step, await _world.ReadAsync("data")), (step, await _world.ReadAsync("log")));
            }
        });

    [Fact]
    public void ClonesAndParentsCanBeRemovedAfterThePoolOfTheOtherWas() =>
        _world.Run(async () =>
        {
            foreach (
                (string parent, string clone) in ((string, string)[])[("golden", "fast/vm"), ("fast/golden", "vm")]
            )
            {
                await _world.CreateAsync(parent, 1);
                await Store.CreateSnapshotAsync(Name(parent + "@s"));
                await Store.Clones.CloneAsync(Name(parent + "@s"), Name(clone));
            }

            _world.Cluster.Monitor.ChangeNow(increment => increment.RemovedPools.Add(2));
            await Store.Client.WaitForMapAsync(_world.Cluster.Monitor.Map.Epoch);
            await _world.RemoveAsync("golden");
            await _world.RemoveAsync("vm");
            Assert.Empty(await Store.ListAsync("pool"));
        });

    private async Task MakeGroupAsync()
    {
        await _world.CreateAsync("data", 1);
        await _world.CreateAsync("log", 1);
        await Store.Groups.CreateGroupAsync(Name("db"), [Name("data"), Name("log")]);
    }
}
