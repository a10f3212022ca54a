using Microsoft.Win32.SafeHandles;
using Storage.Csi.Node;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Csi.Tests.Node;

/// <summary>The real programs, on a sparse file in place of a device.</summary>
public sealed class FileSystemToolTests : IDisposable
{
    private const long Size = 320 << 20;

    private readonly string _image = Path.GetTempFileName();
    private readonly LinuxFileSystems _tools = new();

    public FileSystemToolTests() => Write(Size - 1, 0);

    public void Dispose() => File.Delete(_image);

    [Fact]
    public async Task APartitionTableIsNamedAndOtherBytesAreFoundOnlyByReading()
    {
        Write(5_000_000, 7);
        Assert.Null(await _tools.ProbeAsync(_image));
        var disks = new LinuxDisks();
        Assert.True(await disks.IsZeroAsync(_image, 1, 4_000_000));
        Assert.False(await disks.IsZeroAsync(_image, 1, 5_000_000));
        await Assert.ThrowsAnyAsync<IOException>(() => disks.IsZeroAsync(_image, Size - 1, 2));

        Write(446, 0, 0, 0, 0, 0x83, 0, 0, 0, 0, 8, 0, 0, 0, 8, 0, 0);
        Write(510, 0x55, 0xAA);
        Assert.Equal(new DiskContent("a dos partition table"), await _tools.ProbeAsync(_image));
    }

    [FactWith("mkfs.xfs")]
    public async Task AnXfsThatMkfsHasNotFinishedIsToldFromAWholeOne()
    {
        await _tools.FormatAsync(_image, "xfs", Size);
        Assert.Equal(new DiskContent("xfs"), await _tools.ProbeAsync(_image));
        LinuxDisks.Run("xfs_db", "-x", "-c", "sb 0", "-c", "write -d inprogress 1", _image);
        Assert.Equal(new DiskContent("xfs", IsUnfinished: true), await _tools.ProbeAsync(_image));
    }

    [Theory]
    [InlineData("5.13.0", "rmapbt=0", "nrext64")]
    [InlineData("6.6.0", "nrext64=0", "exchange")]
    [InlineData("6.10.1", "parent=0", "metadir")]
    [InlineData("7.0.0-rc1", "metadir=0", "nrext64=1")]
    public void MkfsXfsIsToldToLeaveOutEachNewFeatureThatItKnows(string version, string given, string absent)
    {
        string options = string.Join(' ', LinuxFileSystems.XfsFeatures($"mkfs.xfs version {version}"));
        Assert.Contains(given, options);
        Assert.DoesNotContain(absent, options);
    }

    [FactWith("mkfs.ext4")]
    public async Task Ext4HasTheNamedFeaturesWhateverTheMachinesDefaultsAre()
    {
        await _tools.FormatAsync(_image, "ext4", Size);
        Assert.Matches(
            "features: +has_journal ext_attr resize_inode dir_index filetype extent 64bit flex_bg sparse_super "
                + "large_file huge_file dir_nlink extra_isize metadata_csum\n",
            LinuxDisks.Run("dumpe2fs", "-h", _image)
        );
    }

    [FactWith("mkfs.ext4")]
    public async Task Ext4IsRepairedUnlessThatNeedsADecision()
    {
        await _tools.FormatAsync(_image, "ext4", Size);
        Assert.Null(await _tools.RepairAsync(_image, "ext4"));
        Damage("set_inode_field lost+found links_count 9");
        Assert.Contains("FIXED", await _tools.RepairAsync(_image, "ext4"));
        Damage("clri <2>");
        IOException refusal = await Assert.ThrowsAsync<IOException>(() => _tools.RepairAsync(_image, "ext4"));
        Assert.Contains("Take a snapshot", refusal.Message);
    }

    [FactWith("mkfs.ext4")]
    public async Task AnExt4ThatNamesAnotherDeviceIsNotTakenForExt4()
    {
        await _tools.FormatAsync(_image, "ext4", Size);
        Assert.Equal(new DiskContent("ext4"), await _tools.ProbeAsync(_image));
        foreach (string field in new[] { "journal_dev", "journal_uuid" })
        {
            Damage($"ssv {field} {(field == "journal_dev" ? "4095" : "random")}");
            Assert.Equal(new DiskContent("ext4 with an external journal"), await _tools.ProbeAsync(_image));
            Damage("ssv journal_dev 0");
        }
    }

    private void Damage(string command)
    {
        LinuxDisks.Run("debugfs", "-w", "-R", command, _image);
        LinuxDisks.Run("debugfs", "-w", "-R", "dirty", _image);
    }

    private void Write(long offset, params byte[] bytes)
    {
        using SafeFileHandle file = File.OpenHandle(_image, FileMode.Open, FileAccess.Write);
        RandomAccess.Write(file, bytes, offset);
    }
}
