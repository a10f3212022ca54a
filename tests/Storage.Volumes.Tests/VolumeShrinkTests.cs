using Storage.Block;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>A shrinking removes data before it changes the header, so it must not be refused between the two.</summary>
public sealed class VolumeShrinkTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Theory]
    [InlineData("clone")]
    [InlineData("snapshot rm")]
    public void AShrinkingBesideAnotherCommandIsDoneOrLosesNothing(string other) =>
        _world.Run(async () =>
        {
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                VolumeName disk = Name($"disk{step}");
                VolumeName snapshot = disk with { Snapshot = "s" };
                await _world.CreateAsync(disk.Name, 1);
                Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(await Store.OpenAsync(disk), 3 * ObjectBytes, 7));
                await Store.CreateSnapshotAsync(snapshot);
                (wasSuspended, Task shrinking) = await _world.SuspendAsync(
                    step,
                    store => store.ResizeAsync(disk, ObjectBytes, allowShrink: true).AsTask(),
                    () =>
                        other == "clone"
                            ? Store.Clones.CloneAsync(snapshot, Name($"clone{step}")).AsTask()
                            : Store.RemoveSnapshotAsync(snapshot).AsTask()
                );
                Volume after = await Store.OpenAsync(disk);
                if (await IsRefusedAsync(shrinking))
                {
                    Assert.Equal((step, 7), (step, await Numbers.ReadAsync(after, 3 * ObjectBytes)));
                }
                else
                {
                    Assert.Equal(ObjectBytes, after.Size);
                }
            }
        });
}
