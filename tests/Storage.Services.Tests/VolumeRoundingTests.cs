using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>New sizes are whole sectors, and volumes of other sizes go on working.</summary>
public sealed class VolumeRoundingTests
{
    private const long Odd = 100_000_000;
    private const long Whole = 100_000_256;

    private readonly VolumeWorld _world = new();
    private readonly List<string> _warnings = [];
    private readonly ClusterServices _services;

    public VolumeRoundingTests() => _services = _world.NewServices();

    private Caller User => Caller.Self with { Warn = _warnings.Add };

    [Fact]
    public void CreateAndResizeRoundUpSaySoAndMayBeRepeated() =>
        _world.Run(async () =>
        {
            Assert.Equal(Whole, (await CreateAsync(Odd)).Size);
            Assert.Contains($"from {Odd} to {Whole}", Assert.Single(_warnings), StringComparison.Ordinal);
            Assert.Equal(Whole, (await CreateAsync(Odd)).Size);
            Assert.Equal(Whole, (await ResizeAsync(Odd)).Size);
            Assert.Equal(Whole + 512, (await ResizeAsync(Whole + 1)).Size);

            _warnings.Clear();
            Assert.Equal(Whole + 1024, (await ResizeAsync(Whole + 1024)).Size);
            Assert.Empty(_warnings);
        });

    [Fact]
    public void AnOlderVolumeKeepsItsSizeInItsClonesUntilItIsResized() =>
        _world.Run(async () =>
        {
            await _world.Store.CreateAsync(VolumeWorld.Name("disk"), Odd);
            await _world.Store.CreateSnapshotAsync(VolumeWorld.Name("disk@old"));
            await _world.Store.Clones.CloneAsync(VolumeWorld.Name("disk@old"), VolumeWorld.Name("clone"));
            Assert.Equal(Odd, (await CreateAsync(Odd)).Size);
            Assert.Equal(Whole, (await ResizeAsync(Odd)).Size);
            Assert.Equal(Odd, (await _world.Store.GetAsync(VolumeWorld.Name("clone"))).Size);
        });

    private Task<Volume> CreateAsync(long size) =>
        _services.Volumes.CreateAsync(new() { Volume = "pool/disk", Size = size }, User, default);

    private Task<Volume> ResizeAsync(long size) =>
        _services.Volumes.ResizeAsync(new() { Volume = "pool/disk", Size = size }, User, default);
}
