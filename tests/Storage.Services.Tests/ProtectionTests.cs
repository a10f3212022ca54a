using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Mirror;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>What lists and health say of volumes that are protected, and of those that no longer are.</summary>
public sealed class ProtectionTests : IDisposable
{
    private const string Disk = "fast/shop/disk";

    private readonly BackupWorld _backups = new();
    private readonly JobWorld _world;
    private Caller _shop = null!;

    public ProtectionTests() => _world = new JobWorld(_backups.Cluster);

    private ClusterServices Services => _world.Observer;

    private VolumeStore Store => _world.Store;

    public void Dispose() => _backups.Dispose();

    [Fact]
    [Trait("Length", "long")]
    public void AListHasTheLastSnapshotAndTheLastBackupThatStillExists() =>
        Run(async () =>
        {
            Assert.Equal(new VolumeProtection(), await ShownAsync());
            var first = (await _backups.BackUpAsync(Disk)).Backup.Backups.Single();
            var second = (await _backups.BackUpAsync(Disk)).Backup.Backups.Single();
            await _world.PauseAsync(TimeSpan.FromSeconds(1));
            VolumeInfo snapshot = await Store.CreateSnapshotAsync(Name(Disk + "@s"));
            VolumeProtection shown = await ShownAsync();
            Assert.Equal(
                (Times.Text(snapshot.Snapshot!.CreatedUnixMilliseconds), second.Time, "store"),
                (shown.LastSnapshot, shown.LastBackup, shown.BackupTarget)
            );

            await Services.Backups.RemoveAsync(
                new() { Target = "store", Backups = { second.Name } },
                Caller.Self,
                default
            );
            Assert.Equal(first.Time, (await ShownAsync()).LastBackup);
            await Services.Backups.RemoveAsync(
                new() { Target = "store", Backups = { first.Name } },
                Caller.Self,
                default
            );
            Assert.False((await ShownAsync()).HasLastBackup);
        });

    [Fact]
    [Trait("Length", "long")]
    public void ARenamedVolumesBackupIsNeitherDisplacedByANamesakeNorShownOnceItIsGone() =>
        Run(async () =>
        {
            const string Renamed = "fast/shop/web";
            List<string> warnings = [];
            Caller told = Caller.Self with { Warn = warnings.Add };
            var kept = (await _backups.BackUpAsync(Disk)).Backup.Backups.Single();
            await Services.Volumes.RenameAsync(new() { Volume = Disk, NewName = Renamed }, told, default);
            Assert.Contains("keep the name", Assert.Single(warnings));

            await _world.CreateAsync(Disk, 0);
            await _backups.BackUpAsync(
                new CreateBackupRequest
                {
                    Volumes = { Disk },
                    Keep = new() { Last = 1 },
                }
            );
            await Services.Backups.PruneAsync(
                new()
                {
                    Target = "store",
                    Keep = new() { Last = 1 },
                },
                told,
                default
            );
            Assert.Equal(2, (await _backups.ListAsync()).Backups.Count);
            Assert.Contains("2 volumes were called", warnings[1]);

            Assert.Equal(kept.Time, (await ShownAsync(Renamed)).LastBackup);
            await Services.Backups.RemoveAsync(new() { Target = "store", Backups = { kept.Name } }, told, default);
            Assert.False((await ShownAsync(Renamed)).HasLastBackup);
            Assert.True((await ShownAsync()).HasLastBackup);
        });

    [Theory]
    [InlineData("trash")]
    [InlineData("remove")]
    [InlineData("rename")]
    public void AVolumeThatTakesTheNameOfAProtectedOneIsReportedUntilItIsProtected(string how) =>
        Run(async () =>
        {
            await ScheduleAsync(Caller.Self, target: "");
            if (how == "rename")
            {
                await Store.RenameAsync(Name(Disk), Name("fast/shop/old"));
            }
            else
            {
                await Store.Trash.TrashOrRemoveAsync(Name(Disk), how == "trash" ? TimeSpan.FromDays(1) : null, true);
            }

            await new ScheduleRunner(Services, Assert.Fail, _ => { }).CatchUpAsync(
                Store.Client.Map!.FindPool("fast")!,
                default
            );
            await _world.PauseAsync(TimeSpan.FromSeconds(0.2));
            Assert.Empty(await SurveyAsync());
            await _world.CreateAsync(Disk, 2);
            await ExpectLapseAsync("schedule fast/shop/nightly was made for a former volume");

            await ScheduleAsync(_shop, target: "", name: "own");
            await ExpectLapseAsync("former volume");
            await ScheduleAsync(Caller.Self, target: "", name: "own");
            Assert.Empty(await SurveyAsync());
            await Services.Schedules.RemoveAsync(new() { Schedule = "fast/shop/own" }, Caller.Self, default);
            Assert.Equal(how == "remove" ? 0 : 1, (await SurveyAsync()).Count);
        });

    [Fact]
    public void AReplacedScheduleNamesTheVolumeThatItLeaves() =>
        Run(async () =>
        {
            List<string> warnings = [];
            Caller told = Caller.Self with { Warn = warnings.Add };
            await ScheduleAsync(told);
            await ScheduleAsync(told);
            Guid former = (await Store.GetAsync(Name(Disk))).Uuid;
            await Store.RenameAsync(Name(Disk), Name("fast/shop/old"));
            await _world.CreateAsync(Disk, 2);
            await ScheduleAsync(told);
            Assert.Contains($"no longer protects the volume id:{former}", Assert.Single(warnings));
        });

    [Fact]
    public void AnOperatorsPausedBackupsAreReportedUntilAnOperatorAcceptsThat() =>
        Run(async () =>
        {
            await ScheduleAsync(Caller.Self);
            await Store.Trash.TrashOrRemoveAsync(Name(Disk), TimeSpan.FromDays(1), true);
            Assert.Contains("it was removed", Assert.Single(await SurveyAsync()));
            await FailsAsync(ErrorCode.NotPermitted, AcceptAsync(_shop));
            await FailsAsync(ErrorCode.NotFound, AcceptAsync(Caller.Self, Disk + "x"));
            Assert.Single((await AcceptAsync(Caller.Self)).Lapses);
            Assert.Empty((await AcceptAsync(Caller.Self)).Lapses);
            Assert.Empty(await SurveyAsync());

            await _world.CreateAsync(Disk, 2);
            await ExpectLapseAsync("former volume");
            await AcceptAsync(Caller.Self);
            Assert.Empty(await SurveyAsync());
            Assert.Empty((await ShownAsync()).Lapses);
        });

    [Fact]
    public void ATenantsOwnRemovalsAreNoLapses() =>
        Run(async () =>
        {
            await ScheduleAsync(_shop);
            await Store.Trash.TrashOrRemoveAsync(Name(Disk), TimeSpan.FromDays(1), true);
            Assert.Empty(await SurveyAsync());
            await _world.CreateAsync(Disk, 2);
            await ExpectLapseAsync("former volume");
            await Services.Schedules.RemoveAsync(new() { Schedule = "fast/shop/nightly" }, _shop, default);
            Assert.Empty(await SurveyAsync());
            Assert.Empty(await new CoverTable(Store, 2).ListAsync(default));
        });

    [Fact]
    public void AVolumeThatLeavesItsGroupOrLosesItIsReported() =>
        Run(async () =>
        {
            VolumeName group = Name("fast/shop/db");
            await _world.CreateAsync("fast/shop/log", 2);
            await Store.Groups.CreateGroupAsync(group, [Name("fast/shop/log")]);
            await Services.Schedules.CreateAsync(
                new()
                {
                    Schedule = "nightly",
                    Group = $"{group}",
                    Target = "store",
                    EverySeconds = 3600,
                },
                Caller.Self,
                default
            );
            await Store.Groups.ChangeGroupAsync(group, [Name(Disk)], []);
            Assert.Empty(await SurveyAsync());
            Assert.Equal(["fast/shop/nightly"], (await ShownAsync()).Schedules);

            await Store.Groups.ChangeGroupAsync(group, [], [Name(Disk)]);
            await ExpectLapseAsync("no longer includes it");
            await AcceptAsync(Caller.Self);
            await Store.Groups.ChangeGroupAsync(group, [Name(Disk)], []);
            Assert.Empty(await SurveyAsync());

            await Store.Groups.RemoveGroupAsync(group);
            await Store.RenameAsync(Name("fast/shop/log"), Name("fast/shop/hidden"));
            Assert.Equal(
                [$"volume {Disk}", "volume fast/shop/hidden"],
                (await SurveyAsync()).Select(line => line.Split(':')[0])
            );
        });

    [Fact]
    public void ATargetOutlivesTheLossOfItsObject() =>
        Run(async () =>
        {
            await ScheduleAsync(Caller.Self);
            BackupTargetTable.Entry target = (await new BackupTargetTable(Store).FindAsync("store", default))!;

            using Client.OperationResult lost = await _world.Volumes.Cluster.Client.ExecuteAsync(
                target.Pool,
                OperatorObjects.Targets,
                new Messaging.ObjectOperation().Add(Messaging.OperationCode.Remove),
                default,
                default
            );

            Assert.True(lost.IsOk);
            Assert.Equal(target.Value, (await new BackupTargetTable(Store).FindAsync("store", default))?.Value);
            Assert.Empty(await SurveyAsync());
        });

    [Fact]
    public void AScheduleWhoseTargetIsGoneIsReportedBeforeItsNextRun() =>
        Run(async () =>
        {
            await ScheduleAsync(Caller.Self);
            await new BackupTargetTable(Store).TryReplaceAsync(
                "store",
                await new BackupTargetTable(Store).FindAsync("store", default),
                null,
                default
            );
            await ExpectLapseAsync("backup target store is gone");
            await _backups.AddTargetAsync();
            Assert.Empty(await SurveyAsync());
        });

    [Fact]
    public void SoIsOneWhoseCreatorHasLostARightOrWasMadeAgain() =>
        Run(async () =>
        {
            await ScheduleAsync(_shop);
            await OpenTargetAsync("fast/shop:restore");
            await ExpectLapseAsync("no longer open to its creator");
            await OpenTargetAsync("fast");
            Assert.Empty(await SurveyAsync());

            Entity shop = Store.Client.Map!.Security.Entities["shop"];
            await ReplaceAsync(shop with { Rights = Capabilities.Parse("volumes r pool=fast namespace=shop") });
            await ExpectLapseAsync("may no longer write there");
            await ReplaceAsync(shop with { Created = Store.Client.Map.Epoch });
            await ExpectLapseAsync("was withdrawn");

            Task OpenTargetAsync(string allow) =>
                Services.BackupTargets.AddAsync(new(_backups.Target(allow)) { Replace = true }, Caller.Self, default);

            async Task ReplaceAsync(Entity identity)
            {
                ClusterSecurity before = _world.Volumes.Cluster.Monitor.Map.Security;
                _world.Volumes.Cluster.Monitor.ChangeNow(change =>
                    change.Security = before.With(identity).ChangesSince(before)
                );
                await Store.Client.ConfirmMapAsync(default);
            }
        });

    [Fact]
    public void AMoveIsNoLapseAndWhatIsRememberedIsTrimmed() =>
        Run(async () =>
        {
            await ScheduleAsync(Caller.Self);
            await Store.Mover.MoveAsync(Name(Disk), Name("slow/moved"));
            Assert.Empty(await SurveyAsync());
            await _world.Volumes.RemoveAsync(Disk);
            Assert.Empty(await SurveyAsync());
            Assert.Equal(["fast/shop/nightly"], (await ShownAsync("slow/moved", Caller.Self)).Schedules);

            await _world.Volumes.RemoveAsync("slow/moved");
            await new ScheduleRunner(Services, Assert.Fail, _ => { }).CatchUpAsync(
                Store.Client.Map!.FindPool("fast")!,
                default
            );
            await _world.PauseAsync(TimeSpan.FromSeconds(0.2));
            Assert.Empty(await SurveyAsync());
            Assert.Single(await new CoverTable(Store, 2).ListAsync(default));
            await _world.Ahead(TimeSpan.FromDays(91)).Protection.SurveyAsync(default);
            Assert.Empty(await new CoverTable(Store, 2).ListAsync(default));
        });

    [Fact]
    public void AMirrorShowsItsMomentAndIsMissedUnlessItWasDisabled() =>
        Run(async () =>
        {
            _world.Volumes.Cluster.Monitor.EditPool(3, pool => pool with { Application = PoolInfo.MirrorApplication });
            await Store.Client.ConfirmMapAsync();
            await Services.Context.Client.ConfirmMapAsync();
            MirrorTable<MirrorRecord> mirrors = MirrorSite.MirrorsOf(Store.Client, 3);
            DateTimeOffset then = Store.Time.GetUtcNow().AddHours(-1);
            var plan = new MirrorPlan(Guid.Empty, TimeSpan.FromMinutes(5), TimeSpan.FromMinutes(10));
            var moment = new Moment("m", then, Guid.Empty, 0, [new(Disk, 0, 16, 0)]);
            var mirror = new MirrorRecord("db", 1, true, plan, MirrorRole.Primary, then, [Disk], [moment])
            {
                Common = "m",
            };
            await mirrors.PutAsync("db", mirror, default);
            Assert.Empty(await SurveyAsync());
            VolumeProtection shown = await ShownAsync();
            Assert.Equal((Times.Text(then), 1), (shown.LastMirrored, shown.Overdue.Count));

            await mirrors.PutAsync("db", mirror with { Members = [] }, default);
            await ExpectLapseAsync("is not mirrored");
            await mirrors.PutAsync("db", null, default);
            Assert.Empty(await SurveyAsync());
        });

    [Fact]
    public void ASurveyReadsNoVolumeThatIsProtected() =>
        Run(async () =>
        {
            int operations = 0;
            ClusterServices counted = _world.Process(
                _world.Volumes.NewStore(before: (_, _) => Task.FromResult(operations++))
            );
            int[] costs = new int[2];
            for (int i = 0; i < 20; i++)
            {
                await Store.CreateAsync(Name($"v{i}"), 4096);
                await Services.Schedules.CreateAsync(
                    new()
                    {
                        Schedule = $"s{i}",
                        Volume = $"pool/v{i}",
                        Target = "store",
                        EverySeconds = 3600,
                    },
                    Caller.Self,
                    default
                );
                await counted.Protection.SurveyAsync(default); // missing tables are looked for once in each epoch
                operations = 0;
                Assert.Empty(await counted.Protection.SurveyAsync(default));
                costs[Math.Min(i, 1)] = operations;
            }

            Assert.Equal(costs[0], costs[1]);
        });

    private void Run(Func<Task> test) =>
        _backups.Run(async () =>
        {
            _shop = await _world.Volumes.AddTenantAsync("shop");
            await _backups.AddTargetAsync("fast/shop");
            await _world.CreateAsync(Disk, 1);
            await test();
        });

    private Task<Schedule> ScheduleAsync(Caller caller, string target = "store", string name = "nightly") =>
        Services.Schedules.CreateAsync(
            new()
            {
                Schedule = name,
                Volume = Disk,
                Target = target,
                EverySeconds = 3600,
                Keep = new() { Last = 1 },
                Replace = true,
            },
            caller,
            default
        );

    private Task<List<string>> SurveyAsync() => Services.Protection.SurveyAsync(default);

    private Task<AcceptedLapses> AcceptAsync(Caller caller, string volume = Disk) =>
        Services.Protection.AcceptAsync(new() { Volume = volume }, caller, default);

    private async Task ExpectLapseAsync(string words)
    {
        string line = Assert.Single(await SurveyAsync());
        Assert.Contains(words, line);
        Assert.Equal($"volume {Disk}: {Assert.Single((await ShownAsync()).Lapses)}", line);
    }

    private async Task<VolumeProtection> ShownAsync(string volume = Disk, Caller? caller = null) =>
        (
            await Services.Volumes.ListAsync(
                new() { Pool = Name(volume).Pool, FindProtection = true },
                caller ?? _shop,
                default
            )
        )
            .Volumes.Single(one => one.FullName == volume)
            .Protection;
}
