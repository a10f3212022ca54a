using Storage.Daemons.Monitors;
using Storage.Monitor;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Observability.Tests;

/// <summary>What a monitor tells by itself, and when it must not.</summary>
public sealed class MonitorAlarmTests : IDisposable
{
    private const string Withdrawn =
        "192.0.2.1:6789 refuses: the identity node.n3 was withdrawn, or has another key now";
    private const long Day = TimeSpan.MillisecondsPerDay;

    private readonly string _folder = Directory.CreateTempSubdirectory().FullName;
    private readonly Seconds _time = new();
    private readonly List<NoticeText> _sent = [];

    [Fact]
    public void ARemovalOutlivesTheProcessWhichEndsOnceItsAlarmIsTakenBack()
    {
        Dismissal first = Start();
        first.RequireMember();
        first.OnRemoved(new MonitorRemovedException("mon.c was removed"));

        Assert.True(first.IsSilenced);
        Assert.Null(first.Judge(hasLeader: true, owesMessage: true));
        Assert.NotNull(first.Judge(hasLeader: true, owesMessage: false));
        _time.Now += 15;
        Assert.NotNull(first.Judge(hasLeader: true, owesMessage: true));
        Assert.Equal("mon.c was removed", Assert.Throws<MonitorRemovedException>(Start().RequireMember).Message);
    }

    [Fact]
    public void ARefusedMonitorIsSilentAlsoAfterABootAtWhichNobodyAnswersUntilItIsTakenAgain()
    {
        Dismissal first = Start();
        for (; _time.Now < 15; _time.Now++)
        {
            first.OnRefused(Withdrawn);
            Assert.Null(first.Judge(hasLeader: false, owesMessage: false));
            Assert.True(first.IsSilenced);
        }

        Assert.StartsWith(Withdrawn, first.Judge(hasLeader: false, owesMessage: false), StringComparison.Ordinal);

        Dismissal second = Start();
        _time.Now += 3600;
        Assert.Null(second.Judge(hasLeader: false, owesMessage: false));
        Assert.True(second.IsSilenced);

        second.Judge(hasLeader: true, owesMessage: false);
        Assert.False(second.IsSilenced || Start().IsSilenced);
    }

    [Fact]
    public async Task ALostQuorumIsToldAgainWhenClientsBeginToWaitAndAfterEachDayAlsoAcrossARestart()
    {
        foreach (
            (string harm, long now) in new[]
            {
                ("unknown", 1),
                ("unknown", 2),
                ("unavailable", 3),
                ("unavailable", Day),
                ("unavailable", Day + 3),
                ("unavailable", (2 * Day) + 3),
            }
        )
        {
            await new QuorumCalls(_folder).ServeAsync("ops", Alarm(harm, now), null, now, TakeAsync);
        }

        await new QuorumCalls(_folder).ServeAsync("ops", null, "", 3 * Day, TakeAsync);

        Assert.Equal(["began", "worse", "reminder", "reminder", "ended"], _sent.Select(text => text.Event));
        Assert.Distinct(_sent.Select(text => text.Id));
        Assert.Single(_sent.DistinctBy(text => text.Thread));
        Assert.All(_sent, text => Assert.DoesNotContain("storage health", text.Body, StringComparison.Ordinal));
    }

    [Fact]
    public async Task AnEndThatIsRefusedDoesNotHideTheNextAlarm()
    {
        var calls = new QuorumCalls(_folder);
        await calls.ServeAsync("ops", Alarm("unknown", 1), null, 1, TakeAsync);
        Assert.Equal("no", await calls.ServeAsync("ops", null, "", 2, _ => Task.FromResult<string?>("no")));
        await calls.ServeAsync("ops", Alarm("unknown", 3), null, 3, TakeAsync);
        await calls.ServeAsync("ops", Alarm("unknown", 3), null, 4, TakeAsync);

        Assert.Equal(["began", "began"], _sent.Select(text => text.Event));
    }

    [Theory]
    [InlineData("unknown")]
    [InlineData("unavailable")]
    public async Task AnAlarmOfAnotherCauseIsNewsAndNoImprovement(string harm)
    {
        var calls = new QuorumCalls(_folder);
        Notice other = Alarm("unknown", 2);
        other.Cause.Id = "MON_STATE_OLD";

        foreach (Notice alarm in (Notice[])[Alarm(harm, 1), other, other, other])
        {
            await calls.ServeAsync("ops", alarm, null, 3, TakeAsync);
        }

        Assert.Equal(
            ["began quorum", "replaced quorum", "began MON_STATE_OLD"],
            _sent.Select(text => $"{text.Event} {text.Notice.Cause.Id}")
        );
    }

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    private static Notice Alarm(string harm, long began) =>
        new()
        {
            Kind = NoticeKind.Began,
            TimeUnixMs = began,
            BeganUnixMs = began,
            Cause = new HealthCause { Id = "quorum", Harm = harm },
        };

    private Dismissal Start() => new(_folder, _time, Assert.Fail);

    private Task<string?> TakeAsync(Notice notice)
    {
        _sent.Add(new NoticeText(notice, Guid.Empty, ""));
        return Task.FromResult<string?>(null);
    }

    private sealed class Seconds : TimeProvider
    {
        public long Now { get; set; }

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Now;
    }
}
