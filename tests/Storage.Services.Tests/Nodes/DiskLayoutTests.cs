using Storage.Coding;
using Storage.Hosting.Folders;
using Storage.Machine.Disks;
using Storage.Nodes.Osds;
using Storage.ObjectStore.Device;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>How OSDs lie on disks, and are found there. <c>tests/system/hosts</c> has the same with real
/// devices.</summary>
public sealed class DiskLayoutTests : IDisposable
{
    private const long MiB = 1 << 20,
        GiB = 1 << 30;

    private static readonly Guid s_cluster = Guid.NewGuid();
    private readonly Guid _store = Guid.NewGuid();
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-layout-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData(1024 * MiB, 256 * MiB)]
    [InlineData(8 * GiB, 2 * GiB)]
    [InlineData(50 * GiB, 4 * GiB)]
    [InlineData(20_000 * GiB, 800 * GiB)]
    public void TheDatabaseFollowsTheSizeOfTheDisk(long disk, long database)
    {
        Assert.Equal(new DiskLayout(disk - database, database, 0), DiskLayout.Plan(disk, hasFastDevice: false, null));
        Assert.Equal(disk, DiskLayout.Plan(disk, hasFastDevice: true, null).DataBytes);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(255 * MiB)]
    [InlineData(8 * GiB)]
    [InlineData(long.MaxValue)]
    public void ADatabaseThatIsTooSmallOrLeavesNoRoomIsRefused(long size) =>
        Assert.Contains(
            "--db-size",
            Assert.Throws<OperatorException>(() => DiskLayout.Plan(8 * GiB, false, size)).Message
        );

    [Fact]
    public void AShareTakesTheGapThatAnotherHasLeftAndNothingBeyondTheDisk()
    {
        PartitionTable table = PartitionTable.Empty(302 * MiB);
        for (int i = 0; i < 3; i++)
        {
            table = table.With(Part(PartRole.Database, 100 * MiB))!;
        }

        Assert.Null(table.With(Part(PartRole.Journal, MiB)));
        Assert.Null(table.With(Part(PartRole.Journal, long.MaxValue)));
        Partition again = table.Without(one => one.Number == 2).With(Part(PartRole.Journal, 100 * MiB))!.Partitions[^1];
        Assert.Equal((2, 101 * MiB), (again.Number, again.Start));
    }

    [FactWith("sfdisk")]
    public void ATableOverAnOldStoreIsReadBackAndKeepsTheEntriesOfOtherPrograms()
    {
        OsdFolder.FormatStore(_folder, 128 * MiB, Guid.NewGuid());
        string disk = Path.Combine(_folder, "block");
        var foreign = new Partition(0, 0, MiB, Guid.NewGuid(), Guid.NewGuid(), "swap, \"größer\"")
        {
            Attributes = "LegacyBIOSBootable GUID:48 GUID:63",
        };
        PartitionTable table = PartitionTable.Empty(128 * MiB).With(foreign)!.With(Part(PartRole.Data, 100 * MiB))!;

        table.Write(disk, 512);

        byte[] Read(long offset, int length) => new DeviceReader(default).Read(disk, offset, length);
        PartitionTable read = GptFormat.Decode(Read, 128 * MiB, 512, isBackup: true)!;
        Assert.Equal(table.Id, read.Id);
        Assert.Equal(table.Partitions, read.Partitions);
        Assert.Equal([_store], read.Stores);
        Assert.Equal(new DiskFinding("a partition table (GPT)"), RawDisk.Inspect(128 * MiB, Read));
    }

    [Fact]
    public void TheNewestFinishedDatabaseCountsWithTheJournalBesideIt()
    {
        SurveyedDisk Fast(string name, int generation) =>
            DiskWith(name, Part(PartRole.Database, MiB, generation), Part(PartRole.Journal, MiB, generation));

        OsdParts parts = new DiskSurvey([Fast("old", 1), Fast("new", 2), Fast("begun", Partition.Unfinished)]).PartsOf(
            _store
        );

        Assert.Equal((null, "new", "new"), (parts.Data, parts.Database?.Disk.Path, parts.Journal?.Disk.Path));
    }

    [Fact]
    public void ACopyOfADiskIsNotGuessedAt()
    {
        var survey = new DiskSurvey([DiskWith("a", Part(PartRole.Data, MiB)), DiskWith("b", Part(PartRole.Data, MiB))]);

        Assert.StartsWith("a and b both hold", Assert.Throws<OperatorException>(() => survey.PartsOf(_store)).Message);
    }

    [Fact]
    public void ADiskTellsWhoseItIsWithoutBeingMounted()
    {
        SurveyedDisk disk = DiskWith("a", Part(PartRole.Data, MiB));
        OsdInfo[] osds = [new() { Id = 7, Uuid = _store.ToString() }];

        Assert.Equal("osd.7", new DiskAdmission(s_cluster, _folder, osds).Describe(disk));
        Assert.Contains("purged", new DiskAdmission(s_cluster, _folder, []).Describe(disk));
        Assert.Contains("another cluster", new DiskAdmission(Guid.NewGuid(), _folder, []).Describe(disk));
    }

    [Fact]
    public void AnOldDiskWithoutItsFolderIsToldTheWayOut()
    {
        var osd = new OsdInfo { Id = 2, Uuid = _store.ToString() };
        var whole = new SurveyedDisk(new Disk("/dev/sdb", "0:1"), new DiskFinding("a store", _store), null);

        Assert.Contains(
            "'storage osd replace 2 --device /dev/sdb --wipe'",
            new DiskAdmission(s_cluster, _folder, [osd]).FindMissingPart(osd, new DiskSurvey([whole]).PartsOf(_store))
        );
    }

    [Fact]
    public void ADiskThatCouldNotBeReadIsNotWiped()
    {
        var disk = new Disk("/dev/sdb", "0:1");
        var survey = new DiskSurvey([new SurveyedDisk(disk, new DiskFinding("who knows"), null) { IsUnread = true }]);
        var admission = new DiskAdmission(s_cluster, _folder, []);

        Assert.Contains(
            "it is not written",
            Assert.Throws<OperatorException>(() => admission.Admit(survey, disk, DiskUse.Whole, true, [])).Message
        );
    }

    [Fact]
    public void DatabaseIsNotGivenUpWhileADiskDoesNotAnswer()
    {
        var osd = new OsdInfo { Id = 7, Uuid = _store.ToString() };
        SurveyedDisk data = DiskWith("a", Part(PartRole.Data, MiB)),
            fast = DiskWith("b", Part(PartRole.Database, MiB)),
            silent = new(new Disk("/dev/slow", "0:0"), new DiskFinding("who knows"), null) { IsUnread = true };
        Assert.True(OsdConversion.IsDatabaseLost(osd, new DiskSurvey([data])));
        Assert.False(OsdConversion.IsDatabaseLost(osd, new DiskSurvey([data, fast, silent])));
        Assert.Matches(
            "/dev/slow could not be read.*--refill",
            Assert
                .Throws<OperatorException>(() => OsdConversion.IsDatabaseLost(osd, new DiskSurvey([data, silent])))
                .Message
        );
    }

    private static SurveyedDisk DiskWith(string name, params Partition[] partitions) =>
        new(
            new Disk(name, "0:" + name),
            new DiskFinding("a store"),
            new PartitionTable(Guid.NewGuid(), GiB, partitions)
        );

    private Partition Part(PartRole role, long bytes, int generation = 1) =>
        Partition.Of(s_cluster, _store, role, bytes, generation);
}
