using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Namespaces, limits, guarantees and caches, and who may change them.</summary>
public sealed class TenantSettingsTests
{
    private const string Disk = "fast/shop/disk";

    private readonly VolumeWorld _world = new();

    private ClusterServices Services => field ??= _world.NewServices();

    [Fact]
    public void ATenantReadsItsSettingsButCannotRaiseThem() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("shop");
            Caller owner = _world.AddCaller("owner", "volumes rw pool=fast");
            await _world.CreateAsync(Disk, 7);
            var rates = new Rates
            {
                Iops = new Rate
                {
                    PerSecond = 100,
                    Burst = 200,
                    BurstSeconds = 1.5,
                },
            };
            Func<Caller, Task>[] changes =
            [
                caller =>
                    Services.Namespaces.SetAsync(new() { Namespace = "fast/shop", MaxVolumes = 3 }, caller, default),
                caller =>
                    Services.Namespaces.CreateAsync(new() { Namespace = "fast/shop", MaxVolumes = 3 }, caller, default),
                caller => Services.Namespaces.RemoveAsync(new() { Namespace = "fast/gone" }, caller, default),
                caller => Services.Namespaces.ListAsync(new() { Pool = "fast" }, caller, default),
                caller => Services.Qos.SetAsync(new() { Volume = Disk, Limits = rates }, caller, default),
                caller =>
                    Services.Qos.SetOfNamespaceAsync(
                        new() { Namespace = "fast/shop", Limits = rates },
                        caller,
                        default
                    ),
                caller => Services.Caches.SetAsync(new() { Volume = Disk, Size = 8 << 20 }, caller, default),
            ];
            foreach (Func<Caller, Task> change in changes)
            {
                await FailsAsync(ErrorCode.NotPermitted, change(tenant));
                await change(owner);
            }

            await FailsAsync(
                ErrorCode.NotPermitted,
                Services.Namespaces.RemoveAsync(new() { Namespace = "fast/shop" }, tenant, default)
            );
            Namespace own = await Services.Namespaces.GetAsync(new() { Namespace = "fast/shop" }, tenant, default);
            Assert.Equal((1, 3, null), (own.Volumes, own.MaxVolumes, own.MaxSize));
            Assert.Equal(rates, (await Services.Qos.GetAsync(new() { Volume = Disk }, tenant, default)).Limits);
            Assert.Equal(
                rates,
                (await Services.Qos.GetOfNamespaceAsync(new() { Namespace = "fast/shop" }, tenant, default)).Limits
            );
            Assert.Equal(
                0,
                (await Services.Caches.SetAsync(new() { Volume = Disk, Size = 0 }, tenant, default)).CacheBytes
            );
        });

    [Fact]
    public void OnlyOperatorsReachMirrorsPeersAndObjects() =>
        _world.Run(async () =>
        {
            Caller owner = _world.AddCaller("owner", "volumes rw");
            Func<Task>[] calls =
            [
                () => Services.Peers.CreateTokenAsync(new(), owner, default),
                () => Services.Peers.ImportAsync(new(), owner, default),
                () => Services.Peers.ListAsync(new(), owner, default),
                () => Services.Peers.SetAsync(new(), owner, default),
                () => Services.Peers.RemoveAsync(new(), owner, default),
                () => Services.Mirrors.EnableAsync(new(), owner, default),
                () => Services.Mirrors.DisableAsync(new(), owner, default),
                () => Services.Mirrors.PauseAsync(new(), owner, default),
                () => Services.Mirrors.PromoteAsync(new(), owner, default),
                () => Services.Mirrors.DemoteAsync(new(), owner, default),
                () => Services.Mirrors.ResyncAsync(new(), owner, default),
                () => Services.Mirrors.TestFailoverAsync(new(), owner, default),
                () => Services.MirrorReports.GetAsync(new(), owner, default),
                () => Services.Objects.StatAsync("fast", "any", owner, default),
            ];
            foreach (Func<Task> call in calls)
            {
                await FailsAsync(ErrorCode.NotPermitted, call());
            }

            Assert.Empty((await Services.Peers.ListAsync(new(), Caller.Self, default)).Peers);
            Assert.Empty((await Services.Mirrors.DisableAsync(new() { Name = "db" }, Caller.Self, default)).Results);
            await FailsAsync(
                ErrorCode.Invalid,
                Services.Mirrors.EnableAsync(new() { Name = "db", EverySeconds = double.NaN }, Caller.Self, default)
            );
        });

    [Fact]
    public void ANamespaceIsMadeOnceAndKeepsWhatAChangeLeavesOut() =>
        _world.Run(async () =>
        {
            NamespaceService namespaces = Services.Namespaces;
            var create = new CreateNamespaceRequest
            {
                Namespace = "fast/shop",
                MaxSize = 1 << 30,
                MaxVolumes = 2,
            };
            Assert.Equal(
                await namespaces.CreateAsync(create, Caller.Self, default),
                await namespaces.CreateAsync(create, Caller.Self, default)
            );

            Namespace after = await namespaces.SetAsync(
                new() { Namespace = "fast/shop", MaxSize = -1 },
                Caller.Self,
                default
            );
            Assert.Equal((null, 2), (after.MaxSize, after.MaxVolumes));
            await FailsAsync(ErrorCode.Exists, namespaces.CreateAsync(create, Caller.Self, default));
            await FailsAsync(
                ErrorCode.Invalid,
                namespaces.SetAsync(new() { Namespace = "fast/shop", MaxSize = -2 }, Caller.Self, default)
            );
            Assert.Equal(
                [after],
                (await namespaces.ListAsync(new() { Pool = "fast" }, Caller.Self, default)).Namespaces
            );
        });

    [Fact]
    public void LimitsThatMakeNoSenseAreRefusedAndChangeNothing() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("fast/disk", 7);
            await new Guarantees(_world.Store, 2).SetCapacityAsync(1000);
            VolumeQos before = await Services.Qos.SetAsync(
                new() { Volume = "fast/disk", MinIops = 50 },
                Caller.Self,
                default
            );
            Rate[] rates =
            [
                new() { PerSecond = -1 },
                new() { PerSecond = 59 },
                new() { PerSecond = 100, Burst = 200 },
                new()
                {
                    PerSecond = 100,
                    Burst = 200,
                    BurstSeconds = 0.0001,
                },
                new()
                {
                    PerSecond = 100,
                    Burst = 200,
                    BurstSeconds = double.NaN,
                },
                new()
                {
                    PerSecond = 100,
                    Burst = 200,
                    BurstSeconds = 1e300,
                },
            ];
            foreach (Rate rate in rates)
            {
                var request = new SetVolumeQosRequest
                {
                    Volume = "fast/disk",
                    MinIops = 60,
                    Limits = new() { Iops = rate },
                };
                await FailsAsync(ErrorCode.Invalid, Services.Qos.SetAsync(request, Caller.Self, default));
            }

            await FailsAsync(
                ErrorCode.Invalid,
                Services.Qos.SetAsync(new() { Volume = "fast/disk", MinIops = -1 }, Caller.Self, default)
            );
            await FailsAsync(
                ErrorCode.Full,
                Services.Qos.SetAsync(new() { Volume = "fast/disk", MinIops = 1001 }, Caller.Self, default)
            );
            Assert.Equal(50, before.MinIops);
            Assert.Equal(before, await Services.Qos.GetAsync(new() { Volume = "fast/disk" }, Caller.Self, default));
        });
}
