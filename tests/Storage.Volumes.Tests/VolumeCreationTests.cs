using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Commands that create a volume are killed or overtaken at each step, and leave no header without a
/// name.</summary>
public sealed class VolumeCreationTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Theory]
    [InlineData("create", "create")]
    [InlineData("clone", "clone")]
    [InlineData("copy", "copy")]
    [InlineData("mirror", "mirror")]
    [InlineData("clone", "create")]
    [InlineData("create", "rename")]
    [InlineData("create", "move")]
    [InlineData("create", "untrash")]
    public void WhatAKilledCommandLeftGoesWhenItsNameIsGivenAgain(string killed, string next) =>
        _world.Run(async () =>
        {
            List<string> before = await BeginAsync();
            bool hasEnded = false;
            for (int steps = 0; !hasEnded && (steps < 40 || killed != "copy"); steps++)
            {
                if (next == "untrash")
                {
                    await MakeAsync(Store, "create");
                    await Store.Trash.TrashOrRemoveAsync(Name("fast/new"), TimeSpan.FromDays(1), withSnapshots: true);
                }

                hasEnded = await _world.EndsWithinAsync(steps, store => MakeAsync(store, killed));
                if (killed != next && (await Store.ListAsync("fast")).Count > 0)
                {
                    await _world.RemoveAsync("fast/new");
                }

                await IsRefusedAsync(MakeAsync(Store, next));
                await _world.RemoveAsync("fast/new");
                Assert.Equal(before, await StoredAsync());
            }
        });

    [Theory]
    [InlineData("create")]
    [InlineData("clone")]
    public void ACommandThatIsKilledWhileItCleansUpCanBeRepeatedToo(string command) =>
        _world.Run(async () =>
        {
            List<string> before = await BeginAsync();
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                await _world.KillBeforeAsync(EntersName, store => MakeAsync(store, command));
                Assert.Empty(await Store.ListAsync("fast"));
                Assert.Contains(await StoredAsync(), name =>
                    name.StartsWith("2 volume_header", StringComparison.Ordinal)
                );
                hasEnded = await _world.EndsWithinAsync(steps, store => MakeAsync(store, command));
                await IsRefusedAsync(MakeAsync(Store, command));
                await _world.RemoveAsync("fast/new");
                Assert.Equal(before, await StoredAsync());
            }
        });

    [Theory]
    [InlineData("create", false)]
    [InlineData("create", true)]
    [InlineData("clone", false)]
    [InlineData("clone", true)]
    public void ACommandThatIsOvertakenMakesAWholeVolumeOrLeavesNothing(string command, bool winnerIsRenamed) =>
        _world.Run(async () =>
        {
            List<string> before = await BeginAsync();
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                int made = 0;
                (wasSuspended, Task first) = await _world.SuspendAsync(
                    step,
                    store => MakeAsync(store, command),
                    async () =>
                    {
                        made += await IsRefusedAsync(MakeAsync(Store, command)) ? 0 : 1;
                        if (winnerIsRenamed)
                        {
                            await Store.RenameAsync(Name("fast/new"), Name("fast/renamed"));
                        }
                    }
                );
                made += await IsRefusedAsync(first) ? 0 : 1;
                IReadOnlyList<VolumeName> volumes = await Store.ListAsync("fast");
                Assert.NotEmpty(volumes);
                Assert.Equal(made, volumes.Count);
                foreach (VolumeName volume in volumes)
                {
                    Assert.Equal(command == "clone" ? 7 : 0, await _world.ReadAsync(volume.ToString()));
                    await _world.RemoveAsync(volume.ToString());
                }

                Assert.Equal(before, await StoredAsync());
            }
        });

    [Theory]
    [InlineData("create")]
    [InlineData("clone")]
    [InlineData("move")]
    public void ACommandThatIsInDoubtAboutTheNameSparesWhatWasWrittenUnderIt(string command) =>
        _world.Run(async () =>
        {
            await BeginAsync();
            await _world.CreateAsync("slow/old", 3);
            bool wasWritten = false;
            var client = new DoubtingClient(_world.Cluster.Client, async () =>
            {
                if (wasWritten || (await Store.ListAsync("fast")).Count == 0)
                {
                    return false;
                }

                await _world.WriteAsync("fast/new", 9);
                return wasWritten = true;
            });
            var doubting = new VolumeStore(client, _world.Cluster.Loop.TimeProvider, new Random(5));
            await Task.WhenAny(
                command == "move"
                    ? doubting.Mover.MoveAsync(Name("slow/old"), Name("fast/new")).AsTask()
                    : MakeAsync(doubting, command)
            );
            Assert.True(wasWritten);
            Assert.Equal(9, await _world.ReadAsync("fast/new"));
        });

    [Theory]
    [InlineData("create")]
    [InlineData("clone")]
    public void ACommandThatIsOvertakenLeavesNothingThoughATierGoesWhileItClearsUp(string command) =>
        _world.Run(async () =>
        {
            List<string> before = await BeginAsync();
            var client = new OvertakenClient(_world.Cluster.Client, () => MakeAsync(Store, "create"));
            var loser = new VolumeStore(client, _world.Cluster.Loop.TimeProvider, new Random(77));
            Assert.True(await IsRefusedAsync(MakeAsync(loser, command)));
            await _world.RemoveAsync("fast/new");
            Assert.Equal(before, await StoredAsync());
        });

    [Fact]
    public void ACloneByAUserWhoMayOnlyReadTheParentLeavesNothing() =>
        _world.Run(async () =>
        {
            List<string> before = await BeginAsync();
            string parent = (await Store.GetAsync(Name("golden"))).HeaderObject;
            VolumeStore reader = _world.NewStore(
                before: (name, operation) =>
                    name == parent && operation.IsWrite
                        ? Task.FromException(new ObjectOperationException(ResultCode.NotPermitted, "read only"))
                        : Task.CompletedTask
            );
            await Assert.ThrowsAsync<ObjectOperationException>(() => MakeAsync(reader, "clone"));
            Assert.Equal(before, await StoredAsync());
        });

    [Fact]
    public void AKilledCloneGoesWithItsParent() =>
        _world.Run(async () =>
        {
            await BeginAsync();
            await _world.KillBeforeAsync(EntersName, store => MakeAsync(store, "clone"));
            await _world.RemoveAsync("golden");
            Assert.Empty(await StoredAsync());
        });

    [Fact]
    public void AnUnfinishedCopyIsNotGivenToAMirrorAndCanBeRepeated() =>
        _world.Run(async () =>
        {
            await BeginAsync();
            await _world.KillBeforeAsync(
                (name, operation) => operation.DataLength > 0,
                store => MakeAsync(store, "copy")
            );
            var mark = new MirrorMark(1, false);
            VolumeInfo unfinished = await Store.GetAsync(Name("fast/new"));
            VolumeException refusal = await RefusalAsync(() =>
                Store.Mirrors.MarkAsync(unfinished, mark, default).AsTask()
            );
            Assert.Contains("repeat 'storage volume copy'", refusal.Message, StringComparison.Ordinal);
            await MakeAsync(Store, "copy");
            await Store.Mirrors.MarkAsync(await Store.GetAsync(Name("fast/new")), mark, default);
        });

    [Fact]
    public void AMirrorRemovesItsOwnUnfinishedCopyAndNoOtherUnfinishedVolume() =>
        _world.Run(async () =>
        {
            List<string> before = await BeginAsync();
            var own = new MirrorMark(7, true);
            var copy = new VolumeInfo(Name("fast/new"), "", 0, ObjectBytes, 22, 0, false) { Mirror = own };
            int spared = 0;
            for (int steps = 0; (await Store.ListAsync("fast")).Count == 0; steps++)
            {
                Assert.Equal(before, await StoredAsync());
                await _world.EndsWithinAsync(steps, store => store.Mirrors.CreateCopyAsync(copy, default).AsTask());
                await Store.Mirrors.RemoveUnfinishedCopyAsync(copy.Name, new MirrorMark(8, true), default);
                spared += (await StoredAsync()).Count > before.Count ? 1 : 0;
                await Store.Mirrors.RemoveUnfinishedCopyAsync(copy.Name, own, default);
            }

            Assert.True(spared > 1, "another mirror has removed the unfinished copy");
        });

    [Fact]
    public void CopiesThatAreMadeSideBySideShareTheirNewNamespace() =>
        _world.Run(async () =>
        {
            VolumeName[] names = [Name("fast/shop/a"), Name("fast/shop/b"), Name("fast/shop/c")];
            await Task.WhenAll(
                names.Select(name =>
                    Store.Mirrors.CreateCopyAsync(new(name, "", 0, ObjectBytes, 22, 0, false), default).AsTask()
                )
            );
            Assert.Equal(names, await Store.ListAsync("fast"));
        });

    private static bool EntersName(string name, ObjectOperation operation) =>
        name == VolumeObjects.Directory && HasStep(operation, OperationCode.RemoveOmap);

    private static async Task MakeAsync(VolumeStore store, string command)
    {
        VolumeName name = Name("fast/new");
        switch (command)
        {
            case "create":
                await store.CreateAsync(name, ObjectBytes);
                break;
            case "clone":
                await store.Clones.CloneAsync(Name("golden@s"), name);
                break;
            case "copy":
                await store.CopyAsync(Name("golden@s"), name);
                break;
            case "mirror":
                await store.Mirrors.CreateCopyAsync(new VolumeInfo(name, "", 0, ObjectBytes, 22, 0, false), default);
                break;
            case "rename":
                await store.CreateAsync(Name("fast/old"), ObjectBytes);
                await store.RenameAsync(Name("fast/old"), name);
                break;
            case "move":
                await store.CreateAsync(Name("slow/old"), ObjectBytes);
                await store.Mover.MoveAsync(Name("slow/old"), name);
                await store.RemoveAsync(Name("slow/old"));
                break;
            default:
                await store.Trash.RestoreAsync(Assert.Single(await store.Trash.ListTrashAsync("fast")));
                break;
        }
    }

    private async Task<List<string>> BeginAsync()
    {
        await _world.CreateAsync("golden", 7);
        await Store.CreateSnapshotAsync(Name("golden@s"));
        return await StoredAsync();
    }

    // Headers, object maps, the directories' keys, and the clones that headers name.
    private async Task<List<string>> StoredAsync()
    {
        var stored = new List<string>();
        foreach (long pool in (long[])[OsdCluster.Pool, 2, 3])
        {
            await foreach (ObjectId id in _world.Cluster.Client.EnumerateObjectsAsync(pool))
            {
                if (id.Snapshot != ObjectId.NoSnapshot || id.Name.StartsWith("volume_data", StringComparison.Ordinal))
                {
                    continue;
                }

                if (!DirectoryObjects.Contains(id.Name))
                {
                    stored.Add($"{pool} {id.Name}");
                }

                stored.AddRange(
                    (await Store.Client.ReadOmapAsync(pool, id.Name, "list", default)).Select(entry => entry.Key)
                );
            }
        }

        return [.. stored.Order(StringComparer.Ordinal)];
    }

    // Carries every operation out, and then asks whether its answer is lost.
    private sealed class DoubtingClient(IObjectClient client, Func<Task<bool>> isLost) : PassingClient(client)
    {
        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            OperationResult result = await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
            if (!await isLost())
            {
                return result;
            }

            result.Dispose();
            return OperationResult.Create(ResultCode.InDoubt);
        }
    }

    // Another command runs just before the header is written. From the refusal of the name on, each write meets the
    // removal of its tier: it is sent again if that is allowed, and else ends in doubt.
    private sealed class OvertakenClient(IObjectClient client, Func<Task> overtake) : PassingClient(client)
    {
        private bool _isOvertaken;
        private bool _isRefused;

        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            if (operation.IsWrite && _isRefused)
            {
                if (!context.IsRepeatable)
                {
                    return OperationResult.Create(ResultCode.InDoubt);
                }

                (await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation)).Dispose();
            }
            else if (operation.IsWrite && objectName != VolumeObjects.Directory && !_isOvertaken)
            {
                _isOvertaken = true;
                await overtake();
            }

            OperationResult result = await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
            _isRefused |= result.Result == ResultCode.GuardFailed;
            return result;
        }
    }
}
