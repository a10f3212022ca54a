using Grpc.Core;
using Storage.Csi.V1;
using Storage.MappedVolumes;
using Xunit;
using static Storage.Csi.Tests.Node.NodeWorld;

namespace Storage.Csi.Tests.Node;

public sealed class GrowthAndStatisticsTests
{
    private const long Larger = 3 * FakeVolume.Gibibyte;

    [Theory]
    [InlineData("xfs")]
    [InlineData("block")]
    public async Task AVolumeGrowsThroughAReadOnlyPath(string type)
    {
        var node = new NodeWorld(type);
        await node.StageAsync();
        await node.PublishAsync(readOnly: true);
        await RefusedAsync(StatusCode.OutOfRange, () => node.ExpandAsync(Larger));

        node.Volume.Size = Larger;
        Assert.Equal(Larger, (await node.ExpandAsync(Larger)).CapacityBytes);
        Assert.Equal(Larger, type == "block" ? node.Machine.ViewSizes.Values.Single() : node.Volume.FileSystemSize);
        Assert.Equal(Larger, (await node.ExpandAsync(Larger, Staging)).CapacityBytes);
    }

    [Theory]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public async Task WhatCannotGrowInUseGrowsAtTheNextStage(bool deviceCan, bool fileSystemCan)
    {
        var node = new NodeWorld("ext4");
        (node.Machine.CanResizeDevices, node.Machine.CanGrowMounted) = (deviceCan, fileSystemCan);
        await node.StageAsync();
        node.Volume.Size = Larger;
        Assert.Contains(
            "Stop the pods",
            await RefusedAsync(StatusCode.FailedPrecondition, () => node.ExpandAsync(Larger, Staging))
        );

        await node.UnstageAsync();
        await node.StageAsync();
        Assert.Equal(Larger, node.Volume.FileSystemSize);
        await node.ExpandAsync(Larger, Staging);
    }

    [Fact]
    public async Task ARestoredFileSystemFillsItsVolumeAlsoAfterAKillBehindTheMount()
    {
        var node = new NodeWorld("ext4", FakeVolume.With("ext4"));
        (node.Volume.Size, node.Machine.StepsLeft) = (Larger, 3);
        await Assert.ThrowsAsync<FakeMachine.KilledException>(() => node.StageAsync());
        Assert.Single(node.Machine.Mounts);
        node.Restart();
        await node.StageAsync();
        Assert.Equal(Larger, node.Volume.FileSystemSize);
    }

    [Fact]
    public async Task AFileSystemThatDoesNotAnswerIsReportedAndAskedOnce()
    {
        var node = new NodeWorld("ext4");
        await node.StageAsync();
        var answer = new TaskCompletionSource();
        node.Machine.Answers = answer.Task;
        for (int poll = 0; poll < 3; poll++)
        {
            NodeGetVolumeStatsResponse waiting = await node.StatisticsAsync(Staging);
            Assert.Equal((true, FakeVolume.Gibibyte), (waiting.VolumeCondition.Abnormal, waiting.Usage.Single().Total));
        }

        Assert.Equal(1, node.Machine.Measurements);
    }

    [Theory]
    [InlineData(MapState.Live, "works", 2)]
    [InlineData(MapState.Waiting, "wait: why", 2)]
    [InlineData(MapState.Failed, "fail: why", 1)]
    public async Task TheConditionFollowsTheMap(MapState state, string words, int figures)
    {
        var node = new NodeWorld("ext4");
        await node.StageAsync();
        await node.PublishAsync();
        node.Machine.Maps[node.Volume.Id] = node.Machine.Maps[node.Volume.Id] with { State = state, Problem = "why" };
        NodeGetVolumeStatsResponse answer = await node.StatisticsAsync();
        Assert.Equal((state != MapState.Live, figures), (answer.VolumeCondition.Abnormal, answer.Usage.Count));
        Assert.Contains(words, answer.VolumeCondition.Message);
    }
}
