using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Pages, and what tenants see of each other's volumes.</summary>
public sealed class VolumeListTests
{
    private static readonly Caller s_self = Caller.Self;
    private readonly VolumeWorld _world = new();

    private ClusterServices Services => field ??= _world.NewServices();

    [Fact]
    public void APrefixChoosesNamesAndParentsAreNamedToThoseWhoMayReadThem() =>
        _world.Run(async () =>
        {
            await _world.AddTenantAsync("vm-1-a");
            foreach (string name in (string[])["fast/base", "fast/vm-1-x", "fast/vm-10-x", "fast/vm-1-a/base"])
            {
                await CreateAsync(name);
            }

            await Services.Snapshots.CreateAsync(new() { Snapshot = "fast/base@s" }, s_self, default);
            foreach (string name in (string[])["fast/vm-1-y", "fast/vm-1-z", "fast/vm-1-a/vm-1-x"])
            {
                await Services.Clones.CreateAsync(new() { Snapshot = "fast/base@s", Volume = name }, s_self, default);
            }

            Caller tenant = _world.AddCaller("reader", "volumes r pool=fast namespace=vm-1-a");
            Assert.Equal(
                ["fast/vm-1-x ", "fast/vm-1-y fast/base@s", "fast/vm-1-z fast/base@s"],
                await ListAsync("", "vm-1-", s_self)
            );
            Assert.Equal(["fast/vm-1-a/vm-1-x fast/base@s"], await ListAsync("vm-1-a", "vm-", s_self));
            Assert.Equal(["fast/vm-1-a/vm-1-x "], await ListAsync("vm-1-a", "vm-", tenant));
            await FailsAsync(ErrorCode.NotPermitted, ListAsync("", "vm-1-", tenant));
            await FailsAsync(ErrorCode.Invalid, ListAsync("", "vm-1-a/", s_self));

            async Task<string[]> ListAsync(string inside, string prefix, Caller caller)
            {
                List<VolumeList> pages = await Pages.AllAsync(
                    token =>
                        Services.Volumes.ListAsync(
                            new()
                            {
                                Pool = "fast",
                                Namespace = inside,
                                NamePrefix = prefix,
                                FindParents = true,
                                PageSize = 2,
                                PageToken = token,
                            },
                            caller,
                            default
                        ),
                    page => page.NextPageToken
                );
                return [.. pages.SelectMany(page => page.Volumes).Select(one => $"{one.FullName} {one.Parent}")];
            }
        });

    [Fact]
    public void PagesOfAnySizeListExactlyWhatTheCallerMayRead() =>
        _world.Run(async () =>
        {
            foreach (string inside in (string[])["a", "a-b", "b"])
            {
                await _world.AddTenantAsync(inside);
            }

            string[] all = ["fast/0", "fast/a-b/1", "fast/a-b/2", "fast/a/1", "fast/a/2", "fast/b/1", "fast/z"];
            foreach (string name in all)
            {
                await CreateAsync(name);
                await Services.Volumes.RemoveAsync(new() { Volume = name }, s_self, default);
                await CreateAsync(name);
            }

            Caller both = _world.AddCaller(
                "both",
                "volumes r pool=fast namespace=a, volumes r pool=fast namespace=a-b, volumes r pool=slow namespace=b"
            );
            foreach ((Caller caller, string[] expected) in ((Caller, string[])[])[(s_self, all), (both, all[1..5])])
            {
                for (int size = 1; size <= 5; size++)
                {
                    List<VolumeList> pages = await Pages.AllAsync(
                        token =>
                            Services.Volumes.ListAsync(
                                new()
                                {
                                    Pool = "fast",
                                    PageSize = size,
                                    PageToken = token,
                                },
                                caller,
                                default
                            ),
                        page => page.NextPageToken
                    );
                    Assert.Equal(expected, pages.SelectMany(page => page.Volumes).Select(one => one.FullName));
                    Assert.All(pages[..^1], page => Assert.Equal(size, page.Volumes.Count));
                    List<TrashList> trash = await Pages.AllAsync(
                        token =>
                            Services.Trash.ListAsync(
                                new()
                                {
                                    Pool = "fast",
                                    PageSize = size,
                                    PageToken = token,
                                },
                                caller,
                                default
                            ),
                        page => page.NextPageToken
                    );
                    Assert.Equal(
                        expected,
                        trash.SelectMany(page => page.Volumes).Select(one => one.FullName).Order(StringComparer.Ordinal)
                    );
                }
            }

            List<VolumeSpace> space = await Services
                .VolumeUsage.MeasureAsync(new() { Pool = "fast" }, both, default)
                .ToListAsync();
            Assert.Equal(all[1..5], space[..4].Select(one => one.FullName));
            Assert.Equal(all[1..5], space[4..].Select(one => one.HeldFor).Order(StringComparer.Ordinal));
        });

    [Fact]
    public void APageReadsOnlyItsOwnVolumes() =>
        _world.Run(async () =>
        {
            for (int i = 0; i < 20; i++)
            {
                await CreateAsync($"pool/{i}");
            }

            // The process is killed if it takes more steps than one for the directory and one for each header.
            VolumeList page = await _world
                .NewServices(steps: 3)
                .Volumes.ListAsync(
                    new()
                    {
                        Pool = "pool",
                        PageSize = 2,
                        PageToken = Pages.TokenOf("5"),
                    },
                    s_self,
                    default
                );
            Assert.Equal(["6", "7"], page.Volumes.Select(volume => volume.Name));
        });

    [Fact]
    public void SnapshotsClonesAndMetadataComeInPages() =>
        _world.Run(async () =>
        {
            await CreateAsync("pool/a");
            string[] names = ["x", "y", "z"];
            foreach (string name in names)
            {
                await Services.Snapshots.CreateAsync(new() { Snapshot = "pool/a@" + name }, s_self, default);
                await Services.Clones.CreateAsync(
                    new() { Snapshot = "pool/a@" + name, Volume = "pool/" + name },
                    s_self,
                    default
                );
                await Services.VolumeMetadata.ChangeAsync(
                    new() { Volume = "pool/a", Set = { [name] = "v", ["old" + name] = "v" } },
                    s_self,
                    default
                );
                await Services.VolumeMetadata.ChangeAsync(
                    new() { Volume = "pool/a", Remove = { "old" + name } },
                    s_self,
                    default
                );
            }

            List<SnapshotList> snapshots = await Pages.AllAsync(
                token =>
                    Services.Snapshots.ListAsync(
                        new()
                        {
                            Volume = "pool/a",
                            PageSize = 2,
                            PageToken = token,
                        },
                        s_self,
                        default
                    ),
                page => page.NextPageToken
            );
            List<CloneList> clones = await Pages.AllAsync(
                token =>
                    Services.Clones.ListAsync(
                        new()
                        {
                            Volume = "pool/a",
                            PageSize = 2,
                            PageToken = token,
                        },
                        s_self,
                        default
                    ),
                page => page.NextPageToken
            );
            List<VolumeMetadataList> notes = await Pages.AllAsync(
                token =>
                    Services.VolumeMetadata.ListAsync(
                        new()
                        {
                            Volume = "pool/a",
                            PageSize = 2,
                            PageToken = token,
                        },
                        s_self,
                        default
                    ),
                page => page.NextPageToken
            );
            Assert.Equal(["xy", "z"], snapshots.Select(page => string.Concat(page.Snapshots.Select(one => one.Name))));
            Assert.Equal(["xy", "z"], clones.Select(page => string.Concat(page.Clones.Select(one => one.Name))));
            Assert.Equal(["xy", "z"], notes.Select(page => string.Concat(page.Metadata.Keys)));
        });

    [Fact]
    public void ATenantCanNeitherReadNorChangeAnothersVolume() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("mine");
            await _world.AddTenantAsync("other");
            Caller reader = _world.AddCaller(
                "reader",
                "volumes r pool=fast namespace=other, volumes rw pool=fast namespace=mine"
            );
            const string Mine = "fast/mine/a",
                Other = "fast/other/a";
            foreach (string name in (string[])[Mine, Other, Mine + "gone", Other + "gone"])
            {
                await CreateAsync(name);
                await Services.Snapshots.CreateAsync(new() { Snapshot = name + "@s" }, s_self, default);
            }

            foreach (string name in (string[])[Mine, Other])
            {
                await Services.Volumes.RemoveAsync(
                    new() { Volume = name + "gone", WithSnapshots = true },
                    s_self,
                    default
                );
            }

            Func<Caller, Task>[] reads =
            [
                who => Services.Volumes.GetAsync(new() { Volume = Other }, who, default),
                who => Services.Volumes.ListAsync(new() { Pool = "fast", Namespace = "other" }, who, default),
                who => Services.Snapshots.ListAsync(new() { Volume = Other }, who, default),
                who => Services.Clones.ListAsync(new() { Volume = Other }, who, default),
                who => Services.VolumeMetadata.ListAsync(new() { Volume = Other }, who, default),
                who => Services.Openers.GetLockAsync(new() { Volume = Other }, who, default),
                who =>
                    Services
                        .VolumeUsage.MeasureAsync(new() { Volumes = { Mine, Other } }, who, default)
                        .ToListAsync()
                        .AsTask(),
                who =>
                    Services.Ranges.ListAllocatedAsync(new() { Volume = Other }, who, default).ToListAsync().AsTask(),
                who =>
                    Services
                        .Ranges.ListChangedAsync(new() { Volume = Other, Since = "s" }, who, default)
                        .ToListAsync()
                        .AsTask(),
            ];
            Func<Caller, Task>[] changes =
            [
                who => Services.Volumes.CreateAsync(new() { Volume = Other + "2" }, who, default),
                who => Services.Volumes.ResizeAsync(new() { Volume = Other, Size = 1 << 20 }, who, default),
                who => Services.Volumes.RenameAsync(new() { Volume = Other, NewName = Mine + "2" }, who, default),
                who => Services.Volumes.RenameAsync(new() { Volume = Mine, NewName = Other + "2" }, who, default),
                who => Services.Volumes.RemoveAsync(new() { Volume = Other }, who, default),
                who => Services.Snapshots.CreateAsync(new() { Snapshot = Other + "@t" }, who, default),
                who => Services.Snapshots.RemoveAsync(new() { Snapshot = Other + "@s" }, who, default),
                who =>
                    Services.Clones.CreateAsync(new() { Snapshot = Other + "@s", Volume = Mine + "2" }, who, default),
                who =>
                    Services.Clones.CreateAsync(new() { Snapshot = Mine + "@s", Volume = Other + "2" }, who, default),
                who => Services.VolumeMetadata.ChangeAsync(new() { Volume = Other }, who, default),
                who => Services.Openers.BreakLockAsync(new() { Volume = Other }, who, default),
                who => Services.Openers.ReconnectAsync(new() { Volume = Other }, who, default),
                who => Services.Openers.DisconnectAsync(new() { Volume = Other }, who, default),
                who =>
                    Services.Trash.RestoreAsync(new() { Volume = Other + "gone", NewName = Mine + "2" }, who, default),
                who =>
                    Services.Trash.RestoreAsync(new() { Volume = Mine + "gone", NewName = Other + "2" }, who, default),
                who => Services.Trash.PurgeAsync(new() { Volume = Other + "gone" }, who, default),
                who => Services.Trash.PurgeExpiredAsync(new() { Pool = "fast" }, who, default),
                who => Services.Trash.PurgeExpiredAsync(new(), who, default),
                who => Services.Trash.ListAsync(new() { Pool = "slow" }, who, default),
                who => Services.VolumeUsage.ListTrafficAsync(new() { Pool = "slow" }, who, default),
                who => Services.VolumeUsage.GetCapacityAsync(new() { Pool = "fast" }, who, default),
            ];
            foreach (Func<Caller, Task> read in reads)
            {
                await FailsAsync(ErrorCode.NotPermitted, read(tenant));
                await read(reader);
            }

            foreach (Func<Caller, Task> change in changes)
            {
                await FailsAsync(ErrorCode.NotPermitted, change(tenant));
                await FailsAsync(ErrorCode.NotPermitted, change(reader));
            }

            // Identifiers tell nothing about what the caller may not read.
            string id = "id:" + (await Services.Volumes.GetAsync(new() { Volume = Other }, s_self, default)).Uuid;
            await FailsAsync(ErrorCode.NotFound, Services.Volumes.GetAsync(new() { Volume = id }, tenant, default));
            await Services.Volumes.RemoveAsync(new() { Volume = id, WithSnapshots = true }, tenant, default);
            await FailsAsync(
                ErrorCode.NotPermitted,
                Services.Volumes.RemoveAsync(new() { Volume = id }, reader, default)
            );
            TrashedVolume gone = Assert.Single(
                await _world.Store.Trash.FindAsync(VolumeWorld.Name(Other + "gone"), default)
            );
            var purge = new PurgeFromTrashRequest { Volume = "fast/" + gone.Id, MustExist = true };
            await FailsAsync(ErrorCode.NotFound, Services.Trash.PurgeAsync(purge, tenant, default));
            await FailsAsync(ErrorCode.NotPermitted, Services.Trash.PurgeAsync(purge, reader, default));
            Assert.Equal(Other, (await Services.Volumes.GetAsync(new() { Volume = id }, reader, default)).FullName);
        });

    [Fact]
    public void ResultsDoNotNameAnothersParentCloneOrNewPlace() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("mine");
            foreach (
                (string parent, string clone) in ((string, string)[])
                    [("slow/secret", "fast/mine/clone"), ("fast/mine/parent", "slow/secret2")]
            )
            {
                await CreateAsync(parent);
                await Services.Snapshots.CreateAsync(new() { Snapshot = parent + "@s" }, s_self, default);
                await Services.Clones.CreateAsync(new() { Snapshot = parent + "@s", Volume = clone }, s_self, default);
            }

            await CreateAsync("fast/mine/moved");
            await _world.Store.Mover.MoveAsync(VolumeWorld.Name("fast/mine/moved"), VolumeWorld.Name("slow/secret3"));
            foreach ((Caller caller, bool sees) in ((Caller, bool)[])[(s_self, true), (tenant, false)])
            {
                object[] results =
                [
                    await Services.Volumes.GetAsync(new() { Volume = "fast/mine/clone" }, caller, default),
                    await Services.Volumes.GetAsync(new() { Volume = "fast/mine/moved" }, caller, default),
                    await Services.Clones.ListAsync(new() { Volume = "fast/mine/parent" }, caller, default),
                ];
                Assert.All(results, one => Assert.Equal(sees, $"{one}".Contains("secret", StringComparison.Ordinal)));
            }

            await FailsAsync(
                ErrorCode.NotFound,
                Services
                    .Ranges.ListAllocatedAsync(new() { Volume = "fast/mine/moved" }, tenant, default)
                    .ToListAsync()
                    .AsTask()
            );
        });

    private Task<Volume> CreateAsync(string name) =>
        Services.Volumes.CreateAsync(new() { Volume = name, Size = 4096 }, s_self, default);
}
