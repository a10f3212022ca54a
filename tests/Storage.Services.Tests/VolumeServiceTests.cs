using Google.Protobuf;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Changes of volumes through the services: repeated, interrupted, and by identifier.</summary>
public sealed class VolumeServiceTests
{
    private static readonly Caller s_self = Caller.Self;
    private readonly VolumeWorld _world = new();

    private ClusterServices Services => field ??= _world.NewServices();

    [Fact]
    public void ThePoolsToListAreThoseInWhichTheCallerMayRead() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("a");
            Assert.Equal(["fast"], await Services.Volumes.ListPoolsAsync(tenant, default));
            Assert.Equal(["fast", "pool", "slow"], await Services.Volumes.ListPoolsAsync(s_self, default));
        });

    [Fact]
    public void WhoPutsAVolumeIntoAPoolOfS3IsWarned() =>
        _world.Run(async () =>
        {
            _world.Cluster.Monitor.EditPool(3, pool => pool with { Application = "object" });
            await Services.Context.Client.ConfirmMapAsync();
            var warnings = new List<string>();
            Caller caller = s_self with { Warn = warnings.Add };
            await Services.Volumes.CreateAsync(new() { Volume = "pool/a", Size = 4096 }, caller, default);
            await SnapshotAsync("pool/a@one");
            Assert.Empty(warnings);

            await Services.Volumes.CreateAsync(new() { Volume = "slow/b", Size = 4096 }, caller, default);
            await Services.Clones.CreateAsync(new() { Snapshot = "pool/a@one", Volume = "slow/c" }, caller, default);

            Assert.Equal(2, warnings.Count);
            Assert.All(warnings, text =>
                Assert.StartsWith("pool slow is not for volumes", text, StringComparison.Ordinal)
            );
        });

    [Fact]
    public void ARepeatedCreationIsTheSameVolumeAndAnyDifferenceIsAConflict() =>
        _world.Run(async () =>
        {
            var request = new CreateVolumeRequest
            {
                Volume = "pool/a",
                Size = 4096,
                Metadata = { ["claim"] = "7" },
            };
            Volume made = await Services.Volumes.CreateAsync(request, s_self, default);
            Assert.Equal(made, await Services.Volumes.CreateAsync(request, s_self, default));
            Assert.Equal(made, await GetAsync("pool/a"));

            Action<CreateVolumeRequest>[] differences =
            [
                other => other.Size++,
                other => other.ObjectOrder = 20,
                other => other.Metadata["claim"] = "8",
                other => other.Metadata["more"] = "",
                other => other.Exclusive = true,
            ];
            foreach (Action<CreateVolumeRequest> change in differences)
            {
                CreateVolumeRequest other = request.Clone();
                change(other);
                await FailsAsync(ErrorCode.Exists, Services.Volumes.CreateAsync(other, s_self, default));
            }

            (request.ObjectOrder, request.IfNotExists) = (20, true);
            Assert.Equal(made, await Services.Volumes.CreateAsync(request, s_self, default));
        });

    [Fact]
    public void ARepeatedCloneIsTheSameOnlyIfItsSnapshotIs() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            Volume snapshot = await SnapshotAsync("pool/a@one");
            Assert.Equal(snapshot, await SnapshotAsync("pool/a@one"));
            await SnapshotAsync("pool/a@two");
            Volume clone = await CloneAsync("pool/a@one", "fast/b");
            Assert.Equal(clone, await CloneAsync($"id:{snapshot.Uuid}@one", "fast/b"));
            await FailsAsync(ErrorCode.Exists, CloneAsync("pool/a@two", "fast/b"));
            await FailsAsync(
                ErrorCode.Exists,
                Services.Volumes.CreateAsync(
                    new()
                    {
                        Volume = "fast/b",
                        Size = clone.Size,
                        ObjectOrder = 16,
                    },
                    s_self,
                    default
                )
            );

            await Services.Snapshots.RemoveAsync(new() { Snapshot = "pool/a@one" }, s_self, default);
            Assert.Equal(clone, await CloneAsync("pool/a@one", "fast/b"));
            await FailsAsync(ErrorCode.NotFound, CloneAsync("pool/a@never", "fast/b"));
            await SnapshotAsync("pool/a@one");
            await FailsAsync(ErrorCode.Exists, CloneAsync("pool/a@one", "fast/b"));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AVolumeHasItsMetadataWheneverItHasItsName(bool isClone) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            await SnapshotAsync("pool/a@s");
            await AfterEachStepAsync(
                _ => Task.CompletedTask,
                (services, name) =>
                    isClone
                        ? services.Clones.CreateAsync(
                            new()
                            {
                                Snapshot = "pool/a@s",
                                Volume = name,
                                Metadata = { ["k"] = name },
                            },
                            s_self,
                            default
                        )
                        : services.Volumes.CreateAsync(
                            new()
                            {
                                Volume = name,
                                Size = 1,
                                Metadata = { ["k"] = name },
                            },
                            s_self,
                            default
                        ),
                async name =>
                    Assert.Equal(
                        name,
                        (await Services.VolumeMetadata.ListAsync(new() { Volume = name }, s_self, default)).Metadata[
                            "k"
                        ]
                    )
            );
        });

    [Fact]
    public void AnInterruptedRenamingRestoreOrRemovalCanBeRepeated() =>
        _world.Run(async () =>
        {
            await AfterEachStepAsync(
                name => _world.CreateAsync(name, 7),
                (services, name) =>
                    services.Volumes.RenameAsync(new() { Volume = name, NewName = name + "x" }, s_self, default),
                async name => Assert.Equal(7, await _world.ReadAsync(name + "x"))
            );
            await AfterEachStepAsync(
                async name =>
                {
                    await _world.CreateAsync(name, 8);
                    await Services.Volumes.RemoveAsync(new() { Volume = name }, s_self, default);
                },
                (services, name) =>
                    services.Trash.RestoreAsync(new() { Volume = name, NewName = name + "y" }, s_self, default),
                async name => Assert.Equal(8, await _world.ReadAsync(name + "y"))
            );
            await AfterEachStepAsync(
                name => _world.CreateAsync(name, 9),
                (services, name) => services.Volumes.RemoveAsync(new() { Volume = name, Now = true }, s_self, default),
                name => FailsAsync(ErrorCode.NotFound, GetAsync(name))
            );
        });

    [Fact]
    public void AMistypedNameDoesNotPassForARepeatedRenamingOrRestore() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            await Services.Volumes.RenameAsync(new() { Volume = "pool/a", NewName = "b" }, s_self, default);
            await FailsAsync(
                ErrorCode.NotFound,
                Services.Volumes.RenameAsync(new() { Volume = "pool/typo", NewName = "b" }, s_self, default)
            );
            await FailsAsync(
                ErrorCode.NotFound,
                Services.Trash.RestoreAsync(new() { Volume = "pool/b" }, s_self, default)
            );
            await FailsAsync(
                ErrorCode.NotFound,
                Services.Volumes.RenameAsync(
                    new()
                    {
                        Volume = "pool/a",
                        NewName = "b",
                        MustExist = true,
                    },
                    s_self,
                    default
                )
            );
        });

    [Fact]
    public void NamesakesInTheTrashAreNamedAsRequestsTakeThem() =>
        _world.Run(async () =>
        {
            foreach (long number in (long[])[7, 8])
            {
                await _world.CreateAsync("fast/a", number);
                await Services.Volumes.RemoveAsync(new() { Volume = "fast/a" }, s_self, default);
            }

            ServiceException refusal = await Assert.ThrowsAsync<ServiceException>(() => RestoreAsync("fast/a"));
            await RestoreAsync(refusal.Message.Split('(', ',')[1]);
            Assert.Equal(8, await _world.ReadAsync("fast/a"));

            Task RestoreAsync(string name) => Services.Trash.RestoreAsync(new() { Volume = name }, s_self, default);
        });

    [Fact]
    public void AMovedVolumeSaysSoUntilItNeedsItsOldPoolNoMore() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            var target = VolumeWorld.Name("fast/a");
            var moved = await _world.Store.Mover.RelocateAsync(
                await _world.Store.GetAsync(VolumeWorld.Name("a")),
                target,
                default
            );
            Assert.True((await GetAsync("fast/a")).MoveUnfinished);
            await _world.Store.Flattener.FlattenAsync(moved, null, default);
            Assert.False((await GetAsync("fast/a")).MoveUnfinished);
        });

    [Fact]
    public void AnIdentifierFollowsItsVolumeAndNeverHitsTheNextOwnerOfTheName() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            string id = "id:" + (await GetAsync("pool/a")).Uuid;
            for (int i = 0; i < 2; i++)
            {
                Volume renamed = await Services.Volumes.RenameAsync(
                    new() { Volume = id, NewName = "b" },
                    s_self,
                    default
                );
                Assert.Equal("pool/b", renamed.FullName);
            }

            Assert.NotNull((await Services.Volumes.RemoveAsync(new() { Volume = id }, s_self, default)).Trashed);
            await _world.CreateAsync("b", 8);
            await Services.Volumes.RemoveAsync(new() { Volume = id, Now = true }, s_self, default);
            await FailsAsync(ErrorCode.NotFound, GetAsync(id));
            for (int i = 0; i < 2; i++)
            {
                await Services.Trash.RestoreAsync(new() { Volume = id, NewName = "c" }, s_self, default);
            }

            Assert.Empty((await Services.Trash.PurgeAsync(new() { Volume = id }, s_self, default)).Purged);
            Assert.Equal((8, 7), (await _world.ReadAsync("b"), await _world.ReadAsync("c")));
        });

    [Fact]
    public void ARemovalByIdentifierSparesAVolumeThatTakesTheNameMeanwhile() =>
        _world.Run(async () =>
        {
            for (int step = 0; step < 6; step++)
            {
                string name = $"pool/a{step}";
                await _world.CreateAsync(name, 7);
                var request = new RemoveVolumeRequest { Volume = "id:" + (await GetAsync(name)).Uuid, Now = true };
                (bool wasSuspended, _) = await _world.SuspendAsync(
                    step,
                    store => ServiceWorld.On(store).Volumes.RemoveAsync(request, s_self, default),
                    async () =>
                    {
                        await _world.Store.RenameAsync(VolumeWorld.Name(name), VolumeWorld.Name(name + "x"));
                        await _world.CreateAsync(name, 8);
                    }
                );
                Assert.True(wasSuspended);
                Assert.Equal(8, await _world.ReadAsync(name));
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AShrinkOrRenamingByIdentifierSparesAVolumeThatTakesTheNameMeanwhile(bool shrinks) =>
        _world.Run(async () =>
        {
            for (int step = 0; step < 8; step++)
            {
                string name = $"pool/a{step}";
                await _world.CreateAsync(name, 7);
                string id = "id:" + (await GetAsync(name)).Uuid;
                await _world.SuspendAsync(
                    step,
                    store =>
                        shrinks
                            ? ServiceWorld
                                .On(store)
                                .Volumes.ResizeAsync(
                                    new()
                                    {
                                        Volume = id,
                                        Size = 0,
                                        AllowShrink = true,
                                    },
                                    s_self,
                                    default
                                )
                            : ServiceWorld
                                .On(store)
                                .Volumes.RenameAsync(new() { Volume = id, NewName = name + "y" }, s_self, default),
                    async () =>
                    {
                        await _world.Store.RenameAsync(VolumeWorld.Name(name), VolumeWorld.Name(name + "x"));
                        await _world.CreateAsync(name, 8);
                    }
                );
                Assert.Equal(8, await _world.ReadAsync(name));
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ARepeatedRemovalOrPurgeByIdentifierLeavesNoName(bool isInTrash) =>
        _world.Run(async () =>
        {
            string id = "";
            await AfterEachStepAsync(
                async name =>
                {
                    await _world.CreateAsync(name, 9);
                    id = "id:" + (await GetAsync(name)).Uuid;
                    if (isInTrash)
                    {
                        await Services.Volumes.RemoveAsync(new() { Volume = id }, s_self, default);
                    }
                },
                (services, _) =>
                    isInTrash
                        ? services.Trash.PurgeAsync(new() { Volume = id }, s_self, default)
                        : services.Volumes.RemoveAsync(new() { Volume = id, Now = true }, s_self, default),
                async _ =>
                {
                    Assert.Empty(await _world.Store.ListAsync("pool"));
                    Assert.Empty(await _world.Store.Trash.ListTrashAsync("pool"));
                }
            );
        });

    [Fact]
    public void ARestoreThatItsRepeatOvertakesGivesTheSameVolume() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            await Services.Volumes.RemoveAsync(new() { Volume = "pool/a" }, s_self, default);
            var request = new RestoreFromTrashRequest { Volume = "pool/a" };
            (bool wasSuspended, Task first) = await _world.SuspendAsync(
                2,
                store => ServiceWorld.On(store).Trash.RestoreAsync(request, s_self, default),
                () => Services.Trash.RestoreAsync(request, s_self, default)
            );
            Assert.True(wasSuspended);
            Assert.Equal(await GetAsync("pool/a"), await (Task<Volume>)first);
        });

    [Fact]
    public void ACallerWhoHangsUpAtAnyStepLeavesNoLockBehind() =>
        _world.Run(async () =>
        {
            bool hasEnded = false;
            for (int step = 0; !hasEnded; step++)
            {
                var request = new RenameVolumeRequest { Volume = $"pool/a{step}", NewName = $"b{step}" };
                await _world.CreateAsync(request.Volume, 7);
                Block.VolumeInfo volume = await _world.Store.GetAsync(VolumeWorld.Name(request.Volume));
                hasEnded = await _world.EndsBeforeHangUpAsync(step, (services, left) =>
                    services.Volumes.RenameAsync(request, s_self, left)
                );
                Assert.Null((await new Volumes.VolumeLockSteps(_world.Store.Client, volume).ReadAsync(default)).Lock);
            }
        });

    [Fact]
    public void AReaderMayCloneAsOftenAsTheParentsNoteAllows() =>
        _world.Run(async () =>
        {
            Caller stranger = await _world.AddTenantAsync("shop");
            Caller reader = _world.AddCaller("reader", "volumes r pool=pool, volumes rw pool=fast namespace=shop");
            await _world.CreateAsync("golden", 7);
            await SnapshotAsync("pool/golden@v1");
            await FailsAsync(ErrorCode.NotPermitted, CloneAsAsync(reader, "a"));

            var warnings = new List<string>();
            foreach (string most in (string[])["yes", "10001", "0", "1"])
            {
                var allow = new ChangeVolumeMetadataRequest
                {
                    Volume = "pool/golden",
                    Set = { ["readers_may_clone"] = most },
                };
                await Services.VolumeMetadata.ChangeAsync(allow, s_self with { Warn = warnings.Add }, default);
            }

            Assert.Equal(2, warnings.Count(text => text.Contains("from 1 to 10000", StringComparison.Ordinal)));
            await FailsAsync(ErrorCode.NotPermitted, CloneAsAsync(stranger, "a"));
            Assert.Equal(await CloneAsAsync(reader, "a"), await CloneAsAsync(reader, "a"));
            Assert.Equal(7, await _world.ReadAsync("fast/shop/a"));
            await FailsAsync(ErrorCode.Full, CloneAsAsync(reader, "b"));
            await Services.Volumes.RemoveAsync(new() { Volume = "fast/shop/a", Now = true }, reader, default);
            await CloneAsAsync(reader, "b");

            Task<Volume> CloneAsAsync(Caller who, string name) =>
                Services.Clones.CreateAsync(
                    new() { Snapshot = "pool/golden@v1", Volume = "fast/shop/" + name },
                    who,
                    default
                );
        });

    [Fact]
    public void LimitsCanBeSetByIdentifier() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            var request = new SetVolumeQosRequest { Volume = "id:" + (await GetAsync("pool/a")).Uuid, IopsSize = 8192 };
            VolumeQos qos = await Services.Qos.SetAsync(request, s_self, default);
            Assert.Equal(("pool/a", 8192), (qos.Volume, qos.IopsSize));
        });

    [Fact]
    public void ClonesOutliveTheVolumeThatTheyWereMadeOf() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            await SnapshotAsync("pool/a@s");
            await CloneAsync("pool/a@s", "fast/b");
            var request = new RemoveVolumeRequest { Volume = "pool/a", Now = true };
            await FailsAsync(ErrorCode.HasSnapshots, Services.Volumes.RemoveAsync(request, s_self, default));
            request.WithSnapshots = true;
            await Services.Volumes.RemoveAsync(request, s_self, default);
            await Services.Volumes.RemoveAsync(request, s_self, default);
            await Services.Snapshots.RemoveAsync(new() { Snapshot = "pool/a@s" }, s_self, default);
            Volume clone = await GetAsync("fast/b");
            Assert.Equal(("pool/a@s", true, 7), (clone.Parent, clone.ParentRemoved, await _world.ReadAsync("fast/b")));
            request.MustExist = true;
            await FailsAsync(ErrorCode.NotFound, Services.Volumes.RemoveAsync(request, s_self, default));
        });

    [Fact]
    public void ValuesOutOfRangeAreRefusedAndChangeNothing() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 7);
            VolumeService volumes = Services.Volumes;
            Volume before = await GetAsync("pool/a");
            var many = Enumerable.Range(0, 129).ToDictionary(number => $"{number}", _ => "");
            Task[] calls =
            [
                volumes.CreateAsync(new() { Volume = "pool/b", Size = -1 }, s_self, default),
                volumes.CreateAsync(
                    new()
                    {
                        Volume = "pool/b",
                        Size = 1,
                        ObjectOrder = 64,
                    },
                    s_self,
                    default
                ),
                volumes.CreateAsync(
                    new()
                    {
                        Volume = "pool/b",
                        Size = 1,
                        Passphrase = ByteString.Empty,
                    },
                    s_self,
                    default
                ),
                volumes.CreateAsync(
                    new()
                    {
                        Volume = "pool/b",
                        Size = 1,
                        Metadata = { many },
                    },
                    s_self,
                    default
                ),
                volumes.CreateAsync(new() { Volume = "pool/b@s" }, s_self, default),
                volumes.CreateAsync(new() { Volume = "id:" + before.Uuid }, s_self, default),
                volumes.ResizeAsync(new() { Volume = "pool/a", Size = long.MaxValue }, s_self, default),
                volumes.ResizeAsync(new() { Volume = "pool/a", AllowShrink = true }, s_self, default),
                volumes.CreateAsync(new() { Volume = "pool/b" }, s_self, default),
                volumes.RenameAsync(new() { Volume = "pool/a" }, s_self, default),
                volumes.RenameAsync(new() { Volume = "pool/a", NewName = "fast/a" }, s_self, default),
                volumes.RemoveAsync(new() { Volume = "pool/a", KeepSeconds = double.NaN }, s_self, default),
                volumes.RemoveAsync(new() { Volume = "id:1234" }, s_self, default),
                volumes.ListAsync(new() { Pool = "pool", Namespace = ".trash" }, s_self, default),
                volumes.ListAsync(new() { Pool = "pool", PageSize = -1 }, s_self, default),
                volumes.ListAsync(new() { Pool = "pool", PageToken = "?" }, s_self, default),
                Services.Snapshots.RemoveAsync(new() { Snapshot = "pool/a" }, s_self, default),
                Services.VolumeMetadata.ChangeAsync(
                    new()
                    {
                        Volume = "pool/a",
                        Set = { ["k"] = "" },
                        Remove = { "k" },
                    },
                    s_self,
                    default
                ),
            ];
            foreach (Task call in calls)
            {
                await FailsAsync(ErrorCode.Invalid, call);
            }

            await FailsAsync(
                ErrorCode.Refused,
                volumes.ResizeAsync(new() { Volume = "pool/a", Size = 1 }, s_self, default)
            );
            Assert.Equal([before], (await volumes.ListAsync(new() { Pool = "pool" }, s_self, default)).Volumes);
        });

    // Kills a request after each of its steps, and repeats it in another process. The last round repeats a whole one.
    private async Task AfterEachStepAsync(
        Func<string, Task> prepare,
        Func<ClusterServices, string, Task> request,
        Func<string, Task> check
    )
    {
        bool hasEnded = false;
        for (int steps = 0; !hasEnded; steps++)
        {
            string name = "pool/" + _world.Store.NewId() + "v";
            await prepare(name);
            Exception? death = await Record.ExceptionAsync(() => request(_world.NewServices(steps), name));
            hasEnded = death is null;
            Assert.True(death is null or ObjectDisposedException, death?.ToString());
            await request(Services, name);
            await check(name);
        }
    }

    private Task<Volume> GetAsync(string name) => Services.Volumes.GetAsync(new() { Volume = name }, s_self, default);

    private Task<Volume> SnapshotAsync(string name) =>
        Services.Snapshots.CreateAsync(new() { Snapshot = name }, s_self, default);

    private Task<Volume> CloneAsync(string snapshot, string name) =>
        Services.Clones.CreateAsync(new() { Snapshot = snapshot, Volume = name }, s_self, default);
}
