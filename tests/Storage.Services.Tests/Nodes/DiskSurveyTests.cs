using System.Buffers.Binary;
using System.Diagnostics;
using Microsoft.Win32.SafeHandles;
using Storage.Coding;
using Storage.Machine;
using Storage.Machine.Disks;
using Storage.Nodes.Osds;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>No sick device hides a sound one, and no device that is unread or in use counts as empty.</summary>
public sealed class DiskSurveyTests : IDisposable
{
    private const long LastSector = FakeDisks.Bytes - 512;

    private readonly FakeDisks _disks = new();
    private readonly Guid _store = Guid.NewGuid();

    public void Dispose() => _disks.Dispose();

    [TheoryWith("sfdisk")]
    [InlineData(0)]
    [InlineData(512)]
    [InlineData(9 << 10)]
    [InlineData(24 << 10)]
    [InlineData(200 << 10)]
    [InlineData(LastSector)]
    public void ABadSectorHidesNoOsdAndMakesABlankDiskUnread(long bad)
    {
        Assert.Equal([_store], Probe(WithOsd(_disks.Add("sda"), _store), bad).Stores);
        Assert.True(Probe(_disks.Add("sdb"), bad).IsUnread);
    }

    [Theory]
    [InlineData("write back", "0", true)]
    [InlineData("write back", "1", false)]
    [InlineData("write through", "0", false)]
    public void ADiskAndItsPartitionsNeedFlushesIfNoWritePassesTheirCache(string cache, string fua, bool expected)
    {
        Assert.Equal(expected, _disks.Add("sda", $"queue/write_cache={cache}", $"queue/fua={fua}").NeedsFlushes);
        Assert.Equal(expected, _disks.Add("sda/sda1", "partition=1").NeedsFlushes);
    }

    [Fact]
    public void ASataDiskIsNamedByTheSerialOnItsLabelAlsoBelowALogicalVolume()
    {
        Disk disk = _disks.Add("sda", "device/model=Exos", "device/wwid=naa.5000c500");
        Assert.Equal("naa.5000c500", disk.Serial);
        File.WriteAllBytes($"{disk.Sysfs}/devices/sda/device/vpd_pg80", [0, 0x80, 0, 10, .. "  ZL2ABC12"u8]);

        Disk volume = _disks.Add("dm-0", "dm/name=vg-osd", $"slaves/sda/dev={disk.Number}");

        Assert.Equal("/dev/sda Exos ZL2ABC12", disk.Description);
        Assert.Equal("/dev/dm-0 vg-osd, on /dev/sda Exos ZL2ABC12", volume.Description);
    }

    [FactWith("sfdisk")]
    public void ADiskWithoutAReadableTableIsUnread() =>
        Assert.True(Probe(WithOsd(_disks.Add("sda"), _store), 512, LastSector).IsUnread);

    [FactWith("sfdisk")]
    public void ATableAtTheEndOfAnOverwrittenDiskNamesNoOsd()
    {
        Disk disk = WithOsd(_disks.Add("sda"), _store);
        Overwrite(disk, 0, [.. "XFSB"u8, .. new byte[4092]]);

        Assert.Equal("an XFS file system", DiskSurvey.Read(disk).Finding.What);
    }

    [FactWith("sfdisk")]
    public void NoTableWithRightChecksumsBreaksTheDecoder()
    {
        byte[] sound = ReadFile(WithOsd(_disks.Add("sda"), _store), 0, GptFormat.CopyBytes);
        var random = new Random(1);
        int decoded = 0;
        for (int round = 0; round < 2000; round++)
        {
            byte[] bytes = [.. sound];
            random.NextBytes(bytes.AsSpan((512 * random.Next(1, 3)) + random.Next(92), random.Next(1, 9)));
            Seal(bytes.AsSpan(512 + 88, 4), bytes.AsSpan(1024, 128 * 128));
            Seal(bytes.AsSpan(512 + 16, 4), bytes.AsSpan(512, 92));

            PartitionTable? table = GptFormat.Decode(
                (offset, length) => bytes[(int)offset..][..length],
                bytes.Length,
                512,
                isBackup: false
            );

            Assert.All(table?.Partitions ?? [], one => Assert.InRange(one.Start, 0, one.End - 1));
            decoded += table is null ? 0 : 1;
        }

        Assert.InRange(decoded, 500, 1900);

        static void Seal(Span<byte> sum, Span<byte> covered)
        {
            sum.Clear();
            BinaryPrimitives.WriteUInt32LittleEndian(sum, (uint)ReflectedCrc.Crc32.Compute(covered));
        }
    }

    [FactWith("sfdisk")]
    public void ADeviceThatHangsIsLeftToAnotherProcess()
    {
        Disk sound = WithOsd(_disks.Add("sda"), _store),
            hung = _disks.Add("sdb");
        File.Delete(hung.Path);
        SystemTool.Run("mkfifo", hung.Path); // opening it waits for a writer
        int waiting = CountThreadsThatOpenAPipe();

        SurveyedDisk[] found = DiskSurvey.Read([hung, sound], namesContent: true, TimeSpan.FromSeconds(3));

        Assert.True(found[0].IsUnread);
        Assert.Equal([_store], found[1].Stores);
        Assert.Equal(waiting, CountThreadsThatOpenAPipe());

        static int CountThreadsThatOpenAPipe() =>
            SystemFiles
                .List("/proc/self/task")
                .Count(thread => SystemFiles.Read(thread + "/wchan") == "wait_for_partner");
    }

    [TheoryWith("sfdisk")]
    [InlineData(true, "sda")]
    [InlineData(false, "sda sda1 sdb sdb1 nvme0n1")]
    public void ASearchReadsOtherDisksOnlyIfTheKernelsNamesAreOutdated(bool areNamesRight, string expected)
    {
        Disk[] all =
        [
            WithOsd(_disks.Add("sda"), _store),
            _disks.Add("sda/sda1", "partition=1", $"uevent=PARTNAME={(areNamesRight ? _store : Guid.NewGuid()):N}.1"),
            _disks.Add("sdb"),
            _disks.Add("sdb/sdb1", "partition=1", $"uevent=PARTNAME={Guid.NewGuid():N}.1"),
            _disks.Add("nvme0n1", "device/model=Storage Volume"),
        ];
        List<Disk> read = [];

        DiskSurvey survey = DiskSurvey.Search(_store, needsDatabase: true, all, disks =>
        {
            read.AddRange(disks);
            return DiskSurvey.Read(disks);
        });

        Assert.Equal(all[0], survey.PartsOf(_store).Database?.Disk);
        Assert.Equal(expected, string.Join(' ', read.Select(disk => disk.KernelName)));
    }

    [FactWith("sfdisk")]
    public void AnOldDatabaseDoesNotStandInForAnUnreadNewOne()
    {
        SurveyedDisk old = Probe(WithOsd(_disks.Add("sda"), _store)),
            unread = Probe(_disks.Add("sdb"), 0);
        Assert.NotNull(new DiskSurvey([old, unread]).PartsOf(_store).Database);

        _disks.Add("sdb/sdb1", "partition=1", $"uevent=PARTNAME={_store:N}.2");

        Assert.Null(new DiskSurvey([old, unread]).PartsOf(_store).Database);
    }

    [Fact]
    public void OnlyDisksInsideTheMachineAreTakenWithoutBeingNamed()
    {
        Disk[] local = [_disks.Add("ata1/host0/sda"), _disks.Add("nvme0n1", "device/transport=pcie")];
        Disk[] remote =
        [
            _disks.Add("host3/session1/sdb"),
            _disks.Add("host4/rport-4:0-1/sdc"),
            _disks.Add("nvme1n1", "device/transport=rdma"),
            _disks.Add("nvme2n1", "device/nvme2/transport=tcp"),
        ];
        List<Disk> volumes =
        [
            _disks.Add("nvme3n1", "device/model=Storage Volume    "),
            _disks.Add("sdd", "device/vendor=STORAGE ", "device/model=VOLUME    "),
            _disks.Add("nbd0"),
            _disks.Add("nbd0/nbd0p1", "partition=1"),
        ];
        volumes.Add(_disks.Add("dm-0", $"slaves/nbd0p1/dev={volumes[^1].Number}"));
        Disk[] all = [.. local, .. remote, .. volumes];

        Assert.Equal(local, DiskInventory.FindEmpty(all, _ => null));
        Assert.Equal(volumes, all.Where(disk => disk.IsClusterVolume));
    }

    [FactWithLoopDevices]
    public void ALargeSectorDiskIsFoundByItsSecondTable() => OnLoopDevice(_disks.Add("sda"), disk =>
        {
            Overwrite(WithOsd(disk, _store), 4096, [.. "damaged"u8]);
            Assert.Equal([_store], DiskSurvey.Read(disk).Stores);
        });

    [FactWithLoopDevices]
    public void ADiskThatIsMerelyOpenIsRefusedEvenWithWipe() => OnLoopDevice(_disks.Add("sda"), disk =>
        {
            var survey = new DiskSurvey([DiskSurvey.Read(disk)]);
            void Admit() => new DiskAdmission(Guid.NewGuid(), "", []).Admit(survey, disk, DiskUse.Whole, true, []);
            Admit();

            var start = new ProcessStartInfo("sh", ["-c", "exec 3<>$0; echo; read _", disk.Path])
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            };
            using Process guest = Process.Start(start)!;
            using (guest.StandardInput)
            {
                guest.StandardOutput.ReadLine();
                Assert.Contains($"open in process {guest.Id}", Assert.Throws<OperatorException>(Admit).Message);
            }

            guest.WaitForExit();
            OnLoopDevice(disk, upper => Assert.Contains(upper.Path, Assert.Throws<OperatorException>(Admit).Message));
        });

    private static void OnLoopDevice(Disk backing, Action<Disk> test)
    {
        string path = SystemTool.Run("losetup", "--find", "--show", "--sector-size=4096", backing.Path);
        try
        {
            test(Disk.At(path)!);
        }
        finally
        {
            SystemTool.Run("losetup", "--detach", path);
        }
    }

    private static Disk WithOsd(Disk disk, Guid store)
    {
        PartitionTable
            .Empty(disk.Bytes)
            .With(Partition.Of(Guid.NewGuid(), store, PartRole.Database, 8 << 20))!
            .With(Partition.Of(Guid.NewGuid(), store, PartRole.Data, 64 << 20))!
            .Write(disk.Path, disk.SectorBytes);
        return disk;
    }

    private static SurveyedDisk Probe(Disk disk, params long[] badSectors) =>
        new DiskProbe(disk, (offset, length) =>
            badSectors.Any(bad => bad >= offset && bad < offset + length)
                ? throw new IOException("Input/output error")
                : ReadFile(disk, offset, length)
        ).Run(namesContent: true);

    private static byte[] ReadFile(Disk disk, long offset, int length) =>
        new DeviceReader(default).Read(disk.Path, offset, length);

    private static void Overwrite(Disk disk, long offset, byte[] bytes)
    {
        using SafeFileHandle file = File.OpenHandle(disk.Path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        RandomAccess.Write(file, bytes, offset);
    }
}
