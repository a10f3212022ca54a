using Storage.Block;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

public sealed class RemovalRaceTests
{
    private readonly VolumeWorld _world = new();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ARemovalByIdentifierThatMeetsARenamingSucceedsOnlyIfItHasRemoved(bool ofSnapshot) =>
        _world.Run(async () =>
        {
            ClusterServices other = _world.NewServices();
            int refusals = 0;
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                VolumeName name = VolumeWorld.Name($"old{step}");
                await _world.CreateAsync(name.ShortName, 1);
                string volume = $"id:{(await _world.Store.GetAsync(name)).Uuid}";
                if (ofSnapshot)
                {
                    await _world.Store.CreateSnapshotAsync(name with { Snapshot = "monday" });
                }

                (wasSuspended, Task removal) = await _world.SuspendAsync(
                    step,
                    store => RemoveAsync(ServiceWorld.On(store), volume, ofSnapshot),
                    () =>
                        VolumeWorld.IsRefusedAsync(
                            other.Volumes.RenameAsync(
                                new() { Volume = volume, NewName = $"new{step}" },
                                Caller.Self,
                                default
                            )
                        )
                );
                if (await VolumeWorld.IsRefusedAsync(removal))
                {
                    refusals++;
                    await RemoveAsync(other, volume, ofSnapshot);
                }

                foreach (VolumeName either in new[] { name, VolumeWorld.Name($"new{step}") })
                {
                    VolumeInfo? left = await _world.Store.GetAsync(either).OrNullAsync();
                    Assert.False(
                        ofSnapshot ? left?.Snapshots.Find("monday") is not null : left is not null,
                        $"step {step} leaves {either}"
                    );
                }
            }

            Assert.NotEqual(0, refusals);
        });

    private static Task RemoveAsync(ClusterServices services, string volume, bool ofSnapshot) =>
        ofSnapshot
            ? services.Snapshots.RemoveAsync(new() { Snapshot = volume + "@monday" }, Caller.Self, default)
            : services.Volumes.RemoveAsync(new() { Volume = volume, Now = true }, Caller.Self, default);
}
