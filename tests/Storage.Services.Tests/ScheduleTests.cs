using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Tests.Kit.Reactor;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

public sealed class ScheduleTests
{
    private readonly JobWorld _world = new();

    private ScheduleService Schedules => _world.Observer.Schedules;

    [Fact]
    public void ThreeGatewaysTakeEachSnapshotOnceAndRemoveOnlyTheSchedulesOwn() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            const string Alike = "often-20000101T000000Z-00000000";
            await _world.Store.CreateSnapshotAsync(Name("disk@" + Alike));
            await CreateAsync(Request());
            var taken = new Dictionary<string, ulong>();
            await using var one = _world.Start();
            await using var two = _world.Start();
            await using var three = _world.Start();
            for (int run = 1; run <= 5; run++)
            {
                await NextRunAsync();
                foreach (VolumeSnapshot snapshot in await _world.Store.ListSnapshotsAsync(Name("disk")))
                {
                    Assert.True(taken.TryAdd(snapshot.Name, snapshot.Id) || taken[snapshot.Name] == snapshot.Id);
                }
            }

            Assert.Equal(6, taken.Count);
            Assert.Equal([Alike, .. taken.Keys.TakeLast(2)], await _world.Volumes.SnapshotsAsync("disk"));
            Assert.Empty(_world.Log);
            Assert.Empty(_world.Volumes.Cluster.Monitor.Map.Blocklist);
        });

    [Fact]
    public void ARunWhoseGatewayWasKilledAfterAnyStepIsCompletedByAnother() =>
        _world.Run(async () =>
        {
            for (int steps = 0; steps < 25; steps++)
            {
                await _world.CreateAsync($"disk{steps}", steps + 1);
                await CreateAsync(new(Request()) { Volume = $"pool/disk{steps}", EverySeconds = 3600 });
                var runner = new ScheduleRunner(_world.Process(_world.Volumes.NewStore(steps)), _ => { }, _ => { });
                await Task.WhenAny(runner.CatchUpAsync(Pool, default));
                await using var gateway = _world.Start();
                await _world.UntilAsync(async () => (await GetAsync()).HasLastRun);
                string snapshot = Assert.Single(await _world.Volumes.SnapshotsAsync($"disk{steps}"));
                await _world.ExpectAsync($"disk{steps}@{snapshot}", steps + 1);
                await Schedules.RemoveAsync(new() { Schedule = "pool/often" }, Caller.Self, default);
            }
        });

    [Fact]
    public void SchedulesOutliveTheLossOfTheirObjectAndRemovedOnesStayRemoved() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(Request());
            await CreateAsync(new(Request()) { Schedule = "gone" });
            await Schedules.RemoveAsync(new() { Schedule = "pool/gone" }, Caller.Self, default);

            var loss = new ObjectOperation().Add(OperationCode.Remove);
            using OperationResult lost = await _world.Volumes.Cluster.Client.ExecuteAsync(
                Pool.Id,
                OperatorObjects.Schedules,
                loss
            );

            Assert.Equal(ResultCode.Ok, lost.Result);
            await using var gateway = _world.Start();
            await NextRunAsync();
            ListSchedulesReply listed = await Schedules.ListAsync(new(), Caller.Self, default);
            Assert.Equal("pool/often", Assert.Single(listed.Schedules).Name);
            Cover cover = Assert.Single(await new CoverTable(_world.Store, Pool.Id).ListAsync(default));
            Assert.EndsWith("often", cover.Record.Source, StringComparison.Ordinal);
        });

    [Fact]
    public void AScheduleFollowsItsVolumePausesInTheTrashAndEndsWithIt() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(Request());
            await _world.Store.RenameAsync(Name("disk"), Name("renamed"));
            await _world.CreateAsync("disk", 2);
            await _world.Store.Mover.MoveAsync(Name("renamed"), Name("fast/moved"));
            await _world.Volumes.RemoveAsync("renamed");
            await using var gateway = _world.Start();
            await _world.ExpectAsync("fast/moved@" + (await NextRunAsync()).LastSnapshot, 1);
            Assert.Empty(await _world.Volumes.SnapshotsAsync("disk"));

            await _world.Store.Trash.TrashOrRemoveAsync(Name("fast/moved"), TimeSpan.FromDays(1), withSnapshots: true);
            await _world.UntilAsync(async () => (await GetAsync()).State == "paused");
            await _world.PauseAsync(JobWorld.QuickSchedules.Grace * 2);
            Assert.Empty((await OverdueAsync()).Missed);
            await _world.Observer.Trash.RestoreAsync(new() { Volume = "fast/moved" }, Caller.Self, default);
            Assert.Equal("active", (await NextRunAsync()).State);

            await _world.Volumes.RemoveAsync("fast/moved");
            await _world.UntilAsync(async () =>
                (await Schedules.ListAsync(new(), Caller.Self, default)).Schedules.Count == 0
            );
        });

    [Fact]
    public void AScheduleRestsWhileOnlySnapshotsKeepAVolumeThatKubernetesHasDeleted() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(Request());
            string deleted = Storage.Volumes.DriverVolumes.DeletedName(
                (await _world.Store.GetAsync(Name("disk"))).Uuid
            );
            await _world.Store.RenameAsync(Name("disk"), Name(deleted));
            await using var gateway = _world.Start();
            await _world.UntilAsync(async () => (await GetAsync()).State == "paused");
            Assert.Empty(await _world.Volumes.SnapshotsAsync(deleted));

            await _world.Store.RenameAsync(Name(deleted), Name("disk"));
            Assert.Equal("active", (await NextRunAsync()).State);
        });

    [Fact]
    public void HealthNamesAScheduleThatNoGatewayRunsOrThatKeepsFailing() =>
        _world.Run(async () =>
        {
            Caller shop = await _world.Volumes.AddTenantAsync("shop");
            await _world.CreateAsync("fast/shop/disk", 1);
            await Schedules.CreateAsync(new(Request()) { Volume = "fast/shop/disk" }, shop, default);
            Assert.Empty((await OverdueAsync("fast")).Missed);
            await _world.PauseAsync(TimeSpan.FromSeconds(3.1));
            Assert.Contains("no gateway", Assert.Single((await OverdueAsync("fast")).Missed), StringComparison.Ordinal);

            await using var gateway = _world.Start();
            Schedule caughtUp = await NextRunAsync("fast/shop/often");
            Assert.True(caughtUp is { State: "active", MissedRuns: >= 3 }, $"{caughtUp}");
            Assert.Single(await _world.Volumes.SnapshotsAsync("fast/shop/disk"));
            Assert.Empty((await OverdueAsync("fast")).Missed);

            _world.Volumes.AddCaller("shop", "volumes r pool=fast namespace=shop");
            await _world.UntilAsync(async () =>
                (await OverdueAsync("fast")).Missed is [var text] && text.Contains("right")
            );
            Assert.Equal("missed", (await GetAsync("fast/shop/often")).State);
            _world.Volumes.AddCaller("shop", "volumes rw pool=fast namespace=shop");
            Assert.False((await NextRunAsync("fast/shop/often")).HasError);
            Assert.Empty((await OverdueAsync("fast")).Missed);
        });

    [Fact]
    public void HealthNamesAScheduleThatAWrongClockHasPutOffAndAReplacementMendsIt() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(Request());
            string future;
            await using (_world.Start(_world.Ahead(TimeSpan.FromDays(400))))
            {
                future = (await NextRunAsync()).LastSnapshot;
            }

            Assert.Contains("--replace", Assert.Single((await OverdueAsync()).Missed), StringComparison.Ordinal);
            Assert.Equal("missed", (await GetAsync()).State);
            await CreateAsync(
                new(Request())
                {
                    Replace = true,
                    Keep = new() { Last = 1 },
                }
            );
            Assert.Empty((await OverdueAsync()).Missed);
            await using var gateway = _world.Start();
            await NextRunAsync();
            string last = (await NextRunAsync()).LastSnapshot;
            Assert.Equal([future, last], await _world.Volumes.SnapshotsAsync("disk"));
        });

    [Theory]
    [InlineData("", 400)]
    [InlineData("* * * * *", 400)]
    [InlineData("", -400)]
    public void AScheduleGoesOnAfterAWrongClockAndKeepsItsGoodSnapshots(string cron, int days) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(new(Request()) { Cron = cron, EverySeconds = cron.Length > 0 ? 0 : 60 });
            await RunAtAsync(TimeSpan.FromMinutes(1));
            string good = await RunAtAsync(TimeSpan.FromMinutes(2));
            string misdated = await RunAtAsync(TimeSpan.FromDays(days));
            Assert.Contains(good, await _world.Volumes.SnapshotsAsync("disk"));

            await _world.FillAsync("disk", 2);
            string newest = await RunAtAsync(TimeSpan.FromMinutes(3));
            Assert.Equal([good, misdated, newest], await _world.Volumes.SnapshotsAsync("disk"));
            await _world.ExpectAsync($"disk@{newest}", 2);
        });

    [Fact]
    public void DueTimesThatOnlyAWrongClockHasPassedAreNotMissed() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(Request());
            await RunAtAsync(TimeSpan.FromDays(40));
            Assert.NotEqual(0, (await GetAsync()).MissedRuns);
            await RunAtAsync(TimeSpan.Zero);
            Assert.Equal(0, (await GetAsync()).MissedRuns);
        });

    [Fact]
    public void ASnapshotThatAWrongClockHasNamedDoesNotPassForTheRunOfThatTime() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(new(Request()) { EverySeconds = 3600 });
            await RunAtAsync(TimeSpan.Zero);
            await RunAtAsync(TimeSpan.FromHours(1));
            foreach (int hour in (int[])[0, 1])
            {
                await _world.FillAsync("disk", 2 + hour);
                await _world.ExpectAsync($"disk@{await RunAtAsync(TimeSpan.FromHours(hour))}", 2 + hour);
            }
        });

    [Theory]
    [InlineData(40)]
    [InlineData(-40)]
    public void AGatewayWithAWrongClockTakesSnapshotsOnTimeAndRemovesNone(int days) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(Request());
            var machine = new SteppedClock(_world.Store.Time) { Ahead = TimeSpan.FromDays(days) };
            await using var gateway = _world.Start(_world.On(machine));
            for (int run = 0; run < 4; run++)
            {
                await NextRunAsync();
            }

            Assert.Equal(4, (await _world.Volumes.SnapshotsAsync("disk")).Count);
            Assert.Contains("this machine's clock is 40d", (await GetAsync()).Error, StringComparison.Ordinal);
            Assert.Empty((await OverdueAsync()).Missed);

            machine.Ahead = TimeSpan.Zero;
            Assert.False((await NextRunAsync()).HasError);
            Assert.Equal(2, (await _world.Volumes.SnapshotsAsync("disk")).Count);
        });

    [Fact]
    public void HealthNamesAPoolWhoseRecordsCannotBeRead() =>
        _world.Run(async () =>
        {
            VolumeStore broken = _world.Volumes.NewStore(
                before: (_, _) => throw new ObjectOperationException(ResultCode.NotPermitted, "refused")
            );
            await _world.Store.Client.WaitForMapAsync(Epoch.None);
            await broken.Client.WaitForMapAsync(Epoch.None);
            OverdueWork found = await OverdueWork.FindAsync(
                broken.Client,
                Pool,
                broken.Time.GetUtcNow(),
                default,
                default
            );
            Assert.Contains("pool pool cannot be read", Assert.Single(found.Missed), StringComparison.Ordinal);
        });

    [Fact]
    public void AGroupsScheduleKeepsWholeSnapshotsOfTheGroup() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("data", 1);
            await _world.CreateAsync("fast/log", 2);
            await _world.Store.Groups.CreateGroupAsync(Name("db"), [Name("data"), Name("fast/log")]);
            await CreateAsync(new(Request()) { Volume = "", Group = "pool/db" });
            await using var gateway = _world.Start();
            await NextRunAsync();
            string[] kept = [(await NextRunAsync()).LastSnapshot, (await NextRunAsync()).LastSnapshot];
            Assert.Equal(kept, (await _world.Store.Groups.GetGroupAsync(Name("db"))).Snapshots.Select(one => one.Name));
            Assert.Equal(kept, await _world.Volumes.SnapshotsAsync("fast/log"));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Length", "long")]
    public void ARunAtTheLimitOfSnapshotsRemovesItsOwnFirst(bool isGroup) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.Store.Groups.CreateGroupAsync(Name("db"), [Name("disk")]);
            await CreateAsync(isGroup ? new(Request()) { Volume = "", Group = "pool/db" } : Request());
            string second;
            await using (_world.Start())
            {
                await NextRunAsync();
                second = (await NextRunAsync()).LastSnapshot;
            }

            await _world.FillUpSnapshotsAsync("disk");
            await using var gateway = _world.Start();
            string third = (await NextRunAsync()).LastSnapshot;
            Assert.Equal([second, third], (await _world.Volumes.SnapshotsAsync("disk")).Where(name => name[0] != 's'));
        });

    [Fact]
    public void ACreationCanBeRepeatedAndOnlyAReplacementChangesIt() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            Schedule first = await CreateAsync(Request());
            Assert.Equal(first, await CreateAsync(Request()));
            await using (_world.Start())
            {
                await NextRunAsync();
                await NextRunAsync();
            }

            var fewer = new CreateScheduleRequest(Request()) { Keep = new() { Last = 1 } };
            await FailsAsync(ErrorCode.Exists, CreateAsync(fewer));
            await CreateAsync(new(fewer) { Replace = true });
            await using var gateway = _world.Start();
            Assert.Equal([(await NextRunAsync()).LastSnapshot], await _world.Volumes.SnapshotsAsync("disk"));

            Schedule nightly = await CreateAsync(
                new(Request())
                {
                    Schedule = "nightly",
                    EverySeconds = 86_400,
                    At = "2:30",
                }
            );
            Assert.EndsWith("T02:30:00Z", nightly.NextRun, StringComparison.Ordinal);
        });

    [Fact]
    public void BadRequestsAndStrangersAreRefused() =>
        _world.Run(async () =>
        {
            Caller shop = await _world.Volumes.AddTenantAsync("shop");
            await _world.CreateAsync("disk", 1);
            await _world.CreateAsync("fast/shop/disk", 1);
            foreach (
                CreateScheduleRequest bad in (CreateScheduleRequest[])
                    [
                        new(Request()) { EverySeconds = 0 },
                        new(Request()) { EverySeconds = long.MaxValue },
                        new(Request()) { At = "25:00" },
                        new(Request()) { Keep = null },
                        new(Request())
                        {
                            Keep = new() { Last = int.MaxValue, Daily = int.MaxValue },
                        },
                        new(Request()) { Group = "pool/db" },
                        new(Request()) { Schedule = "" },
                        new(Request()) { Schedule = "fast/often" },
                        new(Request()) { Schedule = new string('x', 65) },
                    ]
            )
            {
                await FailsAsync(ErrorCode.Invalid, CreateAsync(bad));
            }

            await CreateAsync(Request());
            await FailsAsync(ErrorCode.NotPermitted, Schedules.CreateAsync(Request(), shop, default));
            await FailsAsync(
                ErrorCode.NotPermitted,
                Schedules.RemoveAsync(new() { Schedule = "pool/often" }, shop, default)
            );
            var own = new CreateScheduleRequest(Request()) { Volume = "fast/shop/disk" };
            await Schedules.CreateAsync(own, shop, default);
            await Schedules.CreateAsync(new(own) { Schedule = "second" }, shop, default);
            await FailsAsync(ErrorCode.Full, Schedules.CreateAsync(new(own) { Schedule = "third" }, shop, default));
            Assert.Equal(
                ["fast/shop/often", "fast/shop/second"],
                (await Schedules.ListAsync(new(), shop, default)).Schedules.Select(one => one.Name)
            );
        });

    [Fact]
    public void ADamagedRecordStopsNoOtherScheduleAndCanBeRemoved() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await CreateAsync(new(Request()) { Schedule = "broken" });
            await CreateAsync(Request());
            var records = new RecordObject(_world.Store.Client, Pool.Id, OperatorObjects.Schedules);
            Assert.True(await records.TryChangeAsync(new RecordChanges().Set("schedule//broken", [0xff]), default));
            await using var gateway = _world.Start();
            await NextRunAsync();
            await NextRunAsync();
            Assert.Contains("damaged", Assert.Single((await OverdueAsync()).Missed), StringComparison.Ordinal);
            await Schedules.RemoveAsync(new() { Schedule = "pool/broken" }, Caller.Self, default);
            Assert.Empty((await OverdueAsync()).Missed);
        });

    [Fact]
    public void AnIdleGatewayMakesNoReadsHoweverManySchedulesWait() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            for (int i = 0; i < 50; i++)
            {
                await CreateAsync(
                    new(Request())
                    {
                        Schedule = $"s{i}",
                        EverySeconds = 86_400,
                        At = "12:00",
                    }
                );
            }

            var operations = new List<ObjectOperation>();
            VolumeStore counting = _world.Volumes.NewStore(
                before: (_, operation) =>
                {
                    operations.Add(operation);
                    return Task.CompletedTask;
                }
            );
            await using var gateway = _world.Start(_world.Process(counting));
            await _world.PauseAsync(JobWorld.Quick.Poll * 2.5);
            operations.Clear();
            await _world.PauseAsync(JobWorld.Quick.Poll * 10);
            Assert.Empty(operations);
        });

    private PoolInfo Pool => _world.Store.Client.Map!.FindPool("pool")!;

    private static CreateScheduleRequest Request() =>
        new()
        {
            Schedule = "often",
            Volume = "pool/disk",
            EverySeconds = 1,
            Keep = new BackupRetention { Last = 2 },
        };

    private Task<Schedule> CreateAsync(CreateScheduleRequest request) =>
        Schedules.CreateAsync(request, Caller.Self, default);

    private Task<Schedule> GetAsync(string name = "pool/often") =>
        Schedules.GetAsync(new() { Schedule = name }, Caller.Self, default);

    private Task<OverdueWork> OverdueAsync(string pool = "pool") => _world.OverdueAsync(pool);

    private async Task<Schedule> NextRunAsync(string name = "pool/often")
    {
        Schedule before = await GetAsync(name),
            now = before;
        await _world.UntilAsync(async () => (now = await GetAsync(name)).LastRun != before.LastRun);
        return now;
    }

    // One run at a gateway that believes in a time. Returns its snapshot.
    private async Task<string> RunAtAsync(TimeSpan ahead)
    {
        await using var gateway = _world.Start(_world.Ahead(ahead));
        return (await NextRunAsync()).LastSnapshot;
    }
}
