using System.Diagnostics;
using System.Text;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>What mkfs refuses to write over, and what it leaves behind when it fails. On files, which it looks at as it
/// does at devices.</summary>
public sealed class FormatTests : IDisposable
{
    private const int Size = 64 << 20;
    private readonly string _folder = Directory.CreateTempSubdirectory("format-").FullName;

    private string Block => Path.Combine(_folder, DiskObjectStore.BlockFileName);

    [Theory]
    [InlineData(0x438, "\u0053\u00ef", "ext4")]
    [InlineData(0, "XFSB", "XFS")]
    [InlineData(0x10040, "_BHRfS_M", "btrfs")]
    [InlineData(0x52, "FAT32   ", "FAT")]
    [InlineData(0, "LUKS\u00ba\u00be", "LUKS")]
    [InlineData(0x218, "LVM2 001", "LVM")]
    [InlineData(0xff6, "SWAPSPACE2", "swap")]
    [InlineData(512, "EFI PART", "GPT")]
    [InlineData(Size - 512, "EFI PART", "GPT")]
    [InlineData(Size - 65536, "\u00fc\u004e\u002b\u00a9", "RAID")]
    [InlineData((128 << 10) + 4096, "\u000c\u00b1\u00ba\u0000\u0000\u0000\u0000\u0000", "ZFS")]
    [InlineData(450, "\u0083", "MBR")]
    public void WhatADiskHoldsIsNamedAndLeftAlone(int offset, string mark, string name)
    {
        using (var disk = new FileStream(Block, FileMode.Create))
        {
            disk.SetLength(Size);
            disk.Position = 510;
            disk.Write(name == "MBR" ? [0x55, 0xaa] : [0, 0]);
            disk.Position = offset;
            disk.Write(Encoding.Latin1.GetBytes(mark));
        }

        byte[] before = File.ReadAllBytes(Block);
        DiskNotEmptyException e = Assert.Throws<DiskNotEmptyException>(() =>
            DiskObjectStore.Format(_folder, 0, Guid.NewGuid())
        );
        Assert.Contains(name, e.Message, StringComparison.Ordinal);
        Assert.True(before.AsSpan().SequenceEqual(File.ReadAllBytes(Block)));
        Assert.Equal([Block], Directory.GetFileSystemEntries(_folder));
        for (int i = 0; i < 2; i++)
        {
            DiskObjectStore.Format(_folder, 0, Guid.NewGuid(), new DiskStoreOptions { Overwrite = true });
            Assert.Throws<DiskNotEmptyException>(() => DiskObjectStore.Format(_folder, 0, Guid.NewGuid()));
        }
    }

    [FactWith("/usr/sbin/mkfs.ext4")]
    public void ARealFileSystemIsFound()
    {
        using (FileStream disk = File.Create(Block))
        {
            disk.SetLength(Size);
        }

        using Process made = Process.Start(new ProcessStartInfo("/usr/sbin/mkfs.ext4", ["-q", "-F", Block]))!;
        made.WaitForExit();
        Assert.Equal(0, made.ExitCode);
        Assert.Throws<DiskNotEmptyException>(() => DiskObjectStore.Format(_folder, 0, Guid.NewGuid()));
    }

    [Fact]
    public void AFailedFormatLeavesNothingBehindAndSaysWhy()
    {
        // No file system has so much.
        IoException e = Assert.Throws<IoException>(() => DiskObjectStore.Format(_folder, 1L << 60, Guid.NewGuid()));
        Assert.Contains(e.Error.Errno, new[] { IoError.NoSpace, 27 }); // or EFBIG
        Assert.Empty(Directory.GetFileSystemEntries(_folder));
        DiskObjectStore.Format(_folder, Size, Guid.NewGuid());
        DiskObjectStore.Unformat(_folder);
        Assert.Empty(Directory.GetFileSystemEntries(_folder));
    }

    [Fact]
    public void ALinkToADeviceThatIsNotThereIsNoFileToBeMade()
    {
        string missing = Path.Combine(_folder, "sdx");
        File.CreateSymbolicLink(Block, missing);
        Assert.Contains(
            "does not exist",
            Assert.Throws<IOException>(() => DiskObjectStore.Format(_folder, Size, Guid.NewGuid())).Message,
            StringComparison.Ordinal
        );
        Assert.False(File.Exists(missing));
    }

    public void Dispose() => Directory.Delete(_folder, recursive: true);
}
