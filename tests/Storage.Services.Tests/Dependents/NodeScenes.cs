using Storage.Contracts;
using Xunit;
using static Storage.Services.Tests.DependencyWorld;

namespace Storage.Services.Tests;

/// <summary>What becomes of the things that root has made on a node, when the node leaves.</summary>
internal sealed class NodeScenes(DependencyWorld world)
{
    public async Task PlayAsync(DependentKind kind)
    {
        Caller root = await world.AddNodeAsync();
        await (
            kind switch
            {
                DependentKind.Volume => AnAttachmentIsNamedAsync(root),
                DependentKind.Schedule => AScheduleGoesOnAsync(root),
                DependentKind.Job => AJobGoesOnAsync(root),
                DependentKind.BlockTarget => AHostIsStillServedAsync(root),
                DependentKind.Key => TheOldMachineStaysOutAsync(root),
                _ => throw new InvalidOperationException($"write the scene of a node's {kind}"),
            }
        );
    }

    private Task RemoveAsync() => world.ChangeAsync(ChangeKind.RemoveNode);

    private async Task AnAttachmentIsNamedAsync(Caller root)
    {
        await world.Services.Attachments.AttachAsync(new() { Volume = Vm, Node = "n2" }, root, default);
        await RemoveAsync();
        world.ExpectTold($"'storage volume detach {Vm} --from n2 --force'");
    }

    private async Task AScheduleGoesOnAsync(Caller root)
    {
        await world.ScheduleAsync(by: root);
        await RemoveAsync();
        world.ExpectTold($"schedule {Nightly}", "belongs to the cluster and goes on");
        Assert.True(await world.IsProtectedAsync(Vm));

        Assert.Null(
            new ScheduleDefects(world.Store.Client.Map!, [], true).Find(
                world.Store.Client.Map!.FindPool("pool")!,
                new() { Schedule = new() { Submitter = "node.n2" } }
            )
        );

        await world.OpenTargetAsync();
        await world.ScheduleAsync(target: "store", by: await world.AddNodeAsync());
        await RemoveAsync();
        await world.AwaitScheduledBackupAsync();
        Assert.All(await world.Jobs.ListAsync(), job => Assert.Equal("node.n2", job.Submitter));
    }

    private async Task AJobGoesOnAsync(Caller root)
    {
        Job job = await world.StartJobAsync(by: root);
        await RemoveAsync();
        world.ExpectTold($"job {job.Id} was made on n2");
        await Assert.ThrowsAsync<ServiceException>(() =>
            world.Services.Jobs.CancelAsync(new() { Id = job.Id }, world.Tenant, default)
        );
        Assert.Null(Assert.Single(await world.Jobs.DrainAsync()).Error);
        Assert.Single((await world.Backups.ListAsync()).Backups);
    }

    private async Task AHostIsStillServedAsync(Caller root)
    {
        await world.ExportAsync(by: root);
        await RemoveAsync();
        Assert.False((await world.TargetOfAsync(Vm)).Hosts.Single().Suspended);
    }

    private async Task TheOldMachineStaysOutAsync(Caller root)
    {
        await RemoveAsync();
        Caller next = await world.AddNodeAsync();
        Assert.Null(root.Principal.RightsIn(world.Store.Client.Map!));
        Assert.NotNull(next.Principal.RightsIn(world.Store.Client.Map!));

        // A provider may call a person anything.
        Assert.False(Submitters.IsCluster("node.n2@corp"));
    }
}
