using Google.Protobuf;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

// How the audit log shows what people have typed.
public sealed partial class MonitorClusterTests
{
    [Fact]
    public void ACommandIsOneEntryWithItsWordsItsLoginAndItsCalls()
    {
        AuditEntry command = Typed(7, "node rm", "host3");
        SetFlagFor(command, "noout");
        SetFlagFor(Typed(8, "osd set", "noscrub"), "noscrub");
        SetFlagFor(command, "norebalance");
        ReportEnd(command, AuditResults.Ok);

        Assert.Equal(
            ["ann: osd set noscrub unfinished [noscrub]", "ann: node rm host3 ok [noout norebalance]"],
            Commands(new())
        );
        Assert.Equal(Commands(new())[1..], Commands(new() { Text = "node rm", Who = "ann" }));
        Assert.Equal(Commands(new())[1..], Commands(new() { Count = 1 }));
        Assert.Equal(Commands(new())[..1], Commands(new() { BeforeSequence = Audit()[^1].Sequence }));
        Assert.Equal(["OsdSetFlag", "OsdSetFlag", "OsdSetFlag", "node rm"], Audit().Select(entry => entry.Action));
    }

    [Fact]
    public void ACommandThatTellsOtherWordsOrAnotherResultHidesNoChange()
    {
        AuditEntry command = Typed(7, "pool ls", "");
        ReportEnd(command, AuditResults.Failed);
        SetFlagFor(Typed(8, "osd set", "noscrub"), "noscrub");
        SetFlagFor(command, "noout");

        string[] found = Commands(new() { Text = "OsdSetFlag noout", Result = AuditResults.Ok });

        Assert.Equal(["ann: pool ls failed [noout]"], found);
        Assert.Equal(found[0], Commands(new())[^1]);
    }

    [Theory]
    [InlineData(false, "ann: osd set noout unfinished [noout]|ann: osd set noout ok []")]
    [InlineData(true, "ann: osd set noout ok [noout]")]
    public void OnlyACommandThatBeganWithoutAnIdentityEndsUnderAnother(bool beginsWithout, string expected)
    {
        Principal auditor = NewAuditor(),
            first = beginsWithout ? Principal.Anybody : NewIdentity("operator", "cluster rw", IdentityTests.NewKey());
        AuditEntry command = Typed(7, "osd set", "noout");
        SetFlagFor(command, "noout", first);
        var report = new AuditReportRequest { Entries = { new AuditEntry(command) { Result = AuditResults.Ok } } };
        AskRaw(Leader()!, "AuditReport", report.ToByteArray(), auditor);

        Assert.Equal(expected.Split('|'), Commands(new() { Who = "ann" }));
    }

    private static AuditEntry Typed(ulong id, string action, string subject) =>
        new()
        {
            Id = id,
            CommandId = id,
            Face = AuditText.CommandFace,
            Action = action,
            Subject = subject,
            Login = "ann",
        };

    private void SetFlagFor(AuditEntry command, string flag, Principal? who = null)
    {
        Node follower = _nodes.First(node => !node.Daemon!.IsLeader);
        byte[] body = new OsdFlagRequest { Flag = flag }.ToByteArray();
        var request = new AdminRequest("OsdSetFlag", body) { Command = command };
        _loop.Run(
            () => follower.Daemon!.HandleAdminAsync(request, who ?? Principal.Anybody, default).AsTask(),
            TimeSpan.FromSeconds(5)
        );
    }

    private void ReportEnd(AuditEntry command, string result) =>
        Ask(
            Leader()!,
            "AuditReport",
            new AuditReportRequest { Entries = { new AuditEntry(command) { Result = result } } },
            ChangeReply.Parser
        );

    private string[] Commands(AuditListRequest request)
    {
        request.ByCommand = true;
        return
        [
            .. from entry in Ask(Leader()!, "AuditList", request, AuditListReply.Parser).Entries
            let calls = string.Join(' ', entry.Calls.Select(call => call.Subject))
            select $"{entry.Login}: {AuditText.DeedOf(entry)} {entry.Result} [{calls}]",
        ];
    }
}
