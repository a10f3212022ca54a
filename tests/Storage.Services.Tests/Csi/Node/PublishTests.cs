using Grpc.Core;
using Xunit;
using static Storage.Csi.Tests.Node.NodeWorld;
using AccessMode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Node;

public sealed class PublishTests
{
    [Theory]
    [InlineData("ext4", AccessMode.SingleNodeSingleWriter, false)]
    [InlineData("block", AccessMode.SingleNodeSingleWriter, false)]
    [InlineData("ext4", AccessMode.SingleNodeWriter, false)]
    [InlineData("ext4", AccessMode.SingleNodeMultiWriter, true)]
    [InlineData("block", AccessMode.MultiNodeMultiWriter, true)]
    public async Task TheAccessModeDecidesOnASecondPath(string type, AccessMode mode, bool isAllowed)
    {
        var node = new NodeWorld(type, mode: mode);
        await node.StageAsync();
        await node.PublishAsync(readOnly: true);
        if (!isAllowed)
        {
            await RefusedAsync(StatusCode.FailedPrecondition, () => node.PublishAsync(SecondTarget));
            await node.UnpublishAsync();
        }

        await node.PublishAsync(SecondTarget);
    }

    [Theory]
    [InlineData("ext4", true)]
    [InlineData("ext4", false)]
    [InlineData("block", true)]
    [InlineData("block", false)]
    public async Task APathKeepsItsMode(string type, bool readOnly)
    {
        var node = new NodeWorld(type);
        await node.StageAsync();
        await node.PublishAsync(Target, readOnly);
        await RefusedAsync(StatusCode.AlreadyExists, () => node.PublishAsync(Target, !readOnly));
    }

    [Theory]
    [InlineData("ext4", "xfs", AccessMode.SingleNodeWriter)]
    [InlineData("ext4", "block", AccessMode.SingleNodeWriter)]
    [InlineData("block", "", AccessMode.SingleNodeWriter)]
    [InlineData("ext4", "ext4", AccessMode.SingleNodeReaderOnly)]
    [InlineData("block", "block", AccessMode.SingleNodeReaderOnly)]
    public async Task AStagedVolumeKeepsItsCapability(string first, string second, AccessMode mode)
    {
        var node = new NodeWorld(first);
        await node.StageAsync();
        node.Capability = CapabilityOf(second, mode);
        await RefusedAsync(StatusCode.AlreadyExists, () => node.StageAsync());
        Assert.Single(node.Machine.Mounts);
    }

    [Theory]
    [InlineData("ext4")]
    [InlineData("block")]
    public async Task CallsAboutOneVolumeLeaveTheMountsOfAnotherAlone(string type)
    {
        var node = new NodeWorld(type);
        await node.StageAsync();
        await node.PublishAsync(readOnly: true);
        node.Machine.Mounts.Add(new("/proc", null, "proc", false));
        node.Machine.Volumes.Add(node.Volume = new());

        await RefusedAsync(StatusCode.AlreadyExists, () => node.StageAsync());
        await RefusedAsync(StatusCode.NotFound, () => node.StatisticsAsync());
        await node.UnpublishAsync();
        await node.UnpublishAsync("/proc");
        await node.UnstageAsync();
        Assert.Equal((3, 1), (node.Machine.Mounts.Count, node.Machine.Maps.Count));
    }

    [Fact]
    public async Task AVolumeStaysStagedWhileItIsPublishedOrAnotherPathIsNamed()
    {
        var node = new NodeWorld("block");
        await node.StageAsync();
        await node.UnstageAsync("/other");
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync("/other"));
        await node.PublishAsync();
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.UnstageAsync());
        Assert.Equal(2, node.Machine.Mounts.Count);
    }

    [Fact]
    public async Task NodesDoNotShareAWritableFileSystem() =>
        await RefusedAsync(StatusCode.FailedPrecondition, () =>
            new NodeWorld("ext4", mode: AccessMode.MultiNodeMultiWriter).StageAsync()
        );

    [Fact]
    public async Task ASecondCallIsAbortedWhileTheFirstWaits()
    {
        var node = new NodeWorld("ext4");
        await node.StageAsync();
        var answer = new TaskCompletionSource();
        node.Machine.Answers = answer.Task;
        Task first = node.PublishAsync();
        await RefusedAsync(StatusCode.Aborted, () => node.UnstageAsync());
        answer.SetResult();
        await first;
    }

    [Theory]
    [InlineData("")]
    [InlineData("relative")]
    [InlineData("/")]
    [InlineData("/a/..")]
    [InlineData("/a\0b")]
    [InlineData(Staging + "/")]
    [InlineData(Staging + "/device")]
    public async Task AMalformedTargetIsRefusedBeforeAnythingChanges(string path)
    {
        var node = new NodeWorld("ext4");
        await RefusedAsync(StatusCode.InvalidArgument, () => node.PublishAsync(path));
        Assert.True(node.Machine.IsClean);
    }
}
