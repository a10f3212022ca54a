using Storage.MappedVolumes;
using Storage.MappedVolumes.Records;
using Storage.MappedVolumes.Servers;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Targets.Tests.Mapping;

/// <summary>What a mapper decides and records. <c>tests/soak map</c> has the real kernel.</summary>
public sealed class VolumeMapperTests : IDisposable
{
    private static readonly MapRequest s_request = new("/cluster", "pool/disk");

    private readonly FakeMachine _machine = new();

    public VolumeMapperTests() => _machine.InCluster(world => world.CreateAsync("disk", 1));

    private FakeMachine.Driver Ublk => _machine.Drivers[0];

    private FakeMachine.Driver Nvme => _machine.Drivers[1];

    private FakeMachine.Driver Nbd => _machine.Drivers[2];

    public void Dispose() => _machine.Dispose();

    [Fact]
    public async Task ManyMapsAtOnceMakeOneDeviceAndUnmapLeavesNothing()
    {
        MappedVolume[] maps = await Task.WhenAll(
            Enumerable.Range(0, 6).Select(_ => Task.Run(() => MapAsync(s_request)))
        );
        Assert.All(maps, map => Assert.Equal(("/dev/Ublk1", "/dev/storage/pool/disk"), (map.Device, map.Link)));
        Assert.Equal("../../Ublk1", new FileInfo(_machine.Root + maps[0].Link).LinkTarget);
        Assert.Equal(maps[0], Assert.Single(_machine.Mapper.List()));

        Assert.Equal(maps[0], await UnmapAsync("/dev/Ublk1"));
        Assert.Null(await UnmapAsync("pool/disk"));
        Assert.Empty(Ublk.Disks);
        Assert.Empty(_machine.Files);
    }

    [Fact]
    public async Task TheFirstTransportThatWorksIsTakenAndTheOthersLeaveNothing()
    {
        Ublk.WhyNot = "no module";
        Nvme.Failure = new MapException(MapProblem.Unreachable, "no gateway");
        Nbd.WhyNot = _machine.Drivers[3].WhyNot = "too old";
        MapException refusal = await RefusalAsync(s_request);
        Assert.Contains(
            "ublk: no module.\n  nvme: no gateway.\n  nbd: too old.",
            refusal.Message,
            StringComparison.Ordinal
        );
        Assert.Empty(_machine.Files);

        Nbd.WhyNot = null;
        Assert.Equal(MapProblem.NotSupported, (await RefusalAsync(s_request with { Via = MapTransport.Ublk })).Problem);
        Assert.Equal(MapTransport.Nbd, (await MapAsync(s_request)).Via);
        Assert.Empty(Nvme.Disks);
    }

    [Fact]
    public async Task AVolumeThatCannotBeOpenedIsNotTriedByAnotherTransport()
    {
        Ublk.Failure = new MapException(MapProblem.Failed, "attached to another node");
        Assert.Same(Ublk.Failure, await RefusalAsync(s_request));
        Assert.Empty(_machine.Drivers.SelectMany(driver => driver.Disks));
        Assert.Empty(_machine.Files);
    }

    [Fact]
    public async Task OtherOptionsThanThoseOfTheExistingMapAreRefused()
    {
        MappedVolume map = await MapAsync(s_request with { BlockSize = 4096 });
        foreach (
            MapRequest other in (MapRequest[])
                [
                    s_request with
                    {
                        BlockSize = 512,
                    },
                    s_request with
                    {
                        IsReadOnly = true,
                    },
                    s_request with
                    {
                        Via = MapTransport.Nbd,
                    },
                ]
        )
        {
            Assert.Equal(MapProblem.Conflict, (await RefusalAsync(other)).Problem);
        }

        Assert.Equal(MapProblem.Invalid, (await RefusalAsync(s_request with { BlockSize = 1024 })).Problem);
        Assert.Equal(MapProblem.Invalid, (await RefusalAsync(s_request with { Passphrase = [1] })).Problem);
        Assert.Equal(map, await MapAsync(s_request with { Volume = $"id:{map.Uuid}" }));
    }

    [Fact]
    public async Task ADeviceInUseIsUnmappedOnlyByForce()
    {
        await MapAsync(s_request with { IsPersistent = true });
        _machine.Use = "mounted at /mnt";
        MapException refusal = await Assert.ThrowsAsync<MapException>(() => UnmapAsync("pool/disk"));
        Assert.Equal(MapProblem.InUse, refusal.Problem);
        Assert.True(Assert.Single(_machine.Mapper.List()) is { IsPersistent: true, State: MapState.Live });

        await _machine.Mapper.UnmapAsync("pool/disk", force: true, default);
        Assert.Empty(_machine.Files);
    }

    [Fact]
    public async Task AMapWithoutItsDeviceIsMadeAnew()
    {
        await MapAsync(s_request);
        Ublk.Disks.Clear();
        Assert.Equal(MapState.Absent, Assert.Single(_machine.Mapper.List()).State);
        MappedVolume map = await MapAsync(s_request);
        Assert.Equal("../../Ublk2", new FileInfo(_machine.Root + map.Link).LinkTarget);
    }

    [Fact]
    public async Task PersistentMapsComeBackUnderTheirLinksThoughOneFailsAndTheClusterIsLate()
    {
        _machine.InCluster(async world =>
        {
            await world.CreateAsync("doomed", 2);
            await world.CreateAsync("passing", 3);
        });
        MappedVolume before = await MapAsync(s_request with { IsPersistent = true, BlockSize = 4096 });
        await MapAsync(s_request with { Volume = "pool/doomed", IsPersistent = true });
        await MapAsync(s_request with { Volume = "pool/passing" });
        Assert.Empty(await _machine.Mapper.ReleaseAllAsync(default));
        Assert.Empty(Ublk.Disks);
        _machine.Reboot();
        _machine.InCluster(async world =>
        {
            await world.RemoveAsync("doomed");
            await world.Store.RenameAsync(Name("disk"), Name("renamed"));
            await world.CreateAsync("disk", 4);
        });

        _machine.Outages = 1;
        string failure = Assert.Single(await _machine.Mapper.RestoreAsync(TimeSpan.FromMinutes(1), default));
        Assert.StartsWith("volume pool/doomed: no volume", failure, StringComparison.Ordinal);
        IReadOnlyList<MappedVolume> after = _machine.Mapper.List();
        Assert.Equal([MapState.Live, MapState.Absent], after.Select(map => map.State));
        Assert.Equal(before with { Device = "/dev/Ublk4" }, after[0]);

        // The volume that has the name now is another map, and does not take the link.
        MappedVolume namesake = await MapAsync(s_request);
        Assert.Equal($"/dev/disk/by-id/storage-{namesake.Uuid}", namesake.Link);
        Assert.Equal(
            MapProblem.Conflict,
            (await Assert.ThrowsAsync<MapException>(() => UnmapAsync("pool/disk"))).Problem
        );
        await UnmapAsync(namesake.Device!);
        Assert.Equal("../../Ublk4", new FileInfo(_machine.Root + before.Link).LinkTarget);
    }

    [Fact]
    public async Task APersistentMapKeepsItsLinkFromANamesakeThatComesFirstAtBoot()
    {
        MappedVolume first = await MapAsync(s_request with { IsPersistent = true });
        _machine.Reboot();
        _machine.InCluster(async world =>
        {
            await world.Store.RenameAsync(Name("disk"), Name("renamed"));
            await world.CreateAsync("disk", 4);
        });
        MappedVolume namesake = await MapAsync(s_request with { IsPersistent = true });
        Assert.NotEqual(first.Link, namesake.Link);

        _machine.Reboot();
        Assert.Empty(await _machine.Mapper.RestoreAsync(TimeSpan.Zero, default));
        Assert.Equal(first.Uuid, _machine.Mapper.List().Single(map => map.Link == first.Link).Uuid);
    }

    [Fact]
    public async Task TheLinksOfALostDeviceDoNotLeadToTheNextDeviceOfItsNumber()
    {
        _machine.InCluster(world => world.CreateAsync("other", 2));
        MappedVolume lost = await MapAsync(s_request);
        Ublk.Disks.Clear();
        Ublk.Made = 0;
        MappedVolume other = await MapAsync(s_request with { Volume = "pool/other" });
        Assert.Equal(lost.Device, other.Device);
        Assert.Null(new FileInfo(_machine.Root + lost.Link).LinkTarget);
        Assert.Null(new FileInfo($"{_machine.Root}/dev/disk/by-id/storage-{lost.Uuid}").LinkTarget);
        Assert.NotNull(new FileInfo(_machine.Root + other.Link).LinkTarget);
    }

    [Fact]
    public async Task AShutdownWritesBackWhatIsCachedBeforeItRemovesADeviceInUse()
    {
        await MapAsync(s_request);
        _machine.Use = "a part of dm-0";
        Assert.Empty(await _machine.Mapper.ReleaseAllAsync(default));
        Assert.Equal(["Ublk1"], _machine.SyncedDisks);
        Assert.Contains("a part of dm-0", Assert.Single(_machine.Warnings), StringComparison.Ordinal);
        Assert.Empty(Ublk.Disks);
    }

    [Fact]
    public async Task ASnapshotIsAReadOnlyMapBesideItsVolume()
    {
        _machine.InCluster(async world => await world.Store.CreateSnapshotAsync(Name("disk@one")));
        await MapAsync(s_request);
        MappedVolume snapshot = await MapAsync(s_request with { Volume = "pool/disk@one" });
        Assert.Equal((true, "/dev/storage/pool/disk@one"), (snapshot.IsReadOnly, snapshot.Link));
        await UnmapAsync("pool/disk@one");
        Assert.Null(Assert.Single(_machine.Mapper.List()).Name.Snapshot);
    }

    [Fact]
    public async Task ARefreshSucceedsOnlyOnceTheDeviceHasTheVolumesSize()
    {
        await MapAsync(s_request);
        _machine.InCluster(async world => await world.Store.ResizeAsync(Name("disk"), 8 * ObjectBytes));
        await Assert.ThrowsAsync<MapException>(() => _machine.Mapper.RefreshSizeAsync("pool/disk", default));
        _machine.DiskSize = 8 * ObjectBytes;
        Assert.Equal(8 * ObjectBytes, (await _machine.Mapper.RefreshSizeAsync("pool/disk", default)).Size);
    }

    [Fact]
    public async Task OnlyTheAllowedTransportsAreTriedInTheirOrderAndThoseThatGrowFirst()
    {
        Nbd.CanGrow = false;
        MapRequest request = s_request with { Transports = [MapTransport.Nbd, MapTransport.Fuse, MapTransport.Ublk] };
        MappedVolume map = await MapAsync(request);
        Assert.Equal((MapTransport.Nbd, map), (map.Via, _machine.Mapper.Find(map.Uuid)));
        Assert.Equal(
            MapProblem.Conflict,
            (await RefusalAsync(request with { Transports = [MapTransport.Ublk] })).Problem
        );
        Assert.Equal(MapProblem.Invalid, (await RefusalAsync(request with { Via = MapTransport.Nvme })).Problem);
        await UnmapAsync("pool/disk");
        Assert.Null(_machine.Mapper.Find(map.Uuid));
        request = request with { PrefersGrowth = true };
        Assert.Equal(MapTransport.Ublk, (await MapAsync(request)).Via);
        await UnmapAsync("pool/disk");
        Assert.Equal(
            MapTransport.Nbd,
            (await MapAsync(request with { Transports = [MapTransport.Nbd, MapTransport.Fuse] })).Via
        );
    }

    [Fact]
    public async Task AnotherFolderHasMapsOfItsOwnAndLeavesTheMachinesLinksAlone()
    {
        MappedVolume first = await MapAsync(s_request with { IsPersistent = true });
        _machine.Folder = "/run/other";
        Assert.Empty(_machine.Mapper.List());
        Assert.Equal(MapProblem.Invalid, (await RefusalAsync(s_request with { IsPersistent = true })).Problem);
        MappedVolume second = await MapAsync(s_request);
        Assert.Equal(("/dev/Ublk2", null), (second.Device, second.Link));
        await UnmapAsync("pool/disk");

        _machine.Folder = MapRegistry.DefaultFolder;
        Assert.Equal(first, Assert.Single(_machine.Mapper.List()));
        Assert.Equal("../../Ublk1", new FileInfo(_machine.Root + first.Link).LinkTarget);
    }

    [Fact]
    public async Task AMapWaitsOnlyForItsOwnLock()
    {
        var registry = new MapRegistry(_machine.Root, _machine.Folder, Assert.Fail);
        Task<IDisposable> again;
        using (await registry.HoldAsync("aa-1", default))
        {
            Task<IDisposable> other = registry.HoldAsync("aa-2", default);
            again = registry.HoldAsync("aa-1", default);
            Assert.Equal((true, false), (other.IsCompleted, again.IsCompleted));
            (await other).Dispose();
        }

        (await again).Dispose();
    }

    [Fact]
    public async Task AnExternalServerIsAskedForOnlyWhileASupervisorRuns()
    {
        await MapAsync(s_request);
        var registry = new MapRegistry(_machine.Root, _machine.Folder, Assert.Fail);
        MapFolder map = Assert.Single(registry.List());
        var launcher = new ExternalLauncher(registry);
        Assert.Equal(MapProblem.Unreachable, Assert.Throws<MapException>(() => launcher.Start(map)).Problem);
        Assert.False(map.HasAskedSupervisor);
        using IDisposable? supervisor = registry.TrySupervise();
        Assert.Null(registry.TrySupervise());
        launcher.Start(map);
        Assert.True(map.HasAskedSupervisor);
    }

    private Task<MappedVolume> MapAsync(MapRequest request) => _machine.Mapper.MapAsync(request, default);

    private Task<MappedVolume?> UnmapAsync(string what) => _machine.Mapper.UnmapAsync(what, force: false, default);

    private Task<MapException> RefusalAsync(MapRequest request) =>
        Assert.ThrowsAsync<MapException>(() => MapAsync(request));
}
