using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor.Metrics;
using Storage.S3.Backend;
using Storage.S3.Users;
using Storage.Services;
using Storage.Services.Tests;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Observability.Tests;

/// <summary>Every stored byte is on somebody's bill, and a tenant's trash has bounds.</summary>
public sealed class BillTests
{
    private const int Stored = 4096; // what a volume of the world stores

    private readonly VolumeWorld _world = new();
    private readonly ClusterServices _services;

    public BillTests() => _services = _world.NewServices();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void WhatNoListShowsIsNamedAndBilledToItsNamespace() =>
        _world.Run(async () =>
        {
            Caller acme = await _world.AddTenantAsync("acme");
            Caller rival = await _world.AddTenantAsync("rival");
            for (int i = 0; i < 2; i++)
            {
                await _world.CreateAsync("fast/acme/db", 1);
                await TrashAsync("fast/acme/db", acme);
            }

            await CloneNewAsync("fast/acme/db", "fast/rival/clone");
            await _world.RemoveAsync("fast/acme/db");
            await CloneNewAsync("fast/base", "fast/acme/flat");
            await Store.CreateSnapshotAsync(Name("fast/acme/flat@own"));
            await Store.Flattener.FlattenAsync(Name("fast/acme/flat"));
            await _world.CreateAsync("fast/acme/broken", 1);
            await _world.ChangeHeaderAsync(
                await Store.GetAsync(Name("fast/acme/broken")),
                new ObjectOperation().AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, [99])
            );
            await _world.CreateAsync("fast/acme/moving", 1);
            await Store.Mover.RelocateAsync(
                await Store.GetAsync(Name("fast/acme/moving")),
                Name("slow/moved"),
                default
            );
            await _world.CreateAsync("plain", 1);
            var nameless = new Block.Volume(
                Store.Client,
                await Store.GetAsync(Name("plain")) with
                {
                    Id = "00000000000000aa",
                }
            );
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(nameless, 0, 1));

            Assert.Equal(
                [
                    "fast fast/base 1",
                    "fast/acme fast/acme/broken 1",
                    "fast/acme fast/acme/db (removed-parent) 1",
                    "fast/acme fast/acme/db (trash) 2",
                    "fast/acme fast/acme/flat 1",
                    "fast/acme fast/acme/moving 1",
                    "pool pool/00000000000000aa (leftover) 1",
                    "pool pool/plain 1",
                ],
                (await BilledAsync())
                    .Where(one => one.Bytes > 0)
                    .Select(one => $"{one.Key.Owner} {one.Key.Name} {one.Bytes / Stored}")
                    .Order(StringComparer.Ordinal)
            );
            Assert.Equal(await StoredAsync(), (await BilledAsync()).Sum(one => one.Bytes));
            Assert.Equal(
                [
                    "parent-copy fast/acme/flat",
                    "removed-parent fast/acme/db",
                    "trash fast/acme/db",
                    "trash fast/acme/db",
                ],
                await HeldAsync(acme)
            );
            Assert.Empty(await HeldAsync(rival));
            Assert.Contains("damaged fast/acme/broken", await HeldAsync(Caller.Self));
            Assert.Equal(
                [("acme", 2, 2 * Stored, 1, Stored), ("rival", 0, 0L, 0, 0L)],
                (await _services.Namespaces.ListAsync(new() { Pool = "fast" }, Caller.Self, default)).Namespaces.Select(
                    one => (one.Name, one.TrashVolumes, one.TrashBytes, one.RemovedParents, one.RemovedParentBytes)
                )
            );
        });

    [Fact]
    public void AFlatteningThatIsCutOffLeavesNothingOffItsTenantsBill() =>
        _world.Run(async () =>
        {
            await _world.AddTenantAsync("acme");
            await CloneNewAsync("slow/base", "fast/acme/clone");
            await Store.CreateSnapshotAsync(Name("fast/acme/clone@own"));
            int steps = 0;
            while (
                !await _world.EndsWithinAsync(steps++, store =>
                    store.Flattener.FlattenAsync(Name("fast/acme/clone")).AsTask()
                )
            )
            {
                (UsageKey Key, long Bytes)[] billed = await BilledAsync();
                Assert.Equal(await StoredAsync(), billed.Sum(one => one.Bytes));
                Assert.Equal(["fast/acme/clone", "slow/base"], billed.Select(one => one.Key.Name).Order());
            }

            Assert.True(steps > 5);
        });

    [Fact]
    public void TrashBeyondTheQuotaStopsNewVolumesButNoRemovalAndDestroysNothing() =>
        _world.Run(async () =>
        {
            const int Quota = 4 * ObjectBytes;
            Caller acme = await _world.AddTenantAsync("acme");
            await _services.Namespaces.SetAsync(
                new() { Namespace = "fast/acme", MaxSize = Quota },
                Caller.Self,
                default
            );

            // Thin volumes count with what they store, so a tenant may make and remove many.
            for (int i = 0; i < 3; i++)
            {
                await _world.CreateAsync($"fast/acme/thin{i}", 1);
                await TrashAsync($"fast/acme/thin{i}", acme);
            }

            await _world.CreateAsync("fast/acme/full", 1);
            Block.Volume full = await Store.OpenAsync(Name("fast/acme/full"));
            for (long at = 0; at < Quota; at += Stored)
            {
                Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(full, at, 7));
            }

            await TrashAsync("fast/acme/full", acme);
            Assert.Contains("Purge", await FailsAsync(ErrorCode.Full, CreateAsync(Quota)), StringComparison.Ordinal);
            Assert.True(
                VolumeNamespaces.IsOverQuota(
                    await Assert.ThrowsAsync<VolumeException>(() =>
                        Store.Namespaces.ExpectRoomAsync(Name("fast/acme/new"), Quota, default).AsTask()
                    )
                )
            );
            Assert.Equal(4, (await Store.Trash.ListTrashAsync("fast")).Count);

            await _services.Trash.RestoreAsync(new() { Volume = "fast/acme/full" }, acme, default);
            Assert.Equal(7, await _world.ReadAsync("fast/acme/full"));
            await TrashAsync("fast/acme/full", acme);
            await CreateAsync(Quota - (3 * Stored));
            await _world.RemoveAsync("fast/acme/new");
            await _services.Trash.PurgeAsync(new() { Volume = "fast/acme/full" }, acme, default);
            await CreateAsync(Quota);

            Task CreateAsync(long size) =>
                _services.Volumes.CreateAsync(new() { Volume = "fast/acme/new", Size = size }, acme, default);
        });

    [Fact]
    public void OnlyAnOperatorKeepsAVolumeInTheTrashForYears() =>
        _world.Run(async () =>
        {
            Caller acme = await _world.AddTenantAsync("acme");
            await _world.CreateAsync("fast/acme/a", 1);
            await _world.CreateAsync("fast/acme/b", 1);
            Assert.Contains(
                KnownSettings.TenantTrashDays.Name,
                await FailsAsync(ErrorCode.Invalid, TrashAsync("fast/acme/a", acme, days: 366)),
                StringComparison.Ordinal
            );
            await TrashAsync("fast/acme/a", acme, days: 365);
            await TrashAsync("fast/acme/b", _world.AddCaller("operator", "volumes rw pool=fast"), days: 3650);
        });

    [Fact]
    public void ANamespaceThatIsMadeAgainDoesNotGetTheFormerOnesBill() =>
        _world.Run(async () =>
        {
            var meters = new VolumeMeters(Store.Client, Store.Time);
            await UseAsync(100);
            await Store.Namespaces.RemoveNamespaceAsync("fast", "acme");
            await meters.WriteUsageAsync();
            Assert.Equal([("fast/acme", 100L)], await TransfersAsync());

            // The gateway has not written the second tenant's counts when the third one opens a volume of that name.
            await UseAsync(20);
            await Store.Namespaces.RemoveNamespaceAsync("fast", "acme");
            await UseAsync(3);
            await meters.WriteUsageAsync();
            Assert.Equal(3, Assert.Single(await TransfersAsync(), row => row.Tenant == "fast/acme").BytesIn);
            Assert.Equal([3, 20, 100], (await TransfersAsync()).Select(row => row.BytesIn).Order());

            async Task UseAsync(int bytes)
            {
                await Store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("fast", "acme", null, null));
                VolumeInfo volume = await Store.CreateAsync(Name("fast/acme/db"), ObjectBytes);
                uint? serial = await Store.Namespaces.FindSerialAsync("fast", "acme", default);
                VolumeMeter meter = meters.AddClient(volume, serial!.Value);
                meter.Count(VolumeOperation.Write, bytes, ResultCode.Ok, default);
                meter.Count(VolumeOperation.Write, 5000, ResultCode.NoSpace, default);
                meter.Count(VolumeOperation.Discard, 5000, ResultCode.Ok, default);
                meter.AddClients(-1);
                await _world.RemoveAsync("fast/acme/db");
            }
        });

    [Fact]
    public async Task AUserThatIsMadeAgainDoesNotGetTheFormerOnesBill()
    {
        var client = new MemoryObjectClient("s3.index", "s3.data");
        var s3 = new OperatorBuckets(client, TimeProvider.System, NullLogger.Instance);
        var ledger = new UsageLedger(client, "gateway");
        DateTimeOffset now = DateTimeOffset.UtcNow;
        foreach (int bytes in (int[])[100, 3])
        {
            await s3.Users.RemoveAsync("al", default);
            S3User user = await s3.Users.CreateAsync("al", "", "", "", default);
            var key = new UsageKey(UsageKey.HourOf(now), UsageKey.Bucket, "al", "photos");
            ledger.Add(
                s3.IndexPool!.Value,
                key with
                {
                    Tenure = UsageKey.TenureOf(0, user.Incarnation),
                },
                new(BytesIn: bytes)
            );
        }

        await ledger.WriteAsync(default);
        Assert.Equal(
            [("al", 3L), ("al (former 1)", 100L)],
            (
                await UsageBill.MakeAsync(
                    client,
                    DateOnly.FromDateTime(now.UtcDateTime),
                    BillGrouping.Tenant,
                    _ => { },
                    default
                )
            ).Select(row => (row.Tenant, row.BytesIn))
        );
    }

    [Fact]
    public void APoolThatDoesNotAnswerDelaysNoOtherPoolsCounts() =>
        _world.Run(async () =>
        {
            var answers = new TaskCompletionSource();
            int writes = 0;
            VolumeStore gateway = _world.NewStore(before: (_, _) => writes++ == 0 ? answers.Task : Task.CompletedTask);
            var meters = new VolumeMeters(gateway.Client, gateway.Time);
            VolumeMeter hanging = meters.AddClient(await Store.CreateAsync(Name("slow/a"), ObjectBytes), 0);
            VolumeMeter healthy = meters.AddClient(await Store.CreateAsync(Name("fast/b"), ObjectBytes), 0);
            Task writing = Task.CompletedTask;
            for (int turn = 0; turn < 2; turn++)
            {
                hanging.Count(VolumeOperation.Write, 1, ResultCode.Ok, default);
                healthy.Count(VolumeOperation.Write, 10, ResultCode.Ok, default);
                writing = meters.WriteUsageAsync();
                await Task.Delay(TimeSpan.FromSeconds(0.1), Store.Time);
            }

            Assert.Equal([("fast", 20L)], await TransfersAsync());
            answers.SetResult();
            await writing;
            Assert.Equal([("fast", 20L), ("slow", 2L)], await TransfersAsync());
        });

    [Fact]
    public void AVolumeThatNobodyUsesKeepsItsMetricsForAnHour()
    {
        var meters = new VolumeMeters(Store.Client, Store.Time);
        _world.Run(async () =>
            meters.AddClient(await Store.CreateAsync(Name("fast/idle"), ObjectBytes), 0).AddClients(-1)
        );

        List<bool> listed = [];
        for (int minute = 0; minute <= 120; minute += 30)
        {
            _world.Run(meters.WriteUsageAsync);
            var page = new MetricPage();
            meters.Write(page);
            listed.Add(page.ToString().Contains("idle", StringComparison.Ordinal));
            _world.Run(() => Task.Delay(TimeSpan.FromMinutes(30), Store.Time));
        }

        Assert.True(listed is [true, true, true, _, false], string.Join(' ', listed));
    }

    [Theory]
    [InlineData(" 2", "2", "t,t")] // an upgrade
    [InlineData(" 2.a", "2.a", "t (former 1),t")]
    [InlineData("2 5", "5", "t (former 1),t")] // a pool that was made again
    [InlineData("2.a 2.b", null, "t (former 1),t")]
    [InlineData("2.a 2.b", "2.c", "t (former 1),t (former 2)")]
    [InlineData("0.10 0 0.f", null, "t,t (former 1),t (former 2)")] // a restarted gateway's records come first
    [InlineData("10 9", null, "t,t (former 1)")]
    [InlineData("", "2", "t")]
    [InlineData("", null, "t")]
    public void ANameStaysWithItsLastHolder(string seen, string? present, string labels)
    {
        string[] tenures = seen.Split(' ');
        Assert.Equal(labels.Split(','), tenures.Select(tenure => Tenancy.Label("t", tenures, present)[tenure]));
    }

    private Task<VolumeRemovalResult> TrashAsync(string name, Caller caller, int days = 7) =>
        _services.Volumes.RemoveAsync(new() { Volume = name, KeepSeconds = days * 86_400.0 }, caller, default);

    private async Task CloneNewAsync(string parent, string clone)
    {
        await _world.CreateAsync(parent, 1);
        await Store.CreateSnapshotAsync(Name(parent + "@s"));
        await Store.Clones.CloneAsync(Name(parent + "@s"), Name(clone));
    }

    private async Task<string[]> HeldAsync(Caller caller) =>
        await _services
            .VolumeUsage.MeasureAsync(new() { Pool = "fast" }, caller, default)
            .Where(space => space.HasHeldAs)
            .Select(space => $"{space.HeldAs} {space.HeldFor}")
            .Order(StringComparer.Ordinal)
            .ToArrayAsync();

    // In a whole hour, a byte-hour is a byte.
    private async Task<(UsageKey Key, long Bytes)[]> BilledAsync()
    {
        var buckets = new OperatorBuckets(Store.Client, Store.Time, NullLogger.Instance);
        Census census = await Census.TakeAsync(Store, buckets, default);
        return
        [
            .. census
                .SpaceIn(UsageKey.HourOf(census.Time) + 1, census.Time.AddHours(2))
                .Select(record => (record.Key, (long)Math.Round(record.Used * (1 << 30)))),
        ];
    }

    // From the objects themselves, and not from the counters.
    private async Task<long> StoredAsync()
    {
        long bytes = 0;
        foreach (PoolInfo pool in Store.Client.Map!.Pools)
        {
            await foreach (
                StoredStretch stretch in Store.Client.EnumerateStoredAsync(pool.Id, VolumeInfo.DataPrefix, true)
            )
            {
                bytes += stretch.Objects.Sum(one => one.Id.Snapshot == ObjectId.NoSnapshot ? one.Bytes : one.OwnBytes);
            }
        }

        return bytes;
    }

    private async Task<(string Tenant, long BytesIn)[]> TransfersAsync()
    {
        var today = DateOnly.FromDateTime(Store.Time.GetUtcNow().UtcDateTime);
        List<BillRow> rows = await UsageBill.MakeAsync(Store, today, BillGrouping.Tenant, _ => { }, default);
        return [.. rows.Where(row => row.BytesIn > 0).Select(row => (row.Tenant, row.BytesIn))];
    }
}
