using Grpc.Core;
using Storage.Csi.Node;
using Xunit;

namespace Storage.Csi.Tests.Node;

public sealed class MountTextTests
{
    private static readonly MountTable s_table = MountTable.Parse(
        """
        20 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
        21 20 0:5 / /dev rw,nosuid shared:2 - devtmpfs udev rw,mode=755
        22 20 8:1 /data/kubelet /kubelet rw shared:1 - ext4 /dev/sda1 rw
        30 22 43:0 / /kubelet/stage rw shared:9 master:3 - xfs /dev/nbd0 rw,nouuid
        31 20 43:0 / /data/kubelet/stage rw shared:9 - xfs /dev/nbd0 rw,nouuid
        32 22 43:0 / /kubelet/a\040b\012c\134040é ro,noexec - xfs /dev/nbd0 rw,nouuid
        33 22 0:5 /ublkb1 /kubelet/raw rw - devtmpfs udev rw
        34 22 0:5 /ublkb1//deleted /kubelet/old rw - devtmpfs udev rw
        35 22 0:77 /ublkb1 /kubelet/subpath rw - tmpfs  rw
        36 22 7:2 / /kubelet/broken rw - ext4 /dev/loop2 ro,errors=remount-ro
        37 22 7:3 / /kubelet/snapshot ro - ext4 /dev/loop3 ro,norecovery

        """
    );

    [Fact]
    public void AMountCountsOnceUnderAllItsPathsAndOddNamesAreRead()
    {
        MountEntry other = Assert.Single(s_table.Elsewhere(["/dev/nbd0"], "/kubelet/stage"));
        Assert.Equal(("/kubelet/a b\nc\\040é", "xfs", true), (other.Path, other.FileSystem, other.IsReadOnly));
    }

    [Fact]
    public void OnlyALivingNodeOfDevCountsAsItsDevice()
    {
        MountEntry node = Assert.Single(s_table.Elsewhere(["/dev/ublkb1"]));
        Assert.Equal(("/kubelet/raw", null), (node.Path, node.FileSystem));
        Assert.NotNull(s_table.At("/kubelet/old")!.Device);
        Assert.Null(s_table.At("/")!.Device);
    }

    [Fact]
    public void AFileSystemThatHasTurnedReadOnlyIsToldFromOneThatWasMountedSo()
    {
        Assert.True(s_table.At("/kubelet/broken") is { HasStopped: true, SkipsJournal: false });
        Assert.True(s_table.At("/kubelet/snapshot") is { HasStopped: false, SkipsJournal: true });
    }

    [Fact]
    public void FlagsAreSplitOutsideOfQuotesAndTheLastOneWins() =>
        Assert.Equal(
            new MountOptions(MountFlags.NoExecute | MountFlags.NoAccessTime, "discard,context=\"s0:c1,ro,c2\""),
            MountOptions.Parse(["defaults,ro,relatime", "discard, noexec", "context=\"s0:c1,ro,c2\"", "", "rw,noatime"])
        );

    [Theory]
    [InlineData("secret=\"open", 1)]
    [InlineData("secret\0ro", 1)]
    [InlineData("secret", 700)]
    [InlineData("noatime, logdev=/dev/secret", 1)]
    [InlineData("usrjquota=\"a,journal_path=/dev/secret,usrjquota=\"", 1)]
    [InlineData("errors=panic", 1)]
    public void MalformedAndHarmfulFlagsAreRefusedWithoutBeingRepeated(string flag, int times)
    {
        RpcException refusal = Assert.ThrowsAny<RpcException>(() =>
            MountOptions.Parse([.. Enumerable.Repeat(flag, times)])
        );
        Assert.Equal(StatusCode.InvalidArgument, refusal.StatusCode);
        Assert.DoesNotContain("secret", refusal.Message);
    }
}
