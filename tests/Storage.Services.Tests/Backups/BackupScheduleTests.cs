using Storage.Contracts;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

public sealed class BackupScheduleTests : IDisposable
{
    private readonly BackupWorld _backups = new();
    private readonly JobWorld _world;
    private long _every = 3600;

    public BackupScheduleTests() => _world = new JobWorld(_backups.Cluster);

    public void Dispose() => _backups.Dispose();

    [Fact]
    public void AScheduleRemovesOnlyItsOwnBackupsAndNeverTheOneThatItHasJustMade() =>
        _backups.Run(async () =>
        {
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            await _backups.BackUpAsync("pool/disk");
            List<string> kept = await ListAsync();
            await RunOnceAsync("monthly");
            await _world.Observer.Schedules.RemoveAsync(new() { Schedule = "pool/monthly" }, Caller.Self, default);
            kept.AddRange((await ListAsync()).Except(kept));
            await RunOnceAsync("hourly", _world.Ahead(TimeSpan.FromDays(1)));
            kept.AddRange((await ListAsync()).Except(kept));
            Assert.Equal(3, kept.Count);

            await RunOnceAsync("hourly");
            string first = Assert.Single((await ListAsync()).Except(kept));
            await _world.FillAsync("disk", 2);
            await RunOnceAsync("hourly");
            List<string> all = await ListAsync();
            Assert.Empty(kept.Except(all));
            string second = Assert.Single(all.Except(kept));
            Assert.NotEqual(first, second);
            await _backups.RestoreAsync(second, "pool/restored");
            await _world.ExpectAsync("restored", 2);
        });

    [Fact]
    public void APausedScheduleBacksUpOnlyWhenItIsAskedTo() =>
        _backups.Run(async () =>
        {
            ScheduleService schedules = _world.Observer.Schedules;
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            string due = (await CreateAsync("hourly", 3600)).NextRun;
            await schedules.UpdateAsync(new() { Schedule = "pool/hourly", Paused = true }, Caller.Self, default);
            await using var gateway = _world.Start();
            await _world.UntilAsync(async () => (await GetAsync("hourly")).NextRun != due);
            Assert.Empty(await ListAsync());

            Schedule resting = await GetAsync("hourly");
            await schedules.RunAsync(new() { Schedule = "pool/hourly" }, Caller.Self, default);
            await _world.UntilAsync(async () => (await GetAsync("hourly")).LastRun != resting.LastRun);

            Schedule after = await GetAsync("hourly");
            Assert.Equal(("paused", resting.NextRun), (after.State, after.NextRun));
            await _backups.RestoreAsync(Assert.Single(await ListAsync()), "pool/restored");
            await _world.ExpectAsync("restored", 1);
        });

    [Fact]
    [Trait("Length", "long")]
    public void AJobThatHasWaitedDoesNotTakeABackupFromTheFutureForItsOwn() =>
        _backups.Run(async () =>
        {
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            await _backups.BackUpAsync("pool/disk", services: _world.Ahead(TimeSpan.FromDays(1)));
            var request = new CreateBackupRequest { Target = "store", Volumes = { "pool/disk" } };
            await _world.Observer.Jobs.StartAsync(_world.Observer.BackupJob, request, Caller.Self, default);
            Assert.Null(Assert.Single(await _world.DrainAsync()).Error);
            Assert.Equal(2, (await ListAsync()).Count);
        });

    [Theory]
    [InlineData(false, "restored")]
    [InlineData(true, "restored")]
    [InlineData(false, "renamed")]
    [InlineData(false, "empty")]
    [InlineData(true, "empty")]
    [Trait("Length", "long")]
    public void AReplacementRemovesAFormerVolumesBackupsOnlyAfterARestore(bool hasEnded, string successor) =>
        _backups.Run(async () =>
        {
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            await RunOnceAsync("hourly");
            string before = Assert.Single(await ListAsync());
            await _world.Volumes.RemoveAsync("disk");
            if (hasEnded)
            {
                await using var gateway = _world.Start(_world.Ahead(TimeSpan.FromHours(2)));
                await _world.UntilAsync(async () =>
                    (await _world.Observer.Schedules.ListAsync(new(), Caller.Self, default)).Schedules.Count == 0
                );
            }

            await (
                successor == "empty"
                    ? (Task)_world.CreateAsync("disk", 0)
                    : _backups.RestoreAsync(before, successor == "renamed" ? "pool/tried" : "pool/disk")
            );
            if (successor == "renamed")
            {
                await _world.Store.RenameAsync(new("pool", "tried"), new("pool", "disk"));
            }

            await RunOnceAsync("hourly");
            List<string> after = await ListAsync();
            Assert.Single(after, one => one != before);
            Assert.Equal(successor == "empty", after.Contains(before));
        });

    [Fact]
    [Trait("Length", "long")]
    public void AGroupsNewMemberDoesNotDisplaceTheBackupsOfItsNamesake() =>
        _backups.Run(async () =>
        {
            List<string> warnings = [];
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            string former = await BackUpNewGroupAsync();
            await _world.Volumes.RemoveAsync("disk");
            await _world.CreateAsync("disk", 0);
            await BackUpNewGroupAsync();
            string newest = await BackUpNewGroupAsync();
            Assert.Equal([former, newest], await ListAsync());
            Assert.Contains(warnings, warning => warning.Contains("2 volumes were called pool/disk"));
            await _backups.RestoreAsync(former, "pool/back");
            await _world.ExpectAsync("back", 1);

            async Task<string> BackUpNewGroupAsync()
            {
                await _world.PauseAsync(TimeSpan.FromSeconds(1));
                await _world.Store.Groups.CreateGroupAsync(new("pool", "db"), [new("pool", "disk")]);
                var request = new CreateBackupRequest
                {
                    Group = "pool/db",
                    Series = "nightly",
                    Keep = new() { Last = 1 },
                };
                Job job = await _backups.BackUpAsync(request, Caller.Self with { Warn = warnings.Add });
                foreach (var snapshot in (await _world.Store.Groups.GetGroupAsync(new("pool", "db"))).Snapshots)
                {
                    await _world.Store.Groups.RemoveGroupSnapshotAsync(new("pool", "db") { Snapshot = snapshot.Name });
                }

                await _world.Store.Groups.RemoveGroupAsync(new("pool", "db"));
                return job.Backup.Backups.Single().Name;
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Length", "long")]
    public void ABackupAtTheLimitOfSnapshotsGivesUpItsOwnLastOne(bool isGroup) =>
        _backups.Run(async () =>
        {
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            await _world.Store.Groups.CreateGroupAsync(new("pool", "db"), [new("pool", "disk")]);
            CreateBackupRequest request = isGroup ? new() { Group = "pool/db" } : new() { Volumes = { "pool/disk" } };
            await _backups.BackUpAsync(request);
            await _world.FillAsync("disk", 2);
            await _world.FillUpSnapshotsAsync("disk");
            await _world.PauseAsync(TimeSpan.FromSeconds(1));
            await _backups.BackUpAsync(request);
            await _backups.RestoreAsync("pool/disk", "pool/restored");
            await _world.ExpectAsync("restored", 2);
        });

    [Fact]
    public void ACancelledBackupIsAMissedRunAndNoSuccess() =>
        _backups.Run(async () =>
        {
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            await CreateAsync("hourly", 3600);

            // No gateway runs jobs here, so the job waits.
            var runner = new ScheduleRunner(_world.Observer, _world.Log.Add, _ => { });
            Schedule now = new();
            await _world.UntilAsync(async () => (now = await PollAsync()).HasLastJob);
            await _world.Observer.Jobs.CancelAsync(new() { Id = now.LastJob }, Caller.Self, default);
            string due = now.NextRun;
            await _world.UntilAsync(async () => (now = await PollAsync()).NextRun != due);
            Assert.Equal((false, 1), (now.HasLastRun, now.MissedRuns));

            async Task<Schedule> PollAsync()
            {
                await runner.CatchUpAsync(_world.Store.Client.Map!.FindPool("pool")!, default);
                return await GetAsync("hourly");
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Length", "long")]
    public void TheScheduleOfADeletedClaimPassesToItsRestoredBackup(bool hasPaused) =>
        _backups.Run(async () =>
        {
            await _backups.AddTargetAsync();
            await _world.CreateAsync("disk", 1);
            await _backups.BackUpAsync("pool/disk");
            await CreateAsync("hourly", 3600);
            string deleted = DriverVolumes.DeletedName((await _world.Store.GetAsync(new("pool", "disk"))).Uuid);
            await _world.Observer.Volumes.RenameAsync(
                new() { Volume = "pool/disk", NewName = deleted },
                Caller.Self,
                default
            );
            if (hasPaused)
            {
                await using var gateway = _world.Start();
                await _world.UntilAsync(async () => (await GetAsync("hourly")).State == "paused");
            }

            Assert.Empty(await _world.Observer.Protection.SurveyAsync(default));
            await _backups.RestoreAsync("pool/disk", "pool/disk");
            Assert.Equal("pool/disk", (await GetAsync("hourly")).Volume);
            Assert.Empty(await _world.Observer.Protection.SurveyAsync(default));
        });

    private Task<Schedule> CreateAsync(string name, long every) =>
        _world.Observer.Schedules.CreateAsync(
            new()
            {
                Schedule = name,
                Volume = "pool/disk",
                Target = "store",
                EverySeconds = every,
                Keep = new() { Last = 1 },
                Replace = true,
            },
            Caller.Self,
            default
        );

    // With another interval, a schedule is due at once.
    private async Task RunOnceAsync(string name, ClusterServices? services = null)
    {
        await _world.PauseAsync(TimeSpan.FromSeconds(1));
        string before = (await CreateAsync(name, _every++)).LastRun;
        await using var gateway = _world.Start(services);
        await _world.UntilAsync(async () => (await GetAsync(name)).LastRun != before);
    }

    private Task<Schedule> GetAsync(string name) =>
        _world.Observer.Schedules.GetAsync(new() { Schedule = "pool/" + name }, Caller.Self, default);

    private async Task<List<string>> ListAsync() => [.. (await _backups.ListAsync()).Backups.Select(one => one.Name)];
}
