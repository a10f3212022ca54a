using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>A mute holds for the problem that the operator has seen, and for no other.</summary>
public sealed class HealthMuteTests
{
    private const string Code = "OSD_DOWN";

    private readonly CoreHarness _core = new(osds: 4);
    private ulong _instance = 100;

    private bool IsMuted => Finding(Code).IsMuted;

    private bool IsStored => _core.Map.Configuration.ContainsKey("mute/" + Code);

    [Fact]
    public void AMuteEndsWhenItsCheckClears()
    {
        Stop(0);
        Mute();
        Pass(30);
        Assert.True(IsMuted);
        Start(0);
        Assert.Empty(_core.Map.Configuration);
        Stop(0);
        Assert.False(IsMuted);
    }

    [Fact]
    public void AnotherOsdIsNeverMutedThoughTheCountStaysTheSame()
    {
        Stop(0);
        Mute();
        _core.Boot(0, ++_instance);
        _core.Leader.HandleStopping(new OsdId(1), 100);
        _core.Settle();
        Assert.Equal((1L, false), (Finding(Code).Count, IsMuted));
        Pass(1);
        Assert.False(IsStored);
    }

    [Fact]
    public void AMuteStaysWhileItsCheckImprovesAndEndsWithARelapse()
    {
        Stop(0);
        Stop(1);
        Mute();
        Start(1);
        Assert.True(IsMuted);
        Stop(1);
        Assert.Equal((false, false), (IsMuted, IsStored));
    }

    [Fact]
    public void AStickyMuteHidesLaterProblemsUntilItIsEnded()
    {
        Stop(0);
        Mute();
        Mute(sticky: true);
        Start(0);
        Stop(1);
        Assert.True(IsMuted);
        _core.Admin("HealthUnmute", new HealthUnmuteRequest { Code = Code });
        Assert.Empty(_core.Map.Configuration);
    }

    [Fact]
    public void AMuteInAdvanceWaitsAndCoversWhatFailsInTheFirstMinute()
    {
        Assert.Contains("not raised now", Mute());
        Pass(400);
        Stop(0);
        Pass(20);
        Stop(1);
        Pass(60);
        Assert.True(IsMuted);
        Stop(2);
        Assert.Equal((false, false), (IsMuted, IsStored));
    }

    [Fact]
    public void ANewLeaderKeepsAMuteUntilItsOsdsHaveHadTimeToReport()
    {
        _core.Statistics(1, used: 86);
        Mute("OSD_NEARFULL");
        _core.Elect();
        _core.Pass(3);
        _core.Statistics(1, used: 87);
        Assert.True(Finding("OSD_NEARFULL").IsMuted);

        _core.Elect();
        Pass(310);
        Assert.Empty(_core.Map.Configuration);
    }

    [Fact]
    public void MonitorsOfRelease14ReadTheMuteAndTheirOwnMutesStaySticky()
    {
        Stop(0);
        Mute();
        Assert.Equal("0", _core.Map.Configuration["mute/" + Code]);

        // Such a leader replaces a mute, and later ends it, without knowing of its scope.
        _core.Change(draft => draft.SetConfiguration("mute/" + Code, $"{long.MaxValue}"));
        Stop(1);
        Assert.True(IsMuted);
        _core.Change(draft => draft.SetConfiguration("mute/" + Code, null));
        Pass(1);
        Assert.Empty(_core.Map.Configuration);
    }

    [Fact]
    public void AWarningThatBecomesAnErrorIsWorseAndManyThingsAreOnlyCounted()
    {
        MuteScope scope = MuteScope.Parse(MuteScope.Of(Groups(5000)).Encode())!;
        Assert.InRange(scope.Encode().Length, 1, 20);
        Assert.True(scope.Covers(Groups(4000)));
        Assert.False(scope.Covers(Groups(5001)));
        Assert.False(scope.Covers(Groups(4000) with { Level = HealthLevel.Error }));

        // The details name only the first 50.
        Assert.False(MuteScope.Of(Groups(100)).Covers(Groups(100, from: 1)));

        static HealthFinding Groups(int count, int from = 0)
        {
            List<HealthFinding> findings = [];
            string[] lines = [.. Enumerable.Range(from, count).Select(seed => $"pg 1.{seed:x} is degraded")];
            HealthReport.Add(findings, HealthCodes.PgDegraded, "", lines, "");
            return findings[0];
        }
    }

    [Theory]
    [InlineData("osd.3 is down since epoch 17: restarting, 30 s of grace left", "osd.3")]
    [InlineData("osd.3: 3 slow, the oldest a write", "osd.3")]
    [InlineData("pg 1.2f is active+degraded, acting [1,2]", "pg 1.2f")]
    [InlineData("pool 'vms' holds 4000 bytes", "pool 'vms'")]
    [InlineData("flag noout is set", "flag noout is set")]
    [InlineData("job 1-a (backup vms/db): no room", "job (backup vms/db)")]
    [InlineData("schedule 7days (due at 03:00): no gateway", "schedule 7days")]
    [InlineData("without host h1, osd.2 would be 96 % full", "without host h1")]
    [InlineData("bucket 2024 has waited for 31 minutes", "bucket 2024 has waited for")]
    public void ALinesSubjectHasItsNameAndNothingThatChanges(string line, string subject) =>
        Assert.Equal(subject, HealthSubjects.Of(line));

    private HealthFinding Finding(string code) =>
        HealthReport
            .Make(_core.State, _core.Leader.Statistics, _core.Quorum(), _core.Leader.Policy, _core.Now)
            .Single(finding => finding.Code == code);

    private string Mute(string code = Code, bool sticky = false) =>
        ((ChangeReply)_core.Admin("HealthMute", new HealthMuteRequest { Code = code, Sticky = sticky }).Reply!).Message;

    private void Stop(int osd)
    {
        _core.Leader.HandleStopping(new OsdId(osd), _core.Osd(osd).Instance);
        _core.Settle();
        Pass(1);
    }

    private void Start(int osd)
    {
        _core.Boot(osd, ++_instance);
        _core.Settle();
        Pass(1);
    }

    private void Pass(double seconds) =>
        _core.Pass(seconds, [.. _core.Map.Osds.Where(osd => osd.IsUp).Select(osd => osd.Id.Value)]);
}
