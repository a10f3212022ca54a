using System.Runtime.Versioning;
using System.Text;
using Storage.Machine.Smart;
using Storage.Messaging;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>SMART data, from a script that stands in for smartctl.</summary>
[SupportedOSPlatform("linux")]
public sealed class SmartTests : IDisposable
{
    private const string Ata = """
        {"smartctl": {"exit_status": 0}, "device": {"protocol": "ATA"}, "model_name": "Disk 20", "serial_number": "Z1",
         "smart_status": {"passed": true}, "temperature": {"current": 36}, "ata_smart_attributes": {"table": [
          {"id": 1, "name": "Raw_Read_Error_Rate", "when_failed": "", "raw": {"value": 781349, "string": "781349"}},
          {"id": 5, "name": "Reallocated_Sector_Ct", "when_failed": "", "raw": {"value": 65544, "string": "8 (1 0)"}},
          {"id": 190, "name": "Airflow_Temperature_Cel", "when_failed": "past", "raw": {"value": 36, "string": "36"}},
          {"id": 197, "name": "Current_Pending_Sector", "when_failed": "", "raw": {"value": 0, "string": "0"}}]},
         "ata_device_statistics": {"pages": [{"number": 1, "table": [{"offset": 8, "value": 412}]},
          {"number": 7, "table": [{"offset": 8, "size": 1, "value": 2}]}]}}
        """;

    private const string Scsi = """
        {"device": {"protocol": "SCSI"}, "scsi_model_name": "Disk 20", "serial_number": "Z1",
         "smart_status": {"passed": true}, "temperature": {"current": 36}, "scsi_grown_defect_list": 3,
         "scsi_error_counter_log": {"read": {"total_errors_corrected": 1410362924, "total_uncorrected_errors": 0}}}
        """;

    private const string Nvme = """
        {"device": {"protocol": "NVMe"}, "model_name": "Disk 20", "serial_number": "Z1",
         "smart_status": {"passed": true, "nvme": {"value": 0}}, "temperature": {"current": 36},
         "nvme_smart_health_information_log": {"critical_warning": 0, "percentage_used": 3, "media_errors": 0}}
        """;

    private readonly string _folder = Directory.CreateTempSubdirectory("smart-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData("Pending_Sector_Count", DiskCondition.Failing)]
    [InlineData("Uncorrectable_ECC_Ct", DiskCondition.Failing)]
    [InlineData("Uncor_Read_Error_Ct", DiskCondition.Failing)]
    [InlineData("Reallocate_NAND_Blk_Cnt", DiskCondition.Failing)]
    [InlineData("Reallocated_Block_Count", DiskCondition.Failing)]
    [InlineData("Host_Reads_GiB", DiskCondition.Good)]
    public void CountersAreKnownByEachMakersName(string name, DiskCondition expected) =>
        Assert.Equal(expected, Judge(Ata.Replace("Raw_Read_Error_Rate", name, StringComparison.Ordinal)).Condition);

    [Theory]
    [InlineData(
        Ata,
        """
            "ata_smart_self_test_log": {"standard": {"table": [
              {"type": {"value": KIND}, "status": {"value": 0, "passed": true}},
              {"type": {"value": 2}, "status": {"value": 121, "passed": false}}]}}
            """
    )]
    [InlineData(
        Scsi,
        """
            "smartctl": {"exit_status": 128}, "scsi_self_test_0": {"code": {"value": KIND}, "result": {"value": 0}},
            "scsi_self_test_1": {"code": {"value": 2}, "result": {"value": 7}}
            """
    )]
    [InlineData(
        Nvme,
        """
            "nvme_self_test_log": {"table": [{"self_test_code": {"value": KIND}, "self_test_result": {"value": 0}},
              {"self_test_code": {"value": 2}, "self_test_result": {"value": 7}}]}
            """
    )]
    public void AFailedSelfTestCountsUntilALongOneHasPassed(string document, string log)
    {
        const string Short = "1",
            Long = "2";
        DiskHealth After(string kind) =>
            Judge($"{document[..^1]}, {log.Replace("KIND", kind, StringComparison.Ordinal)}}}");

        Assert.Equal("a self-test has failed", After(Short).Detail);
        Assert.Equal(DiskCondition.Good, After(Long).Condition);
    }

    [Theory]
    [InlineData(Ata, "\"exit_status\": 0", "\"exit_status\": 128", "a self-test has failed")]
    [InlineData(Ata, "\"passed\": true", "\"passed\": false", "its self-assessment has failed")]
    [InlineData(Ata, "\"string\": \"0\"", "\"string\": \"16\"", "16 sectors that cannot be read")]
    [InlineData(Ata, "8 (1 0)", "1975", "1975 replaced sectors")]
    [InlineData(Ata, "\"past\"", "\"now\"", "Airflow_Temperature_Cel is past the maker's threshold")]
    [InlineData(Ata, "\"value\": 2}", "\"value\": 97}", "97 % of its rated writes used")]
    [InlineData(Scsi, "list\": 3", "list\": 300", "300 replaced sectors")]
    [InlineData(Scsi, "errors\": 0", "errors\": 12", "12 uncorrected read errors")]
    [InlineData(Nvme, "warning\": 0", "warning\": 9", "its spare blocks run out, it has become read-only")]
    [InlineData(Nvme, "used\": 3", "used\": 104", "104 % of its rated writes used")]
    [InlineData(Nvme, "errors\": 0", "errors\": 40", "40 media errors")]
    public void SoundDiskIsGoodAndEachSignOfDeathIsNamed(string document, string sound, string dying, string detail)
    {
        DiskHealth good = Judge(document);
        Assert.Equal(
            (DiskCondition.Good, "Disk 20", "Z1", 36),
            (good.Condition, good.Model, good.Serial, good.Temperature)
        );
        DiskHealth bad = Judge(document.Replace(sound, dying, StringComparison.Ordinal));
        Assert.Equal((DiskCondition.Failing, detail), (bad.Condition, bad.Detail));
    }

    [Theory]
    [InlineData("""{"smartctl": {"messages": [{"string": "Permission denied"}], "exit_status": 2}}""", "Permission")]
    [InlineData("=======> UNRECOGNIZED OPTION: json", "version 7")]
    [InlineData("[1]", "no SMART data")]
    public void DiskThatTellsNothingIsUnknownWithTheReason(string document, string reason)
    {
        Assert.Equal(DiskCondition.Unknown, Judge(document).Condition);
        Assert.Contains(reason, Judge(document).Detail, StringComparison.Ordinal);
    }

    [Fact]
    public void DamagedDocumentsNeverThrow()
    {
        var random = new Random(1);
        for (int i = 0; i < 3000; i++)
        {
            byte[] bytes = Encoding.UTF8.GetBytes(((string[])[Ata, Scsi, Nvme])[i % 3]);
            bytes[random.Next(bytes.Length)] = (byte)(i % 2 == 0 ? random.Next(256) : "-9e.\\[ "[random.Next(7)]);
            DiskHealth disk = SmartDocument.Judge("/dev/fake", bytes);
            Assert.DoesNotContain(disk.Model + disk.Serial + disk.Detail, char.IsControl);
        }
    }

    [Fact]
    public async Task OsdWithoutRootReadsWhatRootHasSavedUntilThatIsOld()
    {
        string failing = Nvme.Replace("true", "false", StringComparison.Ordinal);
        const string Arguments = "--json --all --log=devstat,7 /dev/fake";
        SmartSource source = Fake($"[ \"$*\" = '{Arguments}' ] && echo '{failing}'; exit 8");
        Assert.Contains("storage-smart.timer", source.ReadSaved("fake").Detail, StringComparison.Ordinal);
        DiskHealth asked = await source.AskAsync("fake", saves: true, CancellationToken.None);
        Assert.Equal(DiskCondition.Failing, asked.Condition);

        await using var watch = new SmartWatch(
            ["fake"],
            source,
            asksItself: false,
            TimeSpan.FromMilliseconds(10),
            Assert.Fail
        );
        Assert.True(SpinWait.SpinUntil(() => watch.Disks.Count == 1, TimeSpan.FromSeconds(30)));
        Assert.Equal(asked, watch.Disks[0]);
        File.SetLastWriteTimeUtc(Path.Combine(source.Folder, "fake.json"), DateTime.UtcNow.AddHours(-2));
        Assert.Equal(DiskCondition.Unknown, source.ReadSaved("fake").Condition);
    }

    [Theory]
    [InlineData("exec sleep 600", 0.3, "did not answer within 0.3 s")]
    [InlineData("exec yes", 60, "printed more than 1 MiB")]
    [InlineData(null, 60, "install smartmontools")]
    public async Task ProgramThatHangsFloodsOrIsMissingLeavesTheDiskUnknown(string? script, double seconds, string why)
    {
        DiskHealth disk = await Fake(script, seconds).AskAsync("fake", saves: false, CancellationToken.None);
        Assert.Equal(DiskCondition.Unknown, disk.Condition);
        Assert.Contains(why, disk.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public void DisksAreFoundThroughPartitionsLoopDevicesAndDeviceMapper()
    {
        foreach (string folder in (string[])["sda/sda2", "sdb/slaves", "dm-0/slaves", "loop3/loop"])
        {
            Directory.CreateDirectory(Path.Combine(_folder, folder));
        }

        File.WriteAllText(Path.Combine(_folder, "sda/sda2/partition"), "2");
        Directory.CreateSymbolicLink(Path.Combine(_folder, "dm-0/slaves/sda2"), "../../sda/sda2");
        Directory.CreateSymbolicLink(Path.Combine(_folder, "dm-0/slaves/sdb"), "../../sdb");
        Directory.CreateSymbolicLink(Path.Combine(_folder, "253:0"), "dm-0");
        File.WriteAllText(Path.Combine(_folder, "loop3/loop/backing_file"), "/dev/volume\n");
        string loop = Path.Combine(_folder, "loop3");
        Assert.Equal(
            ["sda", "sdb"],
            PhysicalDisks.Under(loop, path => path == "/dev/volume" ? Path.Combine(_folder, "253:0") : null)
        );
        Assert.Equal(["loop3"], PhysicalDisks.Under(loop, _ => null));

        File.WriteAllText(Path.Combine(_folder, "block"), "a store in a file");
        Assert.Empty(PhysicalDisks.OfOsd(_folder));
    }

    private static DiskHealth Judge(string document) =>
        SmartDocument.Judge("/dev/fake", Encoding.UTF8.GetBytes(document));

    private SmartSource Fake(string? script, double seconds = 60)
    {
        string program = Path.Combine(_folder, "smartctl");
        if (script is not null)
        {
            File.WriteAllText(program, $"#!/bin/sh\n{script}\n");
            File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        }

        return new SmartSource(new Smartctl(program, TimeSpan.FromSeconds(seconds)), Path.Combine(_folder, "saved"));
    }
}
