using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Editing, pausing and running schedules that exist.</summary>
public sealed class ScheduleChangeTests
{
    private const string Often = "pool/often";

    private JobWorld _world = new();

    private ScheduleService Schedules => _world.Observer.Schedules;

    [Fact]
    public void AChangeKeepsWhatItDoesNotNameAndGoesOnToRemoveOlderSnapshots() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600, new() { Last = 3, Monthly = 1 });
            await using var gateway = _world.Start();
            await AwaitRunAsync("");
            Schedule before = await RunNowAsync();

            Schedule after = await UpdateAsync(new() { KeepLast = 1 });

            Assert.Equal(
                new Schedule(before)
                {
                    Keep = new() { Last = 1, Monthly = 1 },
                },
                after
            );
            Assert.Equal([(await RunNowAsync()).LastSnapshot], await _world.Volumes.SnapshotsAsync("disk"));
        });

    [Fact]
    public void ACronLineAndAnIntervalReplaceEachOther() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            Assert.Contains("T02:30:00", (await UpdateAsync(new() { EverySeconds = 86_400, At = "02:30" })).NextRun);

            Schedule byLine = await UpdateAsync(new() { Cron = "15 4 * * *" });
            Assert.Equal(("15 4 * * *", false), (byLine.Cron, byLine.HasAt));
            Assert.Contains("T04:15:00", byLine.NextRun);

            Schedule inTokyo = await UpdateAsync(new() { TimeZone = "Asia/Tokyo" });
            Assert.Contains("T19:15:00", inTokyo.NextRun);
            Assert.Equal("Asia/Tokyo", inTokyo.Keep.TimeZone);

            Schedule again = await UpdateAsync(new() { EverySeconds = 600, TimeZone = "" });
            Assert.Equal((600, false, false), (again.EverySeconds, again.HasCron, again.Keep.HasTimeZone));
        });

    [Fact]
    public void ARefusedChangeLeavesTheScheduleAsItWas() =>
        _world.Run(async () =>
        {
            Schedule made = await CreateAsync(3600);
            UpdateScheduleRequest[] wrong =
            [
                new(),
                new() { KeepLast = 0, Paused = true },
                new() { KeepDaily = -1 },
                new() { EverySeconds = long.MaxValue },
                new() { EverySeconds = 60, Cron = "@daily" },
                new() { Cron = "" },
                new() { At = "25:00" },
                new() { TimeZone = "Moon/Base" },
            ];
            foreach (UpdateScheduleRequest request in wrong)
            {
                Exception refusal = await Assert.ThrowsAnyAsync<Exception>(() => UpdateAsync(request));
                Assert.Equal((request, ErrorCode.Invalid), (request, ServiceException.CodeOf(refusal)));
            }

            Assert.Equal(made, await GetAsync());
            ServiceException missing = await Assert.ThrowsAsync<ServiceException>(() =>
                Schedules.RunAsync(new() { Schedule = "pool/none" }, Caller.Self, default)
            );
            Assert.Equal(ErrorCode.NotFound, missing.Code);
        });

    [Fact]
    public void APausedScheduleRunsOnlyWhenItIsAskedToAndMissesNothing() =>
        _world.Run(async () =>
        {
            await CreateAsync(1, new() { Last = 100 });
            await UpdateAsync(new() { Paused = true });
            await _world.PauseAsync(JobWorld.QuickSchedules.Grace * 4);
            Assert.Empty((await _world.OverdueAsync("pool")).Missed);
            await using var gateway = _world.Start();
            await _world.PauseAsync(TimeSpan.FromSeconds(4));
            Assert.Empty(await _world.Volumes.SnapshotsAsync("disk"));
            Assert.Contains("paused", Assert.Single(await _world.Observer.Protection.SurveyAsync(default)));

            Schedule ran = await RunNowAsync();
            await _world.PauseAsync(TimeSpan.FromSeconds(4));
            Assert.Equal([ran.LastSnapshot], await _world.Volumes.SnapshotsAsync("disk"));
            Assert.Equal(("paused", 0), (ran.State, ran.MissedRuns));

            await UpdateAsync(new() { Paused = false });
            Schedule resumed = await AwaitRunAsync(ran.LastRun);
            Assert.Equal(("active", 0), (resumed.State, resumed.MissedRuns));
            Assert.Empty(await _world.Observer.Protection.SurveyAsync(default));
        });

    [Fact]
    public void PausingAnnouncesTheWarningWhichNamesTheSchedule() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            List<string> told = [];
            Caller caller = Caller.Self with { Warn = told.Add };
            await Schedules.UpdateAsync(new() { Schedule = Often, Paused = true }, caller, default);

            Assert.Matches("health warns.*'storage volume accept-lapse pool/disk'", Assert.Single(told));
            Assert.EndsWith(
                "because it is paused; 'storage schedule resume pool/often' ends that",
                Assert.Single(await _world.Observer.Protection.SurveyAsync(default))
            );
        });

    [Fact]
    public void ANameInAnotherPlaceIsSuggestedOnlyToThoseWhoMayReadIt() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            Caller shop = await _world.Volumes.AddTenantAsync("shop");
            await _world.Observer.Context.Client.ConfirmMapAsync();
            const string Name = "fast/shop/often";
            foreach ((Caller who, bool isTold) in ((Caller, bool)[])[(Caller.Self, true), (shop, false)])
            {
                Task pausing = Schedules.UpdateAsync(new() { Schedule = Name, Paused = true }, who, default);
                Assert.Equal(isTold, (await FailsAsync(ErrorCode.NotFound, pausing)).Contains(Often));
                Task removing = Schedules.RemoveAsync(new() { Schedule = Name, MustExist = true }, who, default);
                Assert.Equal(isTold, (await FailsAsync(ErrorCode.NotFound, removing)).Contains(Often));
            }
        });

    [Fact]
    public void CreatingAPausedScheduleAgainResumesItOnlyWithReplace() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            await UpdateAsync(new() { Paused = true });
            var same = new CreateScheduleRequest
            {
                Schedule = "often",
                Volume = "pool/disk",
                EverySeconds = 3600,
                Keep = new() { Last = 2 },
            };
            Assert.Equal("paused", (await Schedules.CreateAsync(same, Caller.Self, default)).State);
            Assert.Equal(
                "active",
                (await Schedules.CreateAsync(new(same) { Replace = true }, Caller.Self, default)).State
            );
        });

    [Fact]
    public void PausingWithdrawsARunThatHasNotBegun() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            string regular = (await UpdateAsync(new() { Cron = "0 3 1 7 *", Paused = true })).NextRun;
            await Schedules.RunAsync(new() { Schedule = Often }, Caller.Self, default);
            Assert.Equal(regular, (await UpdateAsync(new() { Paused = true })).NextRun);
            await using var gateway = _world.Start();
            await _world.PauseAsync(TimeSpan.FromSeconds(3));
            Assert.Empty(await _world.Volumes.SnapshotsAsync("disk"));
        });

    [Fact]
    public void DuringAnUpgradeAScheduleIsEditedButNeitherPausedNorRun()
    {
        _world = new JobWorld(new VolumeWorld(FormatLevel.PausedSchedules - 1));
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            Schedule edited = await UpdateAsync(new() { KeepLast = 5 });
            Assert.Contains(
                "upgrade finish",
                await FailsAsync(ErrorCode.Refused, UpdateAsync(new() { Paused = true }))
            );
            await FailsAsync(ErrorCode.Refused, Schedules.RunAsync(new() { Schedule = Often }, Caller.Self, default));
            Assert.Equal((edited, 5), (await GetAsync(), edited.Keep.Last));
        });
    }

    [Fact]
    public void APausedScheduleStillEndsWithItsVolume() =>
        _world.Run(async () =>
        {
            await CreateAsync(1);
            await UpdateAsync(new() { Paused = true });
            await _world.Volumes.RemoveAsync("disk");
            await using var gateway = _world.Start();
            await _world.UntilAsync(async () =>
                (await Schedules.ListAsync(new(), Caller.Self, default)).Schedules.Count == 0
            );
        });

    [Fact]
    public void AskingTwiceAddsOneRunAndTheRegularTimeStays() =>
        _world.Run(async () =>
        {
            await CreateAsync(3600);
            Schedule planned = await UpdateAsync(new() { Cron = "0 3 1 7 *" });
            await Schedules.RunAsync(new() { Schedule = Often }, Caller.Self, default);
            await Schedules.RunAsync(new() { Schedule = Often }, Caller.Self, default);
            await using var gateway = _world.Start();

            Schedule ran = await AwaitRunAsync("");

            Assert.Equal((planned.NextRun, "active"), (ran.NextRun, ran.State));
            await _world.ExpectAsync($"disk@{Assert.Single(await _world.Volumes.SnapshotsAsync("disk"))}", 1);
        });

    [Fact]
    public void ATenantChangesOnlyItsOwnSchedulesAndAnOperatorsChangeTakesNoneOver() =>
        _world.Run(async () =>
        {
            Caller shop = await _world.Volumes.AddTenantAsync("shop");
            Caller rival = await _world.Volumes.AddTenantAsync("rival");
            Caller boss = _world.Volumes.AddCaller("boss", "admin");
            await _world.Observer.Context.Client.ConfirmMapAsync();
            await _world.CreateAsync("fast/shop/disk", 1);
            var request = new CreateScheduleRequest
            {
                Volume = "fast/shop/disk",
                EverySeconds = 60,
                Keep = new() { Last = 2 },
            };
            await Schedules.CreateAsync(new(request) { Schedule = "own" }, shop, default);
            await Schedules.CreateAsync(new(request) { Schedule = "given" }, boss, default);
            foreach (
                (string name, Caller who) in ((string, Caller)[])[("fast/shop/own", rival), ("fast/shop/given", shop)]
            )
            {
                await FailsAsync(ErrorCode.NotPermitted, Schedules.RunAsync(new() { Schedule = name }, who, default));
                await FailsAsync(
                    ErrorCode.NotPermitted,
                    Schedules.UpdateAsync(new() { Schedule = name, Paused = true }, who, default)
                );
                await FailsAsync(
                    ErrorCode.NotPermitted,
                    Schedules.UpdateAsync(new() { Schedule = name, KeepLast = 1 }, who, default)
                );
            }

            var change = new UpdateScheduleRequest { Schedule = "fast/shop/own", KeepLast = 5 };
            Assert.Equal("shop", (await Schedules.UpdateAsync(change, boss, default)).Submitter);
            Assert.Equal(6, (await Schedules.UpdateAsync(new(change) { KeepLast = 6 }, shop, default)).Keep.Last);
        });

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void AfterAnyChangesThereIsOneSnapshotForEachRunThatWasAskedFor(int seed) =>
        _world.Run(async () =>
        {
            await CreateAsync(3600, new() { Last = 3 });
            string regular = (await UpdateAsync(new() { Cron = "0 3 1 7 *" })).NextRun;
            await using var one = _world.Start();
            await using var two = _world.Start();
            var draws = new Random(seed);
            (List<string> expected, int kept, bool isPaused) = ([], 3, false);
            for (int step = 0; step < 25; step++)
            {
                switch (draws.Next(3))
                {
                    case 0:
                        await UpdateAsync(new() { Paused = isPaused = draws.Next(2) == 0 });
                        break;
                    case 1:
                        await UpdateAsync(new() { KeepLast = kept = draws.Next(1, 5) });
                        break;
                    default:
                        expected = [.. expected.Append((await RunNowAsync()).LastSnapshot).TakeLast(kept)];
                        break;
                }

                await _world.PauseAsync(TimeSpan.FromMilliseconds(draws.Next(1500)));
                Schedule now = await GetAsync();
                Assert.Equal((regular, isPaused ? "paused" : "active"), (now.NextRun, now.State));
                Assert.Equal(expected, await _world.Volumes.SnapshotsAsync("disk"));
            }
        });

    private async Task<Schedule> CreateAsync(long everySeconds, BackupRetention? keep = null)
    {
        await _world.CreateAsync("disk", 1);
        var request = new CreateScheduleRequest
        {
            Schedule = "often",
            Volume = "pool/disk",
            EverySeconds = everySeconds,
            Keep = keep ?? new() { Last = 2 },
        };
        return await Schedules.CreateAsync(request, Caller.Self, default);
    }

    private Task<Schedule> UpdateAsync(UpdateScheduleRequest request) =>
        Schedules.UpdateAsync(new(request) { Schedule = Often }, Caller.Self, default);

    private Task<Schedule> GetAsync() => Schedules.GetAsync(new() { Schedule = Often }, Caller.Self, default);

    private async Task<Schedule> RunNowAsync() =>
        await AwaitRunAsync((await Schedules.RunAsync(new() { Schedule = Often }, Caller.Self, default)).LastRun);

    private async Task<Schedule> AwaitRunAsync(string after)
    {
        Schedule now = null!;
        await _world.UntilAsync(async () => (now = await GetAsync()).LastRun != after);
        return now;
    }
}
