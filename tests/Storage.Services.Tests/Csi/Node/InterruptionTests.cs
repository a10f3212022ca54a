using Grpc.Core;
using Storage.MappedVolumes;
using Xunit;
using static Storage.Csi.Tests.Node.NodeWorld;

namespace Storage.Csi.Tests.Node;

public sealed class InterruptionTests
{
    public static TheoryData<string> Types => ["ext4", "xfs", "block"];

    [Theory]
    [MemberData(nameof(Types))]
    public Task EachCallIsFinishedByItsRepetitionAfterAKillAtAnyStep(string type) =>
        AfterEachCutAsync(type, async (node, calls, cut) =>
        {
            foreach (Func<Task> call in calls[cut..])
            {
                await call();
                await call();
            }
        });

    [Theory]
    [MemberData(nameof(Types))]
    public Task AVolumeComesBackAfterARebootAtAnyStep(string type) => AfterEachCutAsync(type, async (node, calls, _) =>
        {
            node.Machine.Reboot();
            foreach (Func<Task> call in calls)
            {
                await call();
            }
        });

    [Theory]
    [MemberData(nameof(Types))]
    public Task ACallerThatGivesUpAtAnyStepCanRemoveEverything(string type) =>
        AfterEachCutAsync(type, async (node, _, _) =>
        {
            await node.UnpublishAsync();
            await node.UnpublishAsync(SecondTarget);
            await node.UnstageAsync();
        });

    [Theory]
    [InlineData("ext4", true)]
    [InlineData("xfs", false)]
    [InlineData("block", true)]
    [InlineData("block", false)]
    public async Task AFencedMountIsNeverUsedAgain(string type, bool mapKnows)
    {
        var node = new NodeWorld(type);
        await node.StageAsync();
        await node.PublishAsync();
        string stale = Fence(node, mapKnows);

        Assert.Contains(Target, await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync()));
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.PublishAsync(SecondTarget));

        // The kubelet publishes for the next pod without having unstaged.
        await node.UnpublishAsync();
        await node.PublishAsync(SecondTarget);
        Assert.NotEqual(stale, node.Device);
        Assert.Equal([node.Device, node.Device], node.Machine.Mounts.Select(mount => mount.Device));
    }

    [Fact]
    public async Task AFailedVolumeIsUnstagedThoughAContainerHoldsItAndAWorkingOneIsNot()
    {
        var node = new NodeWorld("ext4");
        await node.StageAsync();
        string device = node.Device;
        node.Machine.Held.Add(device);
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.UnstageAsync());
        await node.StageAsync();
        Assert.Equal(device, Assert.Single(node.Machine.Mounts).Device);

        Fence(node, mapKnows: true);
        node.Machine.Volumes.Clear(); // it was deleted while the node was away
        await node.UnstageAsync();
        Assert.True(node.Machine.IsClean);
    }

    [Fact]
    public async Task ACopyOfTheMountInAnotherNamespaceDoesNotKeepAVolumeStaged()
    {
        var node = new NodeWorld("ext4");
        await node.StageAsync();
        node.Machine.HasLeakedMount = true;
        await node.UnstageAsync();
        Assert.True(node.Machine.IsClean);
    }

    [Fact]
    public async Task TheMountsOfAMapThatWasRemovedByForceAreCleared()
    {
        var node = new NodeWorld("ext4");
        await node.StageAsync();
        await node.PublishAsync();
        node.Machine.Maps.Clear();
        await node.UnpublishAsync();
        await node.StageAsync();
        Assert.Equal(node.Device, Assert.Single(node.Machine.Mounts).Device);
    }

    [Fact]
    public async Task ARawVolumeIsUnstagedThoughAnotherHasGotTheNumberOfItsDevice()
    {
        var node = new NodeWorld("block");
        await node.StageAsync();
        await node.PublishAsync();
        MappedVolume lost = node.Machine.Maps[node.Volume.Id];
        var other = new VolumeId(Guid.NewGuid());
        node.Machine.Maps[other] = lost with { Uuid = other.Uuid };
        node.Machine.Maps[node.Volume.Id] = lost with { State = MapState.Absent, Device = null };

        await node.UnpublishAsync();
        await node.UnstageAsync();
        Assert.Empty(node.Machine.Mounts);
        Assert.Equal([other], node.Machine.Maps.Keys);
    }

    private static string Fence(NodeWorld node, bool mapKnows)
    {
        node.Machine.Fenced.Add(node.Device);
        node.Machine.Maps[node.Volume.Id] = node.Machine.Maps[node.Volume.Id] with
        {
            State = mapKnows ? MapState.Failed : MapState.Live,
        };
        return node.Device;
    }

    // The driver is killed after each number of steps in turn. The recovery gets the index of the call that was cut.
    private static async Task AfterEachCutAsync(string type, Func<NodeWorld, Func<Task>[], int, Task> recover)
    {
        for (int steps = 0; ; steps++)
        {
            var node = new NodeWorld(type);
            Func<Task>[] calls =
            [
                () => node.StageAsync(),
                () => node.PublishAsync(),
                () => node.PublishAsync(SecondTarget, readOnly: true),
                () => ExpectUsableAsync(node, type),
                () => node.UnpublishAsync(),
                () => node.UnpublishAsync(SecondTarget),
                () => node.UnstageAsync(),
            ];
            node.Machine.StepsLeft = steps;
            int next = 0;
            try
            {
                for (; next < calls.Length; next++)
                {
                    await calls[next]();
                }

                Assert.True(steps > 10);
                return;
            }
            catch (FakeMachine.KilledException)
            {
                node.Restart();
            }

            await recover(node, calls, next);
            Assert.True(node.Machine.IsClean, $"something is left after a kill at step {steps}");
        }
    }

    private static async Task ExpectUsableAsync(NodeWorld node, string type)
    {
        Assert.Equal(3, node.Machine.Mounts.Count);
        Assert.Equal(type == "block" ? 0 : 1, node.Volume.Formats);
        Assert.False((await node.StatisticsAsync(SecondTarget)).VolumeCondition.Abnormal);
    }
}
