using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Stores;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Targets, and the backups in them.</summary>
public sealed class BackupServiceTests : IDisposable
{
    private readonly BackupWorld _world = new();

    private VolumeWorld Cluster => _world.Cluster;

    private BackupTargetService Targets => _world.Services.BackupTargets;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void BackupsInQuickSuccessionGetSecondsOfTheirOwnByTheClockOfTheirSnapshots() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            await Cluster.CreateAsync("disk", 1);
            string last = "";
            for (int i = 0; i < 3; i++)
            {
                var backup = (await _world.BackUpAsync("pool/disk")).Backup.Backups.Single();
                Assert.True(string.CompareOrdinal(backup.Time, last) > 0, $"{backup.Time} follows {last}");
                Assert.Contains(backup.Time[..10].Replace("-", ""), backup.Snapshot, StringComparison.Ordinal);
                last = backup.Time;
            }
        });

    [Fact]
    public void OnlyOperatorsAddTargetsAndNobodySeesTheirSecrets() =>
        _world.Run(async () =>
        {
            Caller shop = await Cluster.AddTenantAsync("shop");
            Caller bank = await Cluster.AddTenantAsync("bank");
            await FailsAsync(ErrorCode.NotPermitted, Targets.AddAsync(_world.Target(), shop, default));
            Assert.Empty(_world.Requests);

            await _world.AddTargetAsync("fast/shop");
            await _world.AddTargetAsync("fast/shop");
            await FailsAsync(ErrorCode.Exists, _world.AddTargetAsync("fast/bank"));
            Assert.Equal(["config"], _world.Objects.Keys);
            ListBackupTargetsReply all = await Targets.ListAsync(new(), Caller.Self, default);
            Assert.Equal("s3://bucket", Assert.Single(all.Targets).Url);
            Assert.DoesNotContain(BackupWorld.Secret, all.ToString(), StringComparison.Ordinal);
            Assert.Equal(
                [new BackupTarget { Name = "store" }],
                (await Targets.ListAsync(new(), shop, default)).Targets
            );
            Assert.Empty((await Targets.ListAsync(new(), bank, default)).Targets);

            var removal = new RemoveBackupTargetRequest { Name = "store" };
            await FailsAsync(ErrorCode.NotPermitted, Targets.RemoveAsync(removal, shop, default));
            Assert.True((await Targets.RemoveAsync(removal, Caller.Self, default)).Removed);
            Assert.False((await Targets.RemoveAsync(removal, Caller.Self, default)).Removed);
        });

    [Fact]
    public void ATargetWhoseKeysMayNotWriteIsKeptOnlyAsReadOnly() =>
        _world.Run(async () =>
        {
            _world.Override = request =>
                request.Method == "PUT" ? Task.FromResult(ServerAnswer.Error(403, "AccessDenied")) : null;
            await FailsAsync(ErrorCode.Refused, _world.AddTargetAsync());
            Assert.Empty((await Targets.ListAsync(new(), Caller.Self, default)).Targets);

            AddBackupTargetRequest reading = _world.Target();
            reading.ReadOnly = true;
            await Targets.AddAsync(reading, Caller.Self, default);
            await Cluster.CreateAsync("disk", 7);
            Assert.Contains("read-only", await FailsAsync(ErrorCode.Refused, _world.BackUpAsync("pool/disk")));
        });

    [Fact]
    public void ADamagedTargetIsRefusedOrReadAsAValidOne()
    {
        byte[] whole = BackupTargetRecord.From(_world.Target("fast/shop")).Encode();
        var random = new Random(3);
        int refused = 0;
        for (int round = 0; round < 500; round++)
        {
            byte[] bytes = whole[..random.Next(whole.Length - 3, whole.Length + 1)];
            bytes[random.Next(bytes.Length)] = (byte)random.Next(256);
            Exception? failure = Record.Exception(() =>
                BackupTargetRecord.Decode("store", bytes).Open(QuickRetries.Few, null).Dispose()
            );
            Assert.True(failure is null or Wire.MalformedDataException, $"round {round}: {failure}");
            refused += failure is null ? 0 : 1;
        }

        Assert.InRange(refused, 100, 499);
    }

    [Fact]
    public void ATenantReachesOnlyTheBackupsOfTheirOwnNamespace() =>
        _world.Run(async () =>
        {
            Caller shop = await Cluster.AddTenantAsync("shop");
            Caller bank = await Cluster.AddTenantAsync("bank");
            Caller stranger = await Cluster.AddTenantAsync("stranger");
            await _world.AddTargetAsync("fast/shop", "fast/bank");
            await Cluster.CreateAsync("fast/shop/disk", 7);
            await Cluster.CreateAsync("fast/bank/disk", 8);
            await Cluster.CreateAsync("fast/stranger/disk", 9);
            await _world.BackUpAsync("fast/shop/disk", shop);
            string banks = (await _world.BackUpAsync("fast/bank/disk", bank)).Backup.Backups.Single().Name;

            await FailsAsync(ErrorCode.NotFound, _world.BackUpAsync("fast/stranger/disk", stranger));
            await FailsAsync(ErrorCode.NotPermitted, _world.BackUpAsync("fast/bank/disk", shop));
            await FailsAsync(
                ErrorCode.NotPermitted,
                _world.BackUpAsync(new CreateBackupRequest { All = "fast" }, shop)
            );
            await FailsAsync(ErrorCode.NotPermitted, _world.RestoreAsync(banks, "fast/shop/stolen", shop));
            await FailsAsync(ErrorCode.NotPermitted, _world.RestoreAsync("fast/shop/disk", "fast/bank/planted", shop));
            Assert.Equal("fast/shop/disk", Assert.Single((await _world.ListAsync(shop)).Backups).Volume);
            BackupService backups = _world.Services.Backups;
            VerifyBackupsReply verified = await backups.VerifyAsync(new() { Target = "store" }, shop, default);
            Assert.Equal([("fast/shop/disk", true)], verified.Checks.Select(check => (check.Volume, check.Whole)));

            var removal = new RemoveBackupsRequest { Target = "store", Backups = { banks } };
            await FailsAsync(ErrorCode.NotPermitted, backups.RemoveAsync(removal, shop, default));
            Assert.Equal([banks], (await backups.RemoveAsync(removal, bank, default)).Removed);
            Assert.Empty((await backups.RemoveAsync(removal, bank, default)).Removed);
            await _world.RestoreAsync("fast/shop/disk", "fast/shop/back", shop);
            Assert.Equal(7, await Cluster.ReadAsync("fast/shop/back"));
        });

    [Fact]
    public void ARestoredVolumeHasNeitherTheTargetNorTheReservationsOfItsSource() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            await Cluster.CreateAsync("disk", 7);
            var export = new AddTargetRequest
            {
                Volume = "pool/disk",
                Protocol = "iscsi",
                Hosts = { "iqn.2026-01.test:a" },
            };
            await _world.Services.Targets.AddAsync(export, Caller.Self, default);
            Block.VolumeInfo disk = await Cluster.Store.GetAsync(VolumeWorld.Name("disk"));
            var used = new ReservationState { Revision = 5, Generation = 3 };
            Assert.True(
                await new ReservationStore(Cluster.Store).TryReplaceAsync(disk, ReservationState.None, used, 0)
            );

            await _world.BackUpAsync("pool/disk");
            await _world.RestoreAsync("pool/disk", "pool/back");

            Block.VolumeInfo back = await Cluster.Store.GetAsync(VolumeWorld.Name("back"));
            Assert.Empty(back.Targets.Snapshots);
            Assert.Same(ReservationState.None, ReservationStore.Of(back));
            Assert.NotEqual(disk.Uuid, back.Uuid);
        });

    [Fact]
    public void PagesListEachBackupOnceAndASnapshotHasOneBackup() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            foreach (string name in (string[])["a", "b", "c"])
            {
                await Cluster.CreateAsync(name, name[0]);
                await Cluster.Store.CreateSnapshotAsync(VolumeWorld.Name(name + "@s"));
                await _world.BackUpAsync($"pool/{name}@s");
            }

            await _world.BackUpAsync("pool/a@s");
            var request = new ListBackupsRequest { Target = "store", PageSize = 2 };
            ListBackupsReply first = await _world.Services.Backups.ListAsync(request, Caller.Self, default);
            request.PageToken = first.NextPageToken;
            ListBackupsReply last = await _world.Services.Backups.ListAsync(request, Caller.Self, default);
            Assert.Equal(["pool/a", "pool/b"], first.Backups.Select(backup => backup.Volume));
            Assert.Equal(("pool/c", ""), (Assert.Single(last.Backups).Volume, last.NextPageToken));
        });

    [Fact]
    public void ABackupThatFailsLeavesNoSnapshot() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            await Cluster.CreateAsync("disk", 7);
            _world.Override = request =>
                request.Method == "PUT" && request.Key.StartsWith("chunks/", StringComparison.Ordinal)
                    ? Task.FromResult(ServerAnswer.Error(403, "AccessDenied"))
                    : null;
            await FailsAsync(ErrorCode.Refused, _world.BackUpAsync("pool/disk"));
            Assert.Empty(await Cluster.SnapshotsAsync("disk"));
            Assert.Empty((await _world.ListAsync()).Backups);
        });

    [Trait("Length", "long")]
    [Fact]
    public void ABackupThatIsKilledAtAnyStepIsFinishedByTheNextRunnerWithOneSnapshot() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            for (int steps = 0; ; steps++)
            {
                string name = $"pool/disk{steps}";
                await Cluster.CreateAsync(name, steps + 1);
                if (await EndsAsync(_world.BackUpAsync(name, services: Cluster.NewServices(steps))))
                {
                    Assert.True(steps > 10);
                    break;
                }

                Job job = await _world.BackUpAsync(name);
                Assert.Equal([job.Backup.Backups.Single().Snapshot], await Cluster.SnapshotsAsync(name));
                await _world.RestoreAsync(name, name + "-back");
                Assert.Equal(steps + 1, await Cluster.ReadAsync(name + "-back"));
            }
        });

    [Trait("Length", "long")]
    [Fact]
    public void ARestoreThatIsKilledAtAnyStepIsFinishedAndCanBeRepeated() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            await Cluster.CreateAsync("disk", 7);
            await Cluster.CreateAsync("other", 8);
            await _world.BackUpAsync(new CreateBackupRequest { All = "pool" });
            for (int steps = 0; ; steps++)
            {
                string name = $"pool/back{steps}";
                bool hasEnded = await EndsAsync(
                    _world.RestoreAsync("pool/disk", name, services: Cluster.NewServices(steps))
                );
                await _world.RestoreAsync("pool/disk", name);
                Assert.Equal(7, await Cluster.ReadAsync(name));
                if (hasEnded)
                {
                    await Cluster.WriteAsync(name, 9);
                    await _world.RestoreAsync("pool/disk", name);
                    Assert.Equal(9, await Cluster.ReadAsync(name));
                    await FailsAsync(ErrorCode.Exists, _world.RestoreAsync("pool/other", name));
                    break;
                }
            }
        });

    private static async Task<bool> EndsAsync(Task mortal)
    {
        try
        {
            await mortal;
            return true;
        }
        catch (ObjectDisposedException)
        {
            return false;
        }
    }
}
