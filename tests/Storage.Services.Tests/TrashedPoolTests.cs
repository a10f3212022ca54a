using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>What becomes of volumes while their pool is in the trash, and what a rehearsal says of it.</summary>
public sealed class TrashedPoolTests
{
    [Fact]
    public void ACloneInTheTrashKeepsItsParentAndIsWholeAfterTheRestore()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            ClusterServices services = world.NewServices();
            await world.CreateAsync("fast/base", 7);
            await services.Snapshots.CreateAsync(new() { Snapshot = "fast/base@s" }, Caller.Self, default);
            await services.Clones.CreateAsync(
                new() { Snapshot = "fast/base@s", Volume = "slow/clone" },
                Caller.Self,
                default
            );

            await MarkAsync(new TrashMark(0, 0, 0));
            Assert.Equal(
                VolumeProblem.NotFound,
                (await VolumeWorld.RefusalAsync(() => world.ReadAsync("slow/clone"))).Problem
            );
            await world.RemoveAsync("fast/base");

            await MarkAsync(null);
            Assert.Equal(7, await world.ReadAsync("slow/clone"));
        });

        async Task MarkAsync(TrashMark? mark)
        {
            world.Cluster.Monitor.EditPool(3, pool => pool with { Trash = mark });
            await Task.Delay(TimeSpan.FromSeconds(1), world.Store.Time);
        }
    }

    // Release 1.4 takes NoSuchPool for a clone that is gone, and needs it to pass over a pool in its searches.
    [Theory]
    [InlineData(VolumeObjects.HeaderPrefix + "0123456789abcdef", ResultCode.NotPermitted)]
    [InlineData(VolumeObjects.Directory, ResultCode.NoSuchPool)]
    public void AnOlderClientIsNotToldThatAVolumeIsGone(string name, ResultCode expected)
    {
        var world = new VolumeWorld();
        ObjectClient older = world.Cluster.NewClient(900, level: FormatLevel.PoolTrash - 1);
        world.Cluster.Monitor.EditPool(3, pool => pool with { Trash = new TrashMark(0, 0, 0) });
        world.Run(async () =>
        {
            await older.WaitForMapAsync(world.Cluster.Monitor.Map.Epoch);
            ObjectOperation read = new ObjectOperation().Add(OperationCode.GetAttributes);
            using OperationResult result = await older.ExecuteAsync(3, name, read, CancellationToken.None);
            Assert.Equal(expected, result.Result);
        });
    }

    [Fact]
    public void ARehearsalSaysWhetherThePoolCouldBeRestoredAndThenPassesOverIt()
    {
        ModelCluster cluster = new ModelCluster(1, 3, 1).WithPool("p", "3");
        Assert.Contains(cluster.Rehearse("pool rm p").Result.Summary, line =>
            line.Contains("from the trash for 1 day")
        );
        Assert.DoesNotContain(cluster.Rehearse("pool rm p --now").Result.Summary, line => line.Contains("trash"));

        cluster.Run("PoolRemove", new Rpc.Admin.PoolRemoveRequest { Name = "p", Confirmed = true });
        Contracts.Rehearsal loss = cluster.Rehearse("lose osd 0 1 2").Result;
        Assert.Equal("safe", loss.Verdict);
        Assert.Contains(loss.Notes, note => note.Contains("pools in the trash are not judged"));
    }
}
