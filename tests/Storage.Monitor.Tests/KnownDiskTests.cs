using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Orders;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What the monitors remember of the disk of osd.1.</summary>
public sealed class KnownDiskTests
{
    private static readonly DiskHealth s_fast = new("/dev/nvme0n1", DiskCondition.Good, "")
    {
        Model = "P5",
        Serial = "F9",
    };

    private TierHarness _cluster = new();

    [Fact]
    public void ANewLeaderNamesADeadDiskThatHadStoppedTellingItsSerialNumber()
    {
        Report(s_fast);
        Report(s_fast with { Model = "", Serial = "" });
        Kill();

        (Refusal refusal, string text) = Identify();

        Assert.Equal(Refusal.None, refusal);
        Assert.All((string[])["osd.1 is down", "in host1", "/dev/sdb (HD4 S7)", "/dev/nvme0n1 (P5 F9)"], part =>
            Assert.Contains(part, text, StringComparison.Ordinal)
        );
        Assert.Equal(
            (ulong)TierHarness.DiskBytes,
            _cluster.Core.Leader.KnownDisks.Find(_cluster.Core.Osd(1))!.TotalBytes
        );
    }

    [Fact]
    public void NobodyIsSentAfterASerialNumberThatIsNotKnown()
    {
        _cluster.Osd = report => report with { Device = "/dev/vdb" };
        _cluster.Pass(3);
        Kill();

        Assert.Contains(
            "no serial number is known: 'storage disk ls' on host1",
            Identify().Text,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void AnUnchangedDiskIsNotWrittenAgain()
    {
        Report(s_fast);
        int proposals = _cluster.Core.Proposals;

        Report(s_fast with { Temperature = 50 });

        Assert.Equal(proposals, _cluster.Core.Proposals);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void TheRecordGoesWithTheDisk(bool isPurged)
    {
        Report(s_fast);
        _cluster.Do("OsdDown", new OsdIdsRequest { Osds = { 1 } });
        Assert.Single(_cluster.Core.State.Records.Under("osd-disk/"));
        if (isPurged)
        {
            _cluster.Do("OsdPurge", new OsdPurgeRequest { Osd = 1, Confirmed = true });
        }
        else
        {
            _cluster.Core.Change(draft => draft.Set(_cluster.Core.Osd(1) with { Uuid = CoreHarness.Uuid(77) }));
        }

        _cluster.Pass(5);

        Assert.Empty(_cluster.Core.State.Records.Under("osd-disk/"));
    }

    [Fact]
    public void NothingIsKeptBeforeTheUpgradeIsFinished()
    {
        _cluster = new TierHarness(level: FormatLevel.NodeRecords - 1);
        Report(s_fast);
        Kill();

        Assert.Contains("Run 'storage disk ls' on host1", Identify().Refusal.Message, StringComparison.Ordinal);
    }

    private (Refusal Refusal, string Text) Identify() =>
        OsdOrderVerbs.IdentifySilent(_cluster.Core.Leader, _cluster.Core.Osd(1));

    private void Report(DiskHealth disk)
    {
        _cluster.Osd = report =>
            report.Osd.Value == 1 ? report with { Device = "/dev/sdb (HD4 S7)", Disks = [disk] } : report;
        _cluster.Pass(3);
    }

    private void Kill()
    {
        _cluster.Do("OsdDown", new OsdIdsRequest { Osds = { 1 } });
        _cluster.Core.Elect();
    }
}
