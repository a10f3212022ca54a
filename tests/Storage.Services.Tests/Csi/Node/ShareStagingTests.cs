using Grpc.Core;
using Xunit;
using static Storage.Csi.Tests.Node.NodeWorld;
using AccessMode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Node;

public sealed class ShareStagingTests
{
    private readonly NodeWorld _node = new("ext4", mode: AccessMode.MultiNodeMultiWriter)
    {
        Context = { ["share"] = "true" },
    };

    [Fact]
    public async Task PodsShareOneMountWhichOutlivesTheDriver()
    {
        await _node.StageAsync();
        await _node.PublishAsync();
        _node.Restart();
        await _node.PublishAsync();
        await _node.PublishAsync(SecondTarget, readOnly: true);
        await RefusedAsync(StatusCode.AlreadyExists, () => _node.PublishAsync(SecondTarget));
        Assert.Equal([false, false, true], _node.Machine.Mounts.Select(mount => mount.IsReadOnly));
        Assert.Empty(_node.Machine.Maps);
        Assert.Equal(700, (await _node.StatisticsAsync()).Usage[0].Available);

        await _node.UnpublishAsync();
        await RefusedAsync(StatusCode.FailedPrecondition, () => _node.UnstageAsync());
        await _node.UnpublishAsync(SecondTarget);
        _node.Machine.HasLeakedMount = true;
        await _node.UnstageAsync();
        await _node.UnstageAsync();
        Assert.True(_node.Machine.IsClean);
    }

    [Fact]
    public async Task AShareThatDoesNotAnswerIsAbnormal()
    {
        await _node.PublishAsync();
        _node.Machine.Answers = new TaskCompletionSource().Task;
        Assert.True((await _node.StatisticsAsync()).VolumeCondition.Abnormal);
    }

    [Theory]
    [InlineData("soft")]
    [InlineData("addr=10.0.0.1")]
    [InlineData("actimeo=\"1,soft,\"")]
    public async Task AnOptionCannotRedirectOrWeakenTheMount(string option)
    {
        _node.Capability.Mount.MountFlags.Add(["discard,noatime", "actimeo=1", option]);
        await RefusedAsync(StatusCode.InvalidArgument, () => _node.StageAsync());
        _node.Capability.Mount.MountFlags.Remove(option);
        await _node.StageAsync();
        Assert.Equal("actimeo=1", _node.Machine.LastOptions.Data);
    }
}
