using Storage.Cluster;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>A cluster goes on writing old formats until every daemon reads the new ones and an operator says
/// so.</summary>
public sealed class UpgradeTests
{
    [Fact]
    public void NewFormatsBeginWhenEveryDaemonReadsThemAndAnOperatorSaysSo()
    {
        var core = new CoreHarness(osds: 2, level: FormatLevel.First);
        Assert.Equal(FormatLevel.First, core.Map.Level);
        Assert.Equal(FormatLevel.First, core.Map.Encode()[0]);

        ExpectRefusal(core, "osd.0 has not reported yet, osd.1 has not reported yet");
        core.ReportLevel(0, FormatLevel.Newest);
        core.ReportLevel(1, FormatLevel.First);
        ExpectRefusal(core, "osd.1 runs an older release");
        core.ReportLevel(1, FormatLevel.Newest);
        core.MonitorLevels["a"] = 0;
        ExpectRefusal(core, "mon.a does not run");
        core.MonitorLevels["a"] = FormatLevel.Newest;
        core.IsRemovingMonitor = true;
        ExpectRefusal(core, "a monitor that was removed has not left the quorum yet");
        core.IsRemovingMonitor = false;

        (Refusal refusal, Google.Protobuf.IMessage? reply) = Finish(core);
        Assert.Equal(RefusalReason.None, refusal.Reason);
        Assert.True(((ChangeReply)reply!).Changed);
        Assert.Equal(FormatLevel.Newest, core.Map.Level);
        Assert.Matches("^volume_jobs_[0-9a-f]{16}$", OperatorObjects.NameIn(core.Map, OperatorObjects.Jobs));

        var restarted = new Storage.Monitor.Core.MapState();
        restarted.Restore(core.State.Encode());
        Assert.Equal(FormatLevel.Newest, restarted.Map!.Level);
        Assert.False(((ChangeReply)Finish(core).Reply!).Changed);
    }

    [Fact]
    public void TheFinishNamesTheOsdsThatAreDown()
    {
        var core = new CoreHarness(osds: 2, level: FormatLevel.SickDisks);
        core.ReportLevel(0, FormatLevel.Newest);
        core.Admin("OsdDown", new OsdIdsRequest { Osds = { 1 }, Confirmed = true });

        Assert.EndsWith("this release: osd.1", ((ChangeReply)Finish(core).Reply!).Message, StringComparison.Ordinal);
    }

    private static (Refusal Refusal, Google.Protobuf.IMessage? Reply) Finish(CoreHarness core) =>
        core.Admin("FinishUpgrade", new FinishUpgradeRequest());

    private static void ExpectRefusal(CoreHarness core, string reason)
    {
        Refusal refusal = Finish(core).Refusal;
        Assert.Equal(RefusalReason.NotAllowedNow, refusal.Reason);
        Assert.StartsWith(reason, refusal.Message, StringComparison.Ordinal);
        Assert.Equal(FormatLevel.First, core.Map.Level);
    }
}
