using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Xunit;

namespace Storage.Services.Tests;

public sealed class VolumeServiceTests
{
    private readonly VolumeWorld _world = new();

    [Fact]
    public void AVolumeIsDescribedByItsName() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 7);
            Volume volume = await _world
                .NewServices()
                .Volumes.GetAsync(new GetVolumeRequest { Volume = "pool/disk" }, Caller.Self, default);
            Assert.Equal(("pool/disk", 4L * VolumeWorld.ObjectBytes), (volume.FullName, volume.Size));
        });
}
