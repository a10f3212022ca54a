using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Cron lines and time zones. In Berlin the clocks skip an hour on 28 March 2027, and repeat one on 31
/// October.</summary>
public sealed class ScheduleTimingTests
{
    private const string Berlin = "Europe/Berlin";

    private readonly JobWorld _world = new();

    [Theory]
    [InlineData("0 2 * * SUN", 0, "03-14", "03-14T01:00 03-21T01:00 03-28T01:00 04-04T00:00")]
    [InlineData("30 2 * * *", 0, "03-27", "03-27T01:30 03-28T01:00 03-29T00:30")]
    [InlineData("30 2 * * *", 0, "10-30", "10-30T00:30 10-31T00:30 11-01T01:30")]
    [InlineData("@hourly", 0, "10-31", "10-31T00:00 10-31T01:00 10-31T02:00")]
    [InlineData("@MONTHLY", 0, "02-15", "02-28T23:00 03-31T22:00")]
    [InlineData("", 24, "10-30", "10-30T00:30 10-31T00:30 11-01T01:30")]
    [InlineData("", 48, "03-26", "03-26T01:30 03-28T01:00 03-30T00:30")]
    [InlineData("", 12, "10-30", "10-30T00:30 10-30T12:30 10-31T00:30 10-31T12:30")]
    public void RunsFollowTheClocksOfTheZoneAndNoneLooksLikeAWrongClock(string cron, int hours, string day, string runs)
    {
        long now = Moment(day + "T00:00");
        var record = new ScheduleRecord { Schedule = new(), Tag = "tag" };
        var request = new CreateScheduleRequest
        {
            Cron = cron,
            EverySeconds = hours * 3600,
            At = hours == 0 ? "" : "02:30",
            TimeZone = Berlin,
        };
        var timing = ScheduleTiming.Set(record.Schedule, request, TimeSpan.FromMinutes(1), now);
        long due = timing.First(now);
        foreach (string run in runs.Split(' '))
        {
            Assert.Equal(Times.Text(Moment(run)), Times.Text(due));
            ScheduleTiming.Plan(record, now, due);
            Assert.InRange(StoredSchedule.Of("/a", record).WrittenAfter, now - 60_000 - (hours * 3_600_000L), now);
            (now, due) = (due, timing.After(due));
        }
    }

    [Theory]
    [InlineData("0 2 * * MON-FRI", "01-04T01:00", "01-17T12:00", "01-15T01:00", 9)]
    [InlineData("0 2 * * *", "01-04T01:00", "01-04T01:00", "01-04T01:00", 0)]
    [InlineData("* * * * *", "01-01T00:00", "12-01T00:07:30", "12-01T00:07", 10_000)]
    public void OfTheTimesThatHavePassedOnlyTheLastIsDue(
        string cron,
        string due,
        string now,
        string last,
        long passed
    ) =>
        Assert.Equal(
            (Moment(last), passed),
            new ScheduleTiming(new() { Cron = cron, TimeZone = Berlin }).CatchUp(Moment(due), Moment(now))
        );

    [Theory]
    [InlineData("0 2 1 * MON", "two ways")]
    [InlineData("0 0 2 * * *", "no seconds")]
    [InlineData("@reboot", "no cron line")]
    [InlineData("@every_second", "no cron line")]
    [InlineData("0 25 * * *", "no cron line")]
    [InlineData("H 2 * * *", "no cron line")]
    [InlineData("0 2 30 2 *", "no year has")]
    public void ADoubtfulLineIsRefused(string line, string words) =>
        Assert.Contains(
            words,
            Assert.Throws<OperatorException>(() => CronLines.Parse(line)).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public void ALineThatIsTakenHasRunsThatAreAMinuteApartAtLeast()
    {
        string[] fields =
        [
            "*",
            "*",
            "*",
            "?",
            "0",
            "7",
            "31",
            "2",
            "*/5",
            "5-1",
            "1,2",
            "L",
            "5L",
            "1#5",
            "9W",
            "-",
            "é",
        ];
        var random = new Random(1);
        int taken = 0;
        for (int round = 0; round < 1000; round++)
        {
            var request = new CreateScheduleRequest
            {
                Cron = string.Join(' ', random.GetItems(fields, 5)),
                TimeZone = "Australia/Lord_Howe",
            };
            var schedule = new Schedule();
            Exception? refusal = Record.Exception(() =>
                ScheduleTiming.Set(schedule, request, default, Moment("04-03T14:00"))
            );
            Assert.True(
                refusal is ServiceException || (refusal is null && schedule.EverySeconds is >= 60 and < int.MaxValue),
                $"{request.Cron}: {schedule.EverySeconds} {refusal}"
            );
            taken += refusal is null ? 1 : 0;
        }

        Assert.InRange(taken, 20, 980);
    }

    [Fact]
    public void DaysOfRetentionBeginInTheZone()
    {
        string[] made = ["01-01T22:30", "01-01T23:30", "01-02T22:30"];
        Assert.Equal(["01-01T22:30"], Expired(new() { Daily = 5 }));
        Assert.Equal(["01-01T23:30"], Expired(new() { Daily = 5, TimeZone = Berlin }));
        Assert.Empty(Expired(new() { TimeZone = Berlin }));

        IEnumerable<string> Expired(BackupRetention keep) =>
            BackupMessages.RulesOf(keep).FindExpired(made, one => DateTimeOffset.FromUnixTimeMilliseconds(Moment(one)));
    }

    [Fact]
    public void AGatewayRunsACronLineAndAReplacementReturnsToAnInterval() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            Schedule made = await CreateAsync(_world, Nightly());
            Assert.Equal((Berlin, Berlin, "active"), (made.TimeZone, made.Keep.TimeZone, made.State));
            Assert.Equal(made, await CreateAsync(_world, Nightly()));
            await FailsAsync(ErrorCode.Exists, CreateAsync(_world, new(Nightly()) { TimeZone = "Asia/Tokyo" }));
            await FailsAsync(ErrorCode.Invalid, CreateAsync(_world, new(Nightly()) { EverySeconds = 60 }));

            DateTimeOffset first = Dates.ParseMoment(made.NextRun);
            await using (_world.Start(_world.Ahead(first.AddDays(2) - _world.Store.Time.GetUtcNow())))
            {
                await _world.UntilAsync(async () => (made = await GetAsync()).HasLastRun);
            }

            Assert.Equal(
                (2, Times.Text(first.AddDays(2)), Times.Text(first.AddDays(3))),
                (made.MissedRuns, made.LastRun, made.NextRun)
            );
            Assert.Contains("clock", made.Error, StringComparison.Ordinal);
            made = await CreateAsync(
                _world,
                new(Nightly())
                {
                    Cron = "",
                    TimeZone = "",
                    EverySeconds = 60,
                    Replace = true,
                }
            );
            Assert.True(made is { HasCron: false, HasTimeZone: false, Keep.HasTimeZone: false, State: "active" });
        });

    [Fact]
    public void AGatewayThatLacksTheZoneSaysSoInHealth() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(_world, new(Nightly()) { Cron = "", EverySeconds = 60 });
            var table = new ScheduleTable(_world.Store.Client, 1);
            StoredSchedule there = (await table.ReadAsync("/nightly", default))!;
            Assert.True(
                await table.TryReplaceAsync(there, there.With(next => next.Schedule.TimeZone = "Mars/Olympus"), default)
            );
            await using var gateway = _world.Start();
            await _world.UntilAsync(async () =>
                (await _world.OverdueAsync("pool")).Missed is [var text] && text.Contains("tzdata")
            );
        });

    [Fact]
    public void UntilTheUpgradeIsFinishedOnlyReleasedTimesAreTaken()
    {
        var world = new JobWorld(new VolumeWorld(level: FormatLevel.CalendarSchedules - 1));
        world.Run(async () =>
        {
            await world.CreateAsync("disk", 1);
            var daily = new CreateScheduleRequest(Nightly())
            {
                Cron = "",
                EverySeconds = 86_400,
                At = "02:30",
            };
            await FailsAsync(ErrorCode.Refused, CreateAsync(world, new(Nightly()) { TimeZone = "UTC" }));
            Assert.Contains("finish", await FailsAsync(ErrorCode.Refused, CreateAsync(world, daily)));

            var warnings = new List<string>();
            daily.TimeZone = "";
            Schedule made = await world.Observer.Schedules.CreateAsync(
                daily,
                Caller.Self with
                {
                    Warn = warnings.Add,
                },
                default
            );
            Assert.EndsWith("T02:30:00Z", made.NextRun, StringComparison.Ordinal);
            Assert.Contains("UTC", Assert.Single(warnings), StringComparison.Ordinal);
        });
    }

    private static long Moment(string text) => Dates.ParseMoment($"2027-{text}Z").ToUnixTimeMilliseconds();

    private static CreateScheduleRequest Nightly() =>
        new()
        {
            Schedule = "nightly",
            Volume = "pool/disk",
            Cron = "0  12 * * *",
            TimeZone = "europe/berlin",
            Keep = new() { Daily = 2 },
        };

    private static Task<Schedule> CreateAsync(JobWorld world, CreateScheduleRequest request) =>
        world.Observer.Schedules.CreateAsync(request, Caller.Self, default);

    private Task<Schedule> GetAsync() =>
        _world.Observer.Schedules.GetAsync(new() { Schedule = "pool/nightly" }, Caller.Self, default);
}
