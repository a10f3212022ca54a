using Storage.Block;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>The header changes after a growth has read it.</summary>
public sealed class ResizeRaceTests
{
    private const long Larger = 64L << 20;

    private readonly VolumeWorld _world = new();

    [Fact]
    public void ASnapshotDoesNotMakeAGrowthFail() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 7);
            VolumeInfo read = await _world.Store.GetAsync(Name("disk"));
            await _world.Store.CreateSnapshotAsync(Name("disk@meanwhile"));
            await _world.Store.Resizer.ResizeFoundAsync(read, Larger, allowShrink: false, default);
            Assert.Equal(Larger, (await _world.Store.GetAsync(Name("disk"))).Size);
            Assert.Equal(["meanwhile"], await _world.SnapshotsAsync("disk"));
        });

    [Fact]
    public void AFurtherGrowthIsNotTakenBack() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 7);
            VolumeInfo read = await _world.Store.GetAsync(Name("disk"));
            await _world.Store.Resizer.ResizeFoundAsync(read, 2 * Larger, allowShrink: false, default);
            VolumeException refusal = await RefusalAsync(async () =>
                await _world.Store.Resizer.ResizeFoundAsync(read, Larger, allowShrink: false, default)
            );
            Assert.Equal(VolumeProblem.Conflict, refusal.Problem);
            Assert.Equal(2 * Larger, (await _world.Store.GetAsync(Name("disk"))).Size);
        });
}
