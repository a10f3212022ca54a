using Grpc.Core;
using Storage.Csi.Node;
using Xunit;
using static Storage.Csi.Tests.Node.NodeWorld;
using AccessMode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Node;

public sealed class FormatTests
{
    [Theory]
    [InlineData("", null, "ext4")]
    [InlineData("", "xfs", "xfs")]
    [InlineData("ext4", "xfs", "ext4")]
    public async Task ABlankVolumeGetsTheFileSystemOfItsCapabilityOrElseOfItsClass(
        string asked,
        string? ofClass,
        string made
    )
    {
        var node = new NodeWorld(asked, new() { Blocks = { [0] = false, [8192] = false } });
        if (ofClass is not null)
        {
            node.Context[CsiKeys.FileSystem] = ofClass;
        }

        await node.StageAsync();
        Assert.Equal((made, 1, false), (node.Volume.Content!.Kind, node.Volume.Formats, node.Volume.IsFormatting));
    }

    [Theory]
    [InlineData("ext4", "xfs")]
    [InlineData("xfs", "ext4")]
    [InlineData("", "btrfs")]
    [InlineData("", "crypto_LUKS")]
    [InlineData("ext4", "a gpt partition table")]
    public async Task OtherContentIsRefusedByNameAndLeavesNoMap(string asked, string content)
    {
        var node = new NodeWorld(asked, FakeVolume.With(content));
        Assert.Contains(content, await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync()));
        Assert.True(node.Machine.IsClean);
    }

    [Fact]
    public async Task OneByteFarFromTheStartOrAnErrorOfReadingKeepsAVolumeFromBeingFormatted()
    {
        var node = new NodeWorld(
            "ext4",
            new()
            {
                Blocks =
                {
                    [0] = false,
                    [4096] = false,
                    [700 << 20] = true,
                },
            }
        );
        Assert.Contains("holds data", await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync()));

        (node.Volume.Blocks[700 << 20], node.Volume.IsUnreadable) = (false, true);
        Assert.Contains("EIO", await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync()));
        Assert.Equal((0, false), (node.Volume.Formats, node.Volume.IsFormatting));
    }

    [Fact]
    public async Task AWholeFileSystemIsKeptThoughTheNoteOfItsFormatHasStayed()
    {
        var node = new NodeWorld("", FakeVolume.With("xfs"));
        node.Volume.IsFormatting = true;
        await node.StageAsync();
        Assert.Equal((0, false), (node.Volume.Formats, node.Volume.IsFormatting));
    }

    [Fact]
    public async Task WhatWasWrittenToTheRawDeviceAfterAFormatWasCutOffIsKept()
    {
        var node = new NodeWorld("block", new() { IsFormatting = true });
        await node.StageAsync();
        node.Volume.Blocks[1 << 20] = true;
        await node.UnstageAsync();
        node.Capability = CapabilityOf("ext4");
        Assert.Contains("holds data", await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync()));
    }

    [Fact]
    public async Task AFileSystemThatCannotGrowIsMountedAndOnlyItsExpansionFails()
    {
        var node = new NodeWorld("ext4", FakeVolume.With("ext4"));
        (node.Volume.Size, node.Volume.CanGrow) = (2 * FakeVolume.Gibibyte, false);
        node.Capability.Mount.MountFlags.Add("errors=continue");
        await node.StageAsync();
        await node.PublishAsync();
        Assert.Equal("errors=remount-ro,errors=continue", node.Machine.LastOptions.Data);
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.ExpandAsync(node.Volume.Size));
    }

    [Fact]
    public async Task AReadOnlyVolumeIsNeitherFormattedNorCheckedNorGrown()
    {
        var node = new NodeWorld("ext4", mode: AccessMode.MultiNodeReaderOnly);
        Assert.Contains("read-only", await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync()));

        node = new NodeWorld("ext4", FakeVolume.With("ext4"));
        node.Context[CsiKeys.ReadOnly] = "true";
        node.Volume.Size *= 2;
        await node.StageAsync();
        Assert.True(node.Machine.Maps[node.Volume.Id].IsReadOnly);
        Assert.Equal(new MountOptions(MountFlags.ReadOnly, "errors=remount-ro"), node.Machine.LastOptions);
        Assert.Equal((0, FakeVolume.Gibibyte), (node.Volume.Checks, node.Volume.FileSystemSize));
    }

    [Fact]
    public async Task AJournalThatCannotBeReplayedIsSkippedAndReported()
    {
        var node = new NodeWorld("xfs", FakeVolume.With("xfs"), AccessMode.MultiNodeReaderOnly);
        node.Volume.HasDirtyJournal = true;
        await node.StageAsync();
        Assert.Equal("nouuid,norecovery", node.Machine.LastOptions.Data);
        Assert.True((await node.StatisticsAsync(Staging)).VolumeCondition.Abnormal);
    }

    [Fact]
    public async Task AFileSystemWithErrorsIsNotMounted()
    {
        var node = new NodeWorld("ext4", FakeVolume.With("ext4"));
        node.Volume.HasErrors = true;
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync());
        Assert.True(node.Machine.IsClean);
    }

    [Theory]
    [InlineData("ext4", AccessMode.SingleNodeWriter, 512)]
    [InlineData("block", AccessMode.MultiNodeMultiWriter, 4096)]
    public async Task AnEncryptedVolumeNeedsItsSecretAndIsSharedInWholeSectors(string type, AccessMode mode, int block)
    {
        var node = new NodeWorld(type, new() { Passphrase = "sésame\n" }, mode);
        Assert.Contains("node-stage secret", await RefusedAsync(StatusCode.InvalidArgument, () => node.StageAsync()));
        node.Secrets[CsiKeys.Passphrase] = "sésame";
        Assert.Contains("line break", await RefusedAsync(StatusCode.InvalidArgument, () => node.StageAsync()));
        node.Secrets[CsiKeys.Passphrase] = "sésame\n";
        await node.StageAsync();
        await node.PublishAsync();
        Assert.Equal(block, node.Machine.Maps[node.Volume.Id].BlockSize);
    }
}
