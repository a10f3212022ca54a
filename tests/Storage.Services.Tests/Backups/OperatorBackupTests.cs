using Storage.Backup;
using Storage.Contracts;
using Storage.Tests.Kit.Stores;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>What a tenant can do to the schedules and backups that an operator has made of its volumes.</summary>
public sealed class OperatorBackupTests : IDisposable
{
    private const string Disk = "fast/shop/disk";

    private readonly BackupWorld _backups = new();
    private readonly JobWorld _world;
    private Caller _shop = null!;

    public OperatorBackupTests() => _world = new JobWorld(_backups.Cluster);

    private ClusterServices Services => _world.Observer;

    public void Dispose() => _backups.Dispose();

    [Fact]
    public void ATenantNeitherRemovesNorReplacesAnOperatorsScheduleNorCancelsItsJob() => Run("fast/shop", async () =>
        {
            Caller boss = _world.Volumes.AddCaller("boss", "admin");
            var request = new CreateScheduleRequest
            {
                Schedule = "nightly",
                Volume = Disk,
                Target = "store",
                EverySeconds = 3600,
            };
            var removal = new RemoveScheduleRequest { Schedule = "fast/shop/nightly" };
            await Services.Schedules.CreateAsync(request, _shop, default);
            await FailsAsync(ErrorCode.Exists, Services.Schedules.CreateAsync(request, boss, default));
            request.Replace = true;
            await Services.Schedules.CreateAsync(request, boss, default);
            await FailsAsync(ErrorCode.NotPermitted, Services.Schedules.CreateAsync(request, _shop, default));
            await FailsAsync(ErrorCode.NotPermitted, Services.Schedules.RemoveAsync(removal, _shop, default));

            Job job = await Services.Jobs.StartAsync(
                Services.BackupJob,
                new() { Target = "store", Volumes = { Disk } },
                boss,
                default
            );
            await FailsAsync(ErrorCode.NotPermitted, Services.Jobs.CancelAsync(new() { Id = job.Id }, _shop, default));

            _world.Volumes.AddCaller("boss", "cluster r");
            await FailsAsync(ErrorCode.NotPermitted, Services.Schedules.RemoveAsync(removal, _shop, default));
            await Services.Schedules.RemoveAsync(removal, Caller.Self, default);
            await Services.Schedules.CreateAsync(request, _shop, default);
            await Services.Schedules.RemoveAsync(removal, _shop, default);
        });

    [Fact]
    [Trait("Length", "long")]
    public void ATenantNeitherRemovesNorDisplacesAnOperatorsBackups() => Run("fast/shop", async () =>
        {
            string[] kept = [await BackUpAsync(Caller.Self), await BackUpAsync(Caller.Self)];
            string snapshot = Assert.Single(await _world.Volumes.SnapshotsAsync(Disk));
            Assert.Equal(
                kept[1],
                (await _backups.BackUpAsync($"{Disk}@{snapshot}", _shop)).Backup.Backups.Single().Name
            );
            await BackUpAsync(_shop, keep: 1);
            await BackUpAsync(_shop, keep: 1, series: "");
            string own = await BackUpAsync(_shop);
            await Services.Backups.PruneAsync(
                new()
                {
                    Target = "store",
                    Keep = new() { Last = 1 },
                },
                _shop,
                default
            );
            Assert.Equal([.. kept, own], await ListAsync());
            await FailsAsync(ErrorCode.NotPermitted, RemoveAsync(_shop, own, kept[1]));

            await Services.Backups.PruneAsync(
                new()
                {
                    Target = "store",
                    Keep = new() { Last = 2 },
                },
                Caller.Self,
                default
            );
            Assert.Equal([.. kept, own], await ListAsync());
            string third = await BackUpAsync(Caller.Self, keep: 2);
            Assert.Equal([kept[1], own, third], await ListAsync());

            List<string> logged = [];
            await RemoveAsync(_shop with { Removed = logged.Add }, own);
            Assert.Equal([own], logged);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Length", "long")]
    public void OnlyTheirOwnScheduleRemovesBackupsOfRelease14ForATenant(bool isOwn) => Run("fast/shop", async () =>
        {
            await Services.Schedules.CreateAsync(
                new()
                {
                    Schedule = "nightly",
                    Volume = Disk,
                    Target = "store",
                    EverySeconds = 3600,
                },
                isOwn ? _shop : Caller.Self,
                default
            );
            var schedules = new ScheduleTable(_world.Store.Client, _world.Store.Client.Map!.FindPool("fast")!.Id);
            string series = $"schedule-{(await schedules.ReadAsync("shop/nightly", default))!.Record.Tag}";
            string[] names = [await BackUpAsync(_shop, series: ""), await BackUpAsync(_shop, series: series)];
            using S3Bucket bucket = BackupTargetRecord.From(_backups.Target()).Open(QuickRetries.Few, null);
            using Repository repository = await Repository.OpenAsync(
                bucket,
                null,
                false,
                TimeProvider.System,
                new(),
                default
            );
            foreach (BackupName name in await repository.ListAsync(Disk, default))
            {
                VolumeBackup old = await repository.ReadAsync(name, default) with { ByOperator = null };
                _backups.Objects[name.Key] = old.Seal(repository.Vault, name);
            }

            await _backups.RestoreAsync(names[1], "fast/shop/back", _shop);
            await _world.ExpectAsync("fast/shop/back", 7);
            await FailsAsync(ErrorCode.NotPermitted, RemoveAsync(_shop, names[0]));
            await FailsAsync(ErrorCode.NotPermitted, RemoveAsync(_shop, names[1]));

            List<string> warnings = [];
            string own = await BackUpAsync(_shop, keep: 1, series: "");
            await Services.Backups.PruneAsync(
                new()
                {
                    Target = "store",
                    Keep = new() { Last = 1 },
                },
                _shop with
                {
                    Warn = warnings.Add,
                },
                default
            );
            Assert.Equal([.. names, own], await ListAsync());
            Assert.Contains(warnings, warning => warning.Contains("only an operator can remove them"));
            await RemoveAsync(_shop, own);
            await RemoveAsync(Caller.Self, names[0]);
            string next = await BackUpAsync(_shop, keep: 1, series: series);
            Assert.Equal(isOwn ? [next] : [names[1], next], await ListAsync());
        });

    [Fact]
    public void ATenantsFullQueueLeavesRoomForAnOperatorsBackup() => Run("fast/shop", async () =>
        {
            ClusterServices small = _world.Process(options: JobWorld.Quick with { MostUnfinishedPerTenant = 1 });
            var all = new CreateBackupRequest { Target = "store", All = "fast/shop" };
            var one = new CreateBackupRequest { Target = "store", Volumes = { Disk } };
            await small.Jobs.StartAsync(small.BackupJob, all, _shop, default);
            await FailsAsync(ErrorCode.Busy, small.Jobs.StartAsync(small.BackupJob, one, _shop, default));
            Assert.False((await small.Jobs.StartAsync(small.BackupJob, one, Caller.Self, default)).Done);
        });

    [Fact]
    public void ATargetCanBeOpenForRestoresAlone() => Run("fast/shop:restore", async () =>
        {
            string made = await BackUpAsync(Caller.Self);
            Assert.Single((await _backups.ListAsync(_shop)).Backups);
            await _backups.RestoreAsync(made, "fast/shop/back", _shop);
            await _world.ExpectAsync("fast/shop/back", 7);
            Assert.Contains("only for restores", await FailsAsync(ErrorCode.NotPermitted, BackUpAsync(_shop)));
            Assert.Contains("only for restores", await FailsAsync(ErrorCode.NotPermitted, RemoveAsync(_shop, made)));
            await FailsAsync(ErrorCode.NotFound, _backups.ListAsync(await _world.Volumes.AddTenantAsync("bank")));
            Assert.Contains(":restore", await FailsAsync(ErrorCode.Invalid, _backups.AddTargetAsync("fast/shop:ro")));
        });

    [Fact]
    public void AnOversizedRequestIsRefusedBeforeAnyNameIsLookedUp() => Run("fast/shop", async () =>
        {
            int operations = 0;
            ClusterServices counted = _world.Process(
                _world.Volumes.NewStore(before: (_, _) => Task.FromResult(operations++))
            );
            string id = $"id:{(await _world.Store.GetAsync(Name(Disk))).Uuid}";
            var request = new CreateBackupRequest { Target = "store", Volumes = { Enumerable.Repeat(id, 2000) } };
            await FailsAsync(ErrorCode.Invalid, counted.Jobs.StartAsync(counted.BackupJob, request, _shop, default));
            Assert.Equal(0, operations);
        });

    [Fact]
    public void ATenantsOwnQuotaRefusesARestoreAtOnceAndNeverAlarms() => Run("fast/shop", async () =>
        {
            await BackUpAsync(_shop);
            var request = new RestoreBackupRequest
            {
                Target = "store",
                Backup = Disk,
                Volume = "fast/shop/back",
            };
            await Services.Jobs.StartAsync(Services.RestoreJob, request, _shop, default);
            await Services.Namespaces.SetAsync(new() { Namespace = "fast/shop", MaxVolumes = 1 }, Caller.Self, default);
            Assert.Equal(ErrorCode.Full, JobStates.CodeOf(Assert.Single(await _world.DrainAsync()).Error));
            Assert.Empty((await _world.OverdueAsync("fast")).Failed);
            await FailsAsync(ErrorCode.Full, Services.Jobs.StartAsync(Services.RestoreJob, request, _shop, default));

            _backups.Objects["images/disk.raw"] = new byte[4096];
            var import = new ImportVolumeRequest
            {
                Target = "store",
                Object = "images/disk.raw",
                Volume = "fast/shop/new",
            };
            await FailsAsync(ErrorCode.Full, Services.Jobs.StartAsync(Services.ImportJob, import, _shop, default));
        });

    [Fact]
    public void ABackupTellsItsClaimAndOnlyTheOriginalPassesForThatClaim() => Run("fast/shop", async () =>
        {
            Dictionary<string, string> notes = new()
            {
                ["big"] = new string('x', 4096),
                ["csi.claim"] = "data",
                ["csi.claim-namespace"] = "web",
                ["csi.driver"] = "driver",
                ["csi.fs-type"] = "xfs",
                ["csi.request"] = "hash",
                ["mirror"] = "off",
                ["mirror.pool"] = "member",
                ["readers_may_clone"] = "5",
            };
            await _world.Store.Metadata.ChangeAsync(Name(Disk), notes, [], default);
            await BackUpAsync(Caller.Self);
            Contracts.Backup listed = Assert.Single((await _backups.ListAsync()).Backups);
            Assert.Equal((("web/data", "xfs"), true), (InheritedNotes.UseOf(listed.Notes), listed.MoreNotes));

            await _backups.RestoreAsync(Disk, "pool/back");
            await Services.Jobs.RunAsync(
                Services.Copy,
                new() { Volume = Disk, Target = "pool/copy" },
                Caller.Self,
                default
            );
            await _world.Volumes.RemoveAsync(Disk);
            await _backups.RestoreAsync(Disk, Disk);
            Assert.Equal("big csi.claim=data csi.claim-namespace=web csi.fs-type=xfs", await NotesAsync(Disk));
            foreach (string other in (string[])["back", "copy"])
            {
                Assert.Equal(
                    "big csi.former-claim=data csi.former-claim-namespace=web csi.fs-type=xfs",
                    await NotesAsync(other)
                );
            }

            async Task<string> NotesAsync(string volume) =>
                string.Join(
                    ' ',
                    (await _world.Store.Metadata.ListMetadataAsync(Name(volume))).Select(note =>
                        note.Value == notes["big"] ? note.Key : $"{note.Key}={note.Value}"
                    )
                );
        });

    private void Run(string allow, Func<Task> test) =>
        _backups.Run(async () =>
        {
            _shop = await _world.Volumes.AddTenantAsync("shop");
            await _backups.AddTargetAsync(allow);
            await _world.CreateAsync(Disk, 7);
            await test();
        });

    private async Task<string> BackUpAsync(Caller caller, int keep = 0, string series = "nightly")
    {
        var request = new CreateBackupRequest
        {
            Volumes = { Disk },
            Series = series,
            Keep = new() { Last = keep },
        };
        return (await _backups.BackUpAsync(request, caller)).Backup.Backups.Single().Name;
    }

    private Task<RemoveBackupsReply> RemoveAsync(Caller caller, params string[] backups) =>
        Services.Backups.RemoveAsync(new() { Target = "store", Backups = { backups } }, caller, default);

    private async Task<List<string>> ListAsync() => [.. (await _backups.ListAsync()).Backups.Select(one => one.Name)];
}
