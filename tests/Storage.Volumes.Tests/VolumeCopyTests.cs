using Storage.Block;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Copies that are killed, or made twice at once.</summary>
public sealed class VolumeCopyTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Theory]
    [Sweep]
    [InlineData(false)]
    [InlineData(true)]
    public void AKilledCopyIsWholeOrCannotBeOpenedAndLeavesNoSnapshotOnceRepeatedOrRemoved(bool withSnapshots) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await Store.CreateSnapshotAsync(Name("disk@s"));
            await _world.WriteAsync("disk", 2);
            for (int steps = 0; !await _world.EndsWithinAsync(steps, CopyAsync); steps += Effort.Stride(5))
            {
                bool isWhole = !await IsRefusedAsync(_world.ReadAsync("fast/copy"));
                if (isWhole || steps % 2 == 0 || (await Store.ListAsync("fast")).Count == 0)
                {
                    Assert.Equal(isWhole, await IsRefusedAsync(CopyAsync(Store)));
                    Assert.Equal(2, await _world.ReadAsync("fast/copy"));
                    Assert.Equal(withSnapshots ? "s" : "", string.Concat(await _world.SnapshotsAsync("fast/copy")));
                    Assert.Equal(1, await _world.ReadAsync(withSnapshots ? "fast/copy@s" : "disk@s"));
                    await _world.RemoveAsync("fast/copy");
                }
                else
                {
                    Assert.Null(await Store.Trash.TrashOrRemoveAsync(Name("fast/copy"), TimeSpan.FromDays(1), false));
                }

                Assert.Equal(["s"], await _world.SnapshotsAsync("disk"));
            }

            Task CopyAsync(VolumeStore store) =>
                store.CopyAsync(Name("disk"), Name("fast/copy"), withSnapshots).AsTask();
        });

    [Fact]
    public void AnImportThatTakesThePlaceOfAKilledCopyRemovesItsSnapshot() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            for (int steps = 0; (await _world.SnapshotsAsync("disk")).Count == 0; steps++)
            {
                Assert.False(
                    await _world.EndsWithinAsync(steps, store => store.CopyAsync(Name("disk"), Name("copy")).AsTask())
                );
            }

            await Store.Import.MakeOfPiecesAsync(Name("copy"), 8, 0, take => take(0, BitConverter.GetBytes(7L)));
            Assert.Equal(7, await _world.ReadAsync("copy"));
            Assert.Empty(await _world.SnapshotsAsync("disk"));
        });

    [Theory]
    [Trait("Length", "long")]
    [InlineData(false)]
    [InlineData(true)]
    public void ACopyWhoseSourceGoesMeanwhileIsWholeOrLeavesNothing(bool isNameUsedAgain) =>
        _world.Run(async () =>
        {
            for (int step = 1; ; step++)
            {
                string disk = $"disk{step}";
                await _world.CreateAsync(disk, 1);
                (bool wasSuspended, Task copy) = await _world.SuspendAsync(
                    step,
                    store => store.CopyAsync(Name(disk), Name("fast/copy")).AsTask(),
                    async () =>
                    {
                        bool stays = await IsRefusedAsync(
                            Store.Trash.TrashOrRemoveAsync(Name(disk), TimeSpan.FromDays(1), true).AsTask()
                        );
                        await (isNameUsedAgain && !stays ? _world.CreateAsync(disk, 2) : Task.CompletedTask);
                    }
                );
                Assert.Equal(
                    (step, copy.IsCompletedSuccessfully ? 1 : 0),
                    (step, (await Store.ListAsync("fast")).Count)
                );
                if (copy.IsCompletedSuccessfully)
                {
                    // Only a copy that has not read the name yet may mean the new volume.
                    Assert.InRange(await _world.ReadAsync("fast/copy"), 1, isNameUsedAgain && step < 3 ? 2 : 1);
                    await _world.RemoveAsync("fast/copy");
                }

                Assert.Empty(isNameUsedAgain ? await _world.SnapshotsAsync(disk) : []);
                if (!wasSuspended)
                {
                    break;
                }
            }
        });

    [Fact]
    [Trait("Length", "long")]
    public void OfTwoCopiesToOneNameExactlyOneIsConfirmedAndHasItsData() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("one", 1);
            await _world.CreateAsync("two", 2);
            for (int step = 0; ; step++)
            {
                bool isSecondRefused = false;
                (bool wasSuspended, Task first) = await _world.SuspendAsync(
                    step,
                    store => store.CopyAsync(Name("one"), Name("fast/copy")).AsTask(),
                    async () =>
                        isSecondRefused = await IsRefusedAsync(Store.CopyAsync(Name("two"), Name("fast/copy")).AsTask())
                );
                if (!wasSuspended)
                {
                    break;
                }

                Assert.Equal(
                    (step, isSecondRefused, isSecondRefused ? 1 : 2),
                    (step, first.IsCompletedSuccessfully, await _world.ReadAsync("fast/copy"))
                );
                Assert.Empty(await _world.SnapshotsAsync("one"));
                await _world.RemoveAsync("fast/copy");
            }
        });
}
