using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Messaging;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>Jobs beside renames, removed pools, older clusters and identities that may not keep records.</summary>
public sealed class JobCombinationTests
{
    private readonly TaskCompletionSource _go = new();

    private JobWorld World
    {
        get => field ??= new();
        set;
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void ACommandWorksWithoutARecordWhereNoneIsAllowed(bool isOldCluster)
    {
        World = isOldCluster ? new(new(FormatLevel.OperatorObjects - 1)) : World;
        World.Run(async () =>
        {
            ClusterServices command = World.Process(
                World.Volumes.NewStore(
                    before: (target, _) =>
                        target == OperatorObjects.Jobs
                            ? throw new ObjectOperationException(ResultCode.NotPermitted, "for operators only")
                            : Task.CompletedTask
                )
            );
            JobService jobs = command.Jobs;
            await CloneAsync("clone", 1);
            await jobs.RunAsync(command.Flatten, new() { Volume = "pool/clone" }, Caller.Self, default);
            Assert.Null((await World.FindAsync("clone"))!.Parent);
            await jobs.RunAsync(
                command.Move,
                new() { Volume = "pool/clone", Target = "fast/moved" },
                Caller.Self,
                default
            );
            var copy = new CopyVolumeRequest { Volume = "fast/moved", Target = "pool/copy" };
            await jobs.RunAsync(command.Copy, copy, Caller.Self, default);
            await World.Store.CreateSnapshotAsync(Name("copy@before"));
            await World.FillAsync("copy", 2);
            await jobs.RunAsync(command.Rollback, new() { Snapshot = "pool/copy@before" }, Caller.Self, default);
            await World.ExpectAsync("copy", 1);

            copy.Target = "pool/stopped";
            using var stop = new CancellationTokenSource();
            Caller impatient = Caller.Self with { Progress = _ => stop.Cancel() };
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                jobs.RunAsync(command.Copy, copy, impatient, stop.Token)
            );
            await FailsAsync(
                isOldCluster ? ErrorCode.Refused : ErrorCode.NotPermitted,
                jobs.StartAsync(command.Copy, copy, Caller.Self, default)
            );
            Assert.Null(await World.FindAsync("stopped"));
            Assert.Empty(await World.Volumes.SnapshotsAsync("fast/moved"));
        });
    }

    [Fact]
    public void ARequestDoesNotJoinTheJobOfTheVolumeThatHadItsNameBefore() =>
        World.Run(async () =>
        {
            await CloneAsync("clone", 1);
            await using var gateway = World.Start(World.Held(_go.Task));
            var request = new FlattenVolumeRequest { Volume = "pool/clone" };
            Job job = await gateway.Services.Jobs.StartAsync(gateway.Services.Flatten, request, Caller.Self, default);
            await World.Store.RenameAsync(Name("clone"), Name("renamed"));
            await CloneAsync("clone", 2);

            Task second = World.Observer.Jobs.RunAsync(World.Observer.Flatten, request, Caller.Self, default);
            await World.PauseAsync(JobWorld.Quick.Patience);
            _go.SetResult();
            Assert.Contains(job.Id, await FailsAsync(ErrorCode.Exists, second), StringComparison.Ordinal);
        });

    [Fact]
    public void ARefusedRequestDoesNotEndAJobWhoseRunnerIsSilent() =>
        World.Run(async () =>
        {
            Job job = await QueueRollbackAsync("pool/disk", Caller.Self);
            StoredJob waiting = (await new JobTable(World.Store.Client, 1).ReadAsync(job.Id, default))!;
            Assert.NotNull(await JobLease.TryTakeAsync(World.Observer.Context, waiting, default));

            var mistyped = new RollBackVolumeRequest { Snapshot = "pool/disk@bfeore" };
            await FailsAsync(
                ErrorCode.NotFound,
                World.Observer.Jobs.RunAsync(World.Observer.Rollback, mistyped, Caller.Self, default)
            );
            Assert.Equal(JobStates.Succeeded, Assert.Single(await World.DrainAsync()).State);
            await World.ExpectAsync("disk", 1);
        });

    [Fact]
    public void ATenantsJobGoesOnAfterItsPoolWasRenamed() =>
        World.Run(async () =>
        {
            await QueueRollbackAsync("fast/shop/disk", await World.Volumes.AddTenantAsync("shop"));
            PoolInfo pool = World.Store.Client.Map!.FindPool("fast")!;
            World.Volumes.Cluster.Monitor.ChangeNow(increment => increment.Pools.Add(pool with { Name = "quick" }));
            World.Volumes.AddCaller("shop", "volumes rw pool=quick namespace=shop");
            Assert.Null(Assert.Single(await World.DrainAsync()).Error);
            await World.ExpectAsync("quick/shop/disk", 1);
        });

    [Fact]
    public void AMoveIsNotDoneForASubmitterWhoHasLostTheRightToItsTarget() =>
        World.Run(async () =>
        {
            Caller mover = World.Volumes.AddCaller("mover", "volumes rw");
            await World.CreateAsync("slow/disk", 1);
            var request = new MoveVolumeRequest { Volume = "slow/disk", Target = "fast/disk" };
            await World.Observer.Jobs.StartAsync(World.Observer.Move, request, mover, default);
            World.Volumes.AddCaller("mover", "volumes rw pool=slow");
            Assert.Equal("NOT_PERMITTED", Assert.Single(await World.DrainAsync()).Error.Code);
            Assert.Null(await World.FindAsync("fast/disk"));
        });

    [Fact]
    public void ACopyWhosePoolIsRemovedSaysSoAndLeavesNoSnapshotOfItsSource() =>
        World.Run(async () =>
        {
            await World.CreateAsync("disk", 1);
            ClusterServices command = World.Held(_go.Task);
            var request = new CopyVolumeRequest { Volume = "pool/disk", Target = "fast/copy" };
            Task copying = command.Jobs.RunAsync(command.Copy, request, Caller.Self, default);
            await World.UntilAsync(async () => (await World.Volumes.SnapshotsAsync("disk")).Count > 0);
            World.Volumes.Cluster.Monitor.ChangeNow(increment => increment.RemovedPools.Add(2));
            await World.PauseAsync(JobWorld.Quick.Patience);
            _go.SetResult();
            Assert.Equal("pool fast was removed meanwhile", await FailsAsync(ErrorCode.NotFound, copying));
            Assert.Empty(await World.Volumes.SnapshotsAsync("disk"));
        });

    private async Task CloneAsync(string name, long number)
    {
        await World.CreateAsync($"parent{number}", number);
        await World.Store.CreateSnapshotAsync(Name($"parent{number}@gold"));
        await World.Store.Clones.CloneAsync(Name($"parent{number}@gold"), Name(name));
    }

    private async Task<Job> QueueRollbackAsync(string volume, Caller caller)
    {
        await World.CreateAsync(volume, 1);
        await World.Store.CreateSnapshotAsync(Name(volume + "@before"));
        await World.FillAsync(volume, 2);
        var request = new RollBackVolumeRequest { Snapshot = volume + "@before" };
        return await World.Observer.Jobs.StartAsync(World.Observer.Rollback, request, caller, default);
    }
}
