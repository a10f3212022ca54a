using System.Globalization;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Gateways finish the changes of volumes that have stopped half-way, and name them until then.</summary>
public sealed class StoppedWorkTests
{
    private static readonly VolumeName s_snapshot = Name("disk@s");

    private readonly VolumeWorld _world = new();
    private readonly List<string> _log = [];
    private bool _isFull;

    private VolumeStore Store => _world.Store;

    [Fact]
    public void ARollbackThatFindsNoRoomSaysSoIsNamedAndIsFinishedWhenThereIsRoom() =>
        _world.Run(async () =>
        {
            await BeginAsync();
            _isFull = true;
            VolumeStore store = _world.NewStore(before: RefuseIfFull);
            var upkeep = new VolumeUpkeep(store, _log.Add);
            ObjectOperationException failure = await Assert.ThrowsAsync<ObjectOperationException>(() =>
                store.RollBackAsync(s_snapshot).AsTask()
            );
            Assert.Contains(
                "pool/disk is partly rolled back, and stays closed",
                failure.Message,
                StringComparison.Ordinal
            );

            await RunRoundsAsync(upkeep);
            Assert.Equal(
                "the rollback of pool/disk to s cannot be finished yet (no room)",
                Assert.Single(upkeep.Problems)
            );
            Assert.Equal(VolumeProblem.Interrupted, (await RefusalAsync(() => _world.ReadAsync("disk"))).Problem);

            _isFull = false;
            await RunRoundsAsync(upkeep);
            Assert.Empty(upkeep.Problems);
            Assert.Equal(1, await _world.ReadAsync("disk"));
            VolumeInfo info = await Store.GetAsync(s_snapshot);
            Assert.True(VolumeRollbacks.WasResumed(info, info.Snapshot!.Id));
        });

    [Fact]
    public void ARollbackThatIsAliveIsLeftAlone() =>
        _world.Run(async () =>
        {
            await BeginAsync();
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            Task rollback = _world
                .NewStore(before: (name, _) => WaitAsync(VolumeObjects.TryParseData(name, out ulong _) ? 60 : 0.2))
                .RollBackAsync(s_snapshot)
                .AsTask();
            while (!rollback.IsCompleted)
            {
                await upkeep.RunAsync(Assert.Fail);
                Assert.Empty(upkeep.Problems);
                await WaitAsync(5);
            }

            await rollback;
        });

    [Theory]
    [InlineData("rollback")]
    [InlineData("snapshot removal")]
    [InlineData("removal")]
    [InlineData("move")]
    [Trait("Length", "long")]
    public void WhereverACommandIsKilledItsVolumeEndsUpUsableOrGone(string command) =>
        _world.Run(async () =>
        {
            var upkeep = new VolumeUpkeep(Store, _log.Add);
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                await (command == "move" ? _world.CreateAsync("disk", 2) : BeginAsync());
                hasEnded = await _world.EndsWithinAsync(steps, store => command switch
                    {
                        "rollback" => store.RollBackAsync(s_snapshot).AsTask(),
                        "snapshot removal" => store.RemoveSnapshotAsync(s_snapshot).AsTask(),
                        "removal" => store.Removal.RemoveAsync(Name("disk"), true, null, default).AsTask(),
                        _ => store.Mover.MoveAsync(Name("disk"), Name("fast/disk")).AsTask(),
                    });
                await RunRoundsAsync(upkeep);
                foreach (ListedVolume left in await Store.Listing.ReadAsync("pool", "", default))
                {
                    if (command == "move" && upkeep.Problems.Count > 0)
                    {
                        await FollowAdviceAsync(upkeep);
                    }

                    // Only a name is left if a removal was killed before its last step.
                    Assert.Equal(left.Info is null ? 1 : 0, upkeep.Problems.Count);
                    Assert.All(left.Info?.Snapshots.All ?? [], one => Assert.Equal(SnapshotState.Ready, one.State));
                    Assert.InRange(left.Info is null ? 1 : await _world.ReadAsync("disk"), 1, 2);
                }

                foreach (VolumeName name in (await Store.ListAsync("fast")).Concat(await Store.ListAsync("pool")))
                {
                    await _world.RemoveAsync(name.ToString());
                }
            }

            Assert.NotEmpty(_log);
        });

    [Fact]
    [Trait("Length", "long")]
    public void NoGuestSeesAGroupPartlyRolledBackWhereverThatIsKilled() =>
        _world.Run(async () =>
        {
            string[] members = ["a", "b"];
            await _world.CreateAsync("a", 1);
            await _world.CreateAsync("b", 1);
            await Store.Groups.CreateGroupAsync(Name("both"), [Name("a"), Name("b")]);
            await Store.Groups.CreateGroupSnapshotAsync(Name("both@s"));
            var upkeep = new VolumeUpkeep(Store, _log.Add);
            (bool hasEnded, int named) = (false, 0);
            for (int steps = 0; !hasEnded; steps++)
            {
                await Task.WhenAll(members.Select(name => _world.WriteAsync(name, 2)));
                hasEnded = await _world.EndsWithinAsync(steps, store =>
                    store.Groups.RollBackGroupAsync(Name("both@s")).AsTask()
                );
                await RunRoundsAsync(upkeep);
                if (upkeep.Problems is [string problem])
                {
                    Assert.EndsWith("repeat the rollback of its group", problem, StringComparison.Ordinal);
                    await Store.Groups.RollBackGroupAsync(Name("both@s"));
                    named++;
                }

                Assert.Equal(await _world.ReadAsync("a"), await _world.ReadAsync("b"));
            }

            Assert.True(named > 0 && _log.Count > 0);
        });

    [Fact]
    public void AnImportThatHasStoppedIsNamedUntilItIsRemoved() =>
        _world.Run(async () =>
        {
            await Store.Import.CreateAsync(Name("disk"), ObjectBytes, 0, isShare: false, default);
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            await RunRoundsAsync(upkeep);
            Assert.StartsWith(
                "the filling of pool/disk has stopped",
                Assert.Single(upkeep.Problems),
                StringComparison.Ordinal
            );

            await _world.RemoveAsync("disk");
            await upkeep.RunAsync(Assert.Fail);
            Assert.Empty(upkeep.Problems);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AKilledShrinkIsNamedWheneverDataIsGoneAndNoLaterWriteIsCutOff(bool keepsSize) =>
        _world.Run(async () =>
        {
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            (bool hasEnded, int named) = (false, 0);
            for (int steps = 0; !hasEnded; steps++)
            {
                await _world.CreateAsync("disk", 1);
                hasEnded = await _world.EndsWithinAsync(steps, store =>
                    store.ResizeAsync(Name("disk"), 0, allowShrink: true).AsTask()
                );
                if ((await Store.GetAsync(Name("disk"))).Size > 0)
                {
                    bool hasData = await _world.ReadAsync("disk") == 1;
                    await _world.WriteAsync("disk", 2);
                    await RunRoundsAsync(upkeep);
                    Assert.Equal(2, await _world.ReadAsync("disk"));
                    if (!hasData || upkeep.Problems.Count > 0)
                    {
                        named++;
                        await FollowAdviceAsync(upkeep, keepsSize ? 1 : 0);
                        Assert.Equal(keepsSize ? 4 * ObjectBytes : 0, (await Store.GetAsync(Name("disk"))).Size);
                    }
                }

                await RunRoundsAsync(upkeep);
                Assert.Empty(upkeep.Problems);
                await _world.RemoveAsync("disk");
            }

            Assert.True(named > 0);
        });

    [Fact]
    public void AShrinkIsNotNamedInTheTrashNorAfterARollback() =>
        _world.Run(async () =>
        {
            await BeginAsync();
            await _world.KillBeforeAsync(IsWriteOfData, store =>
                store.ResizeAsync(Name("disk"), 0, allowShrink: true).AsTask()
            );
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            await Store.Trash.TrashAsync(Name("disk"), TimeSpan.FromDays(1), true);
            await RunRoundsAsync(upkeep);
            Assert.Empty(upkeep.Problems);

            await Store.Trash.RestoreAsync(Assert.Single(await Store.Trash.ListTrashAsync("pool")));
            await RunRoundsAsync(upkeep);
            Assert.Single(upkeep.Problems);
            await Store.RollBackAsync(s_snapshot);
            await RunRoundsAsync(upkeep);
            Assert.Empty(upkeep.Problems);
        });

    [Theory]
    [InlineData("flatten")]
    [InlineData("flatten with a snapshot")]
    [InlineData("move")]
    [Trait("Length", "long")]
    public void KilledCopyingIsNamedOnceItHasLeftAnything(string command) =>
        _world.Run(async () =>
        {
            var upkeep = new VolumeUpkeep(Store, _log.Add);
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                VolumeName result = await PrepareCopyingAsync(command);
                bool hasCopied = false;
                VolumeStore mortal = _world.NewStore(steps, (name, operation) =>
                    Task.FromResult(hasCopied |= IsWriteOfData(name, operation))
                );
                Exception? death = await Record.ExceptionAsync(() => CopyAsync(command, mortal));
                hasEnded = death is null;
                Assert.True(death is null or ObjectDisposedException, death?.ToString());
                await RunRoundsAsync(upkeep);
                if (upkeep.Problems.Count > 0)
                {
                    await FollowAdviceAsync(upkeep);
                    hasCopied = true;
                }

                // Either nothing has happened, or all.
                VolumeInfo? now = await Store.GetAsync(result).OrNullAsync();
                Assert.Equal(hasCopied, now is { FormerParent: null, Parent: null or { IsOwnCopy: true, PoolId: 1 } });
                Assert.True(command != "move" || now?.Parent is null);
                Assert.Equal(1, await _world.ReadAsync(command == "move" ? "disk" : "clone"));
                foreach (VolumeName name in (await Store.ListAsync("fast")).Concat(await Store.ListAsync("pool")))
                {
                    await _world.RemoveAsync(name.ToString());
                }
            }
        });

    [Theory]
    [InlineData("flatten")]
    [InlineData("flatten with a snapshot")]
    [InlineData("move")]
    public void CopyingThatFindsNoRoomIsNamedUntilItIsAliveAgain(string command) =>
        _world.Run(async () =>
        {
            await PrepareCopyingAsync(command);
            _isFull = true;
            await Assert.ThrowsAsync<ObjectOperationException>(() =>
                CopyAsync(command, _world.NewStore(before: RefuseIfFull))
            );
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            await RunRoundsAsync(upkeep);
            Assert.Contains("has stopped: it still needs", Assert.Single(upkeep.Problems), StringComparison.Ordinal);

            var release = new TaskCompletionSource();
            Task slow = CopyAsync(
                command,
                _world.NewStore(
                    before: (name, operation) => IsWriteOfData(name, operation) ? release.Task : Task.CompletedTask
                )
            );
            await RunRoundsAsync(upkeep);
            Assert.Empty(upkeep.Problems);
            release.SetResult();
            await slow;
            await RunRoundsAsync(upkeep);
            Assert.Empty(upkeep.Problems);
        });

    [Theory]
    [InlineData("flatten", 0)]
    [InlineData("flatten with a snapshot", 1)]
    [InlineData("move", 1)]
    public void CancelledCopyingIsNamedOnlyIfItHasLeftSomethingThatNeedsAnEnd(string command, int problems) =>
        _world.Run(async () =>
        {
            await PrepareCopyingAsync(command);
            using var stop = new CancellationTokenSource();
            VolumeStore store = _world.NewStore(
                before: (name, operation) =>
                {
                    if (IsWriteOfData(name, operation))
                    {
                        stop.Cancel();
                    }

                    return Task.CompletedTask;
                }
            );
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => CopyAsync(command, store, stop.Token));
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            await RunRoundsAsync(upkeep);
            Assert.Equal(problems, upkeep.Problems.Count);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Length", "long")]
    public void AGroupsSnapshotIsWholeOrGoneOrNamedWhereverItsCommandIsKilled(bool removes) =>
        _world.Run(async () =>
        {
            VolumeName snapshot = Name("both@s");
            await _world.CreateAsync("a", 1);
            await _world.CreateAsync("b", 1);
            await Store.Groups.CreateGroupAsync(Name("both"), [Name("a"), Name("b")]);
            var upkeep = new VolumeUpkeep(Store, _log.Add);
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                await (removes ? Store.Groups.CreateGroupSnapshotAsync(snapshot).AsTask() : Task.CompletedTask);
                hasEnded = await _world.EndsWithinAsync(steps, store =>
                    removes
                        ? store.Groups.RemoveGroupSnapshotAsync(snapshot).AsTask()
                        : store.Groups.CreateGroupSnapshotAsync(snapshot).AsTask()
                );
                await RunRoundsAsync(upkeep);
                await (upkeep.Problems.Count > 0 ? FollowAdviceAsync(upkeep) : Task.CompletedTask);
                if ((await Store.Groups.GetGroupAsync(Name("both"))).Find("s") is { } left)
                {
                    Assert.True(left.IsWhole);
                    Assert.Equal(2, (await Store.Groups.ReadPartsAsync(left, default)).Count);
                    await Store.Groups.RemoveGroupSnapshotAsync(snapshot);
                }

                Assert.Empty((await _world.SnapshotsAsync("a")).Concat(await _world.SnapshotsAsync("b")));
            }
        });

    [Fact]
    public void ARefusedRemovalLeavesAGroupsSnapshotWholeAndInItsPlace() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("a", 1);
            await Store.Groups.CreateGroupAsync(Name("all"), [Name("a")]);
            await Store.Groups.CreateGroupSnapshotAsync(Name("all@s"));
            await Store.Groups.CreateGroupSnapshotAsync(Name("all@t"));
            var gateway = new Gateway.GatewayCore(_world.NewStore(times: new()), new("gateway"));
            using Gateway.VolumeSession reader = await gateway.OpenAsync("pool/a@s", new("guest", []), null, default);

            await RefusalAsync(() =>
                _world.NewStore(times: new()).Groups.RemoveGroupSnapshotAsync(Name("all@s")).AsTask()
            );

            VolumeGroup group = await Store.Groups.GetGroupAsync(Name("all"));
            Assert.Equal([("s", true), ("t", true)], group.Snapshots.Select(one => (one.Name, one.IsWhole)));
        });

    private static bool IsWriteOfData(string name, ObjectOperation operation) =>
        operation.IsWrite && VolumeObjects.TryParseData(name, out _);

    private static Task<VolumeInfo> CopyAsync(string command, VolumeStore store, CancellationToken stop = default) =>
        command == "move"
            ? store.Mover.MoveAsync(Name("disk"), Name("fast/disk"), null, stop).AsTask()
            : store.Flattener.FlattenAsync(Name("clone"), null, stop).AsTask();

    // Returns the volume that gets the data.
    private async Task<VolumeName> PrepareCopyingAsync(string command)
    {
        await _world.CreateAsync("disk", 1);
        if (command == "move")
        {
            return Name("fast/disk");
        }

        await Store.CreateSnapshotAsync(s_snapshot);
        await Store.Clones.CloneAsync(s_snapshot, Name("clone"));
        await (command == "flatten" ? Task.CompletedTask : Store.CreateSnapshotAsync(Name("clone@s")).AsTask());
        return Name("clone");
    }

    // Runs one of the commands that the only problem quotes, which has to end the problem.
    private async Task FollowAdviceAsync(VolumeUpkeep upkeep, int choice = 0)
    {
        string problem = Assert.Single(upkeep.Problems);
        await (
            problem.Split("'storage volume ")[choice + 1].Split('\'')[0].Split(' ') switch
            {
                ["flatten", var name] => Store.Flattener.FlattenAsync(Name(name)).AsTask(),
                ["move", var from, var to] => Store.Mover.MoveAsync(Name(from), Name(to)).AsTask(),
                ["resize", var name, "--size", var size, .. var rest] => Store
                    .ResizeAsync(Name(name), long.Parse(size, CultureInfo.InvariantCulture), rest is ["--allow-shrink"])
                    .AsTask(),
                ["group", "snapshot", var name, "--remove"] => Store
                    .Groups.RemoveGroupSnapshotAsync(Name(name))
                    .AsTask(),
                _ => throw new InvalidOperationException(problem),
            }
        );
        await RunRoundsAsync(upkeep);
        Assert.Empty(upkeep.Problems);
    }

    private Task RefuseIfFull(string name, ObjectOperation operation) =>
        _isFull && IsWriteOfData(name, operation)
            ? Task.FromException(new ObjectOperationException(ResultCode.NoSpace, "no room"))
            : Task.CompletedTask;

    private Task WaitAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), Store.Time);

    private async Task RunRoundsAsync(VolumeUpkeep upkeep)
    {
        for (int round = 0; round < 3; round++)
        {
            await WaitAsync(_isFull || upkeep.Problems.Count > 0 ? upkeep.Pause.TotalSeconds : 0);
            await upkeep.RunAsync(Assert.Fail);
        }
    }

    private async Task BeginAsync()
    {
        await _world.CreateAsync("disk", 1);
        await Store.CreateSnapshotAsync(s_snapshot);
        await _world.WriteAsync("disk", 2);
    }
}
