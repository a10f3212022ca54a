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

    private Task RefuseIfFull(string name, ObjectOperation operation) =>
        _isFull && operation.IsWrite && VolumeObjects.TryParseData(name, out _)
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
