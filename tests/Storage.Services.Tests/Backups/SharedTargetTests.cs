using Storage.Backup;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Stores;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>A target that several callers use at once, and whose store fails.</summary>
public sealed class SharedTargetTests : IDisposable
{
    private readonly BackupWorld _world = new();

    private VolumeWorld Cluster => _world.Cluster;

    private BackupService Backups => _world.Services.Backups;

    public void Dispose() => _world.Dispose();

    [Fact]
    public void NeitherATenantsErrorNorAJobTellsWhereTheTargetIs() =>
        _world.Run(async () =>
        {
            Caller shop = await AddShopAsync();
            await _world.BackUpAsync("fast/shop/disk");
            string store = new Uri(_world.Target().Endpoint).Authority;
            _world.Override = request =>
                IsChunk(request)
                || request["prefix"] == "backups/"
                || request["prefix"]?.StartsWith("chunks/", StringComparison.Ordinal) is true
                    ? Task.FromResult(ServerAnswer.Error(403, "AccessDenied"))
                    : null;
            await Cluster.WriteAsync("fast/shop/disk", 8);
            Assert.Contains(store, await FailsAsync(ErrorCode.Refused, _world.ListAsync()));

            List<string> told = [await FailsAsync(ErrorCode.Refused, _world.ListAsync(shop))];
            await FailsAsync(ErrorCode.Refused, _world.BackUpAsync("fast/shop/disk"));
            await FailsAsync(ErrorCode.Refused, _world.RestoreAsync("fast/shop/disk", "fast/shop/back"));
            ListJobsReply jobs = await _world.Services.Jobs.ListAsync(new(), shop, default);
            told.AddRange(jobs.Jobs.Where(job => job.Error is not null).Select(job => job.ToString()));
            Assert.Equal(3, told.Count);
            Assert.All(told, text =>
            {
                Assert.Contains("403 AccessDenied", text);
                Assert.DoesNotContain(store, text);
                Assert.DoesNotContain("bucket", text);
            });
        });

    [Fact]
    public void AnOperatorsJobDoesNotNameAnotherTenantsDamagedBackup() =>
        _world.Run(async () =>
        {
            await AddShopAsync();
            _world.Objects["backups/fast/bank/secret/20200101T000000Z-00000001"] = [1, 2, 3];
            MakeCollectionDue();
            var request = new CreateBackupRequest
            {
                Volumes = { "fast/shop/disk" },
                Keep = new() { Last = 1 },
            };
            Assert.DoesNotContain("bank", await FailsAsync(ErrorCode.Damaged, _world.BackUpAsync(request)));
            Task pruning = Backups.PruneAsync(new() { Target = "store" }, Caller.Self, default);
            Assert.Contains("bank", await FailsAsync(ErrorCode.Damaged, pruning));
        });

    [Fact]
    public void OneIdentityVerifiesOnlyTwiceAtATime() =>
        _world.Run(async () =>
        {
            Caller shop = await AddShopAsync();
            var release = new TaskCompletionSource();
            using var arrived = new SemaphoreSlim(0);
            _world.Override = request => request.Key == "config" ? HoldAsync(request, arrived, release.Task) : null;
            Task[] running = [VerifyAsync(shop), VerifyAsync(shop), VerifyAsync(Caller.Self)];
            foreach (Task _ in running)
            {
                await arrived.WaitAsync();
            }

            await FailsAsync(ErrorCode.Busy, VerifyAsync(shop));
            await FailsAsync(ErrorCode.Busy, Backups.PruneAsync(new() { Target = "store" }, shop, default));
            release.SetResult();
            await Task.WhenAll(running);
            await VerifyAsync(shop);
        });

    [Fact]
    public void ATenantBeginsNoSecondCollectionBesideARunningOne() =>
        _world.Run(async () =>
        {
            Caller shop = await AddShopAsync();
            MakeCollectionDue();
            var release = new TaskCompletionSource();
            using var arrived = new SemaphoreSlim(0);
            _world.Override = request =>
                request["prefix"] == "garbage/" ? HoldAsync(request, arrived, release.Task) : null;
            Task first = Backups.PruneAsync(new() { Target = "store" }, shop, default);
            await arrived.WaitAsync();
            _world.Override = null;
            await Backups.PruneAsync(new() { Target = "store" }, shop, default);
            Assert.Single(_world.Requests, request => request["prefix"] == "garbage/");
            release.SetResult();
            await first;
            Assert.Equal(["config"], _world.Objects.Keys);
        });

    [Fact]
    public void ABackupThatIsRemovedWhileItIsReadIsNotCalledDamaged() =>
        _world.Run(async () =>
        {
            Caller shop = await AddShopAsync();
            await Cluster.CreateAsync("fast/shop/other", 8);
            await _world.BackUpAsync(new CreateBackupRequest { All = "fast/shop" });
            KeyValuePair<string, byte[]>[] whole = [.. _world.Objects];
            _world.Override = request =>
            {
                foreach ((string key, _) in IsChunk(request) ? whole.Where(one => one.Key != "config") : [])
                {
                    _world.Objects.TryRemove(key, out _);
                }

                return null;
            };
            Assert.Empty((await VerifyAsync(shop)).Checks);

            Array.ForEach(whole, one => _world.Objects[one.Key] = one.Value);
            Task restoring = _world.RestoreAsync("fast/shop/disk", "fast/shop/back", shop);
            Assert.Contains("was removed", await FailsAsync(ErrorCode.NotFound, restoring));
        });

    [Fact]
    public void ABackupOfManyVolumesEndsWhenTheStoreIsAway() =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            foreach (string name in (string[])["a", "b", "c", "d"])
            {
                await Cluster.CreateAsync(name, name[0]);
            }

            BackupAccess access = await BackupAccess.FindAsync(_world.Services.Context, "store", Caller.Self, default);
            using S3Bucket bucket = BackupTargetRecord.From(_world.Target()).Open(QuickRetries.Few, null);
            using Repository repository = await Repository.OpenAsync(
                bucket,
                null,
                false,
                TimeProvider.System,
                new SessionOptions(),
                default
            );
            _world.Override = _ => Task.FromResult(ServerAnswer.Error(503, "ServiceUnavailable"));
            var run = new BackupRun(Cluster.Store, new LoopCalls(), access, repository, default)
            {
                History = new BackupHistory(Cluster.Store, default),
            };
            await FailsAsync(
                ErrorCode.Unavailable,
                BackupFailures.OffLoopAsync(() => run.RunAsync(new() { All = "pool" }, null))
            );
            Assert.Equal(
                2,
                _world
                    .Requests.Select(one => one.Key)
                    .Distinct()
                    .Count(key => key.StartsWith("sessions/", StringComparison.Ordinal))
            );
        });

    private static bool IsChunk(ServerRequest request) => request.Key.StartsWith("chunks/", StringComparison.Ordinal);

    private async Task<ServerAnswer> HoldAsync(ServerRequest request, SemaphoreSlim arrived, Task release)
    {
        arrived.Release();
        await release;
        return _world.Serve(request);
    }

    private async Task<Caller> AddShopAsync()
    {
        Caller shop = await Cluster.AddTenantAsync("shop");
        await _world.AddTargetAsync("fast/shop");
        await Cluster.CreateAsync("fast/shop/disk", 7);
        return shop;
    }

    private void MakeCollectionDue() => _world.Objects["expired/20200101T000000Z-00000002"] = [1];

    private Task<VerifyBackupsReply> VerifyAsync(Caller caller) =>
        Backups.VerifyAsync(new() { Target = "store" }, caller, default);
}
