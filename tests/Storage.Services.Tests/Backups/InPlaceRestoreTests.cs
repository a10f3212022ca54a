using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Tools;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>Backups that are written over volumes which exist.</summary>
public sealed class InPlaceRestoreTests : IDisposable
{
    private const int Chunk = 1 << 20;

    private readonly BackupWorld _world = new();

    private VolumeStore Store => _world.Cluster.Store;

    private ClusterServices Services => _world.Services;

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(2, false)]
    [InlineData(3, false)]
    [InlineData(5, false)]
    [InlineData(3, true)]
    public void TheVolumeIsTheBackupWithItsHolesAndSoIsItsNextBackup(int chunks, bool isClone) =>
        Run(async () =>
        {
            await CreateAsync("pool/disk", 1);
            byte[] backedUp = await ReadAsync("pool/disk");
            await _world.BackUpAsync("pool/disk");
            await Store.ResizeAsync(Name("disk"), chunks * Chunk, allowShrink: true);
            await WriteAsync("pool/disk", Chunk, 2);
            if (isClone)
            {
                await Store.CreateSnapshotAsync(Name("disk@base"));
                await Store.RenameAsync(Name("disk"), Name("parent"));
                await Store.Clones.CloneAsync(Name("parent@base"), Name("disk"), null, default);
            }

            await WriteAsync("pool/disk", (chunks * Chunk) - 4096, 3);
            byte[] replaced = await ReadAsync("pool/disk");
            Guid uuid = (await Store.GetAsync(Name("disk"))).Uuid;
            string first = (await _world.ListAsync()).Backups.Single().Name;
            await _world.BackUpAsync("pool/disk");

            RestoredVolume restored = Assert.Single((await RestoreAsync(first)).Restored.Volumes);
            Assert.Equal((first, uuid), (restored.Backup, (await Store.GetAsync(Name("disk"))).Uuid));
            Assert.Equal(backedUp, await ReadAsync("pool/disk"));
            Assert.Equal(replaced, await ReadAsync(restored.Snapshot));

            await _world.BackUpAsync("pool/disk");
            await _world.RestoreAsync("pool/disk", "pool/next");
            Assert.Equal(backedUp, await ReadAsync("pool/next"));
            await Store.RollBackAsync(Name(restored.Snapshot));
            Assert.Equal(replaced, await ReadAsync("pool/disk"));
        });

    [Fact]
    [Sweep]
    [Trait("Length", "long")]
    public void AKillAfterAnyStepLosesNothingAndShowsNoMixture() =>
        Run(async () =>
        {
            var jobs = new JobWorld(_world.Cluster);
            await CreateAsync("pool/disk", 1);
            byte[] backedUp = await ReadAsync("pool/disk");
            await _world.BackUpAsync("pool/disk");
            var ways = new HashSet<string>();
            for (int steps = 0, round = 0; ; steps += Effort.Stride(7), round++)
            {
                await Store.ResizeAsync(Name("disk"), 4 * Chunk);
                await WriteAsync("pool/disk", Chunk, steps + 2);
                byte[] replaced = await ReadAsync("pool/disk");
                if (await jobs.EndsWithinAsync(steps, services => RestoreAsync("pool/disk", services: services)))
                {
                    break;
                }

                string? snapshot = RollbackNotes.OverwrittenSnapshotOf(await Store.GetAsync(Name("disk")));
                if (snapshot is null)
                {
                    byte[] found = await ReadAsync("pool/disk");
                    Assert.True(found.SequenceEqual(replaced) || found.SequenceEqual(backedUp), $"{steps}");
                }
                else
                {
                    Assert.Contains(
                        $"rollback pool/disk@{snapshot}",
                        (await RefusalAsync(() => ReadAsync("pool/disk"))).Message
                    );
                    await RefusalAsync(async () => await Store.RemoveSnapshotAsync(Name($"disk@{snapshot}")));
                    Assert.Equal(replaced, await ReadAsync($"pool/disk@{snapshot}"));
                }

                byte[]? expected = null;
                if (snapshot is not null && round % 3 == 0)
                {
                    ways.Add("rollback");
                    await Store.RollBackAsync(Name($"disk@{snapshot}"));
                    await WriteAsync("pool/disk", 0, 1000 + steps);
                    expected = await ReadAsync("pool/disk");
                }
                else if (snapshot is not null && round % 3 == 1)
                {
                    ways.Add("repeat");
                    Job again = await RestoreAsync("pool/disk", services: jobs.Observer);
                    Assert.Equal($"pool/disk@{snapshot}", again.Restored.Volumes[0].Snapshot);
                    expected = backedUp;
                }

                if (await jobs.DrainAsync() is [{ State: JobStates.Succeeded }])
                {
                    ways.Add("takeover");
                    expected ??= backedUp;
                }

                byte[] now = await ReadAsync("pool/disk");
                Assert.True(
                    now.SequenceEqual(expected ?? replaced) || (snapshot is null && now.SequenceEqual(backedUp)),
                    $"{steps}"
                );
                foreach (string left in await _world.Cluster.SnapshotsAsync("disk"))
                {
                    await Store.RemoveSnapshotAsync(Name($"disk@{left}"));
                }
            }

            Assert.Equal(["repeat", "rollback", "takeover"], ways.Order());
        });

    // A host may have the disk mounted while it has no connection.
    [Fact]
    public void AnExportedVolumeIsRefusedAndItsTargetComesBackUnderItsName() =>
        Run(async () =>
        {
            await CreateAsync("pool/disk", 1);
            await _world.BackUpAsync("pool/disk");
            var target = new AddTargetRequest
            {
                Volume = "pool/disk",
                Protocol = "iscsi",
                Hosts = { "iqn.2004-10.com.example:a" },
            };
            BlockTarget before = await Services.Targets.AddAsync(target, Caller.Self, default);
            List<string> snapshots = await _world.Cluster.SnapshotsAsync("disk");
            Assert.Contains(
                "storage target rm pool/disk",
                await FailsAsync(ErrorCode.InUse, RestoreAsync("pool/disk"))
            );
            Assert.Equal(snapshots, await _world.Cluster.SnapshotsAsync("disk"));

            await Services.Targets.RemoveAsync(new() { Volume = "pool/disk" }, Caller.Self, default);
            await RestoreAsync("pool/disk");
            Assert.Equal(before.Name, (await Services.Targets.AddAsync(target, Caller.Self, default)).Name);
        });

    [Fact]
    public void ADamagedBackupLeavesTheVolumeToARollback() =>
        Run(async () =>
        {
            await CreateAsync("pool/disk", 1);
            await _world.BackUpAsync("pool/disk");
            await WriteAsync("pool/disk", Chunk, 2);
            byte[] replaced = await ReadAsync("pool/disk");
            _world.Objects.TryRemove(
                _world.Objects.Keys.First(key => key.StartsWith("chunks/", StringComparison.Ordinal)),
                out _
            );

            var warnings = new List<string>();
            await FailsAsync(
                ErrorCode.Damaged,
                RestoreAsync("pool/disk", caller: Caller.Self with { Warn = warnings.Add })
            );
            Contracts.Volume closed = await Services.Volumes.GetAsync(
                new() { Volume = "pool/disk" },
                Caller.Self,
                default
            );
            Assert.Contains(warnings, text =>
                text.Contains($"rollback pool/disk@{closed.BeforeRestore}'", StringComparison.Ordinal)
            );
            await Store.RollBackAsync(Name($"disk@{closed.BeforeRestore}"));
            Assert.Equal(replaced, await ReadAsync("pool/disk"));
        });

    [Fact]
    public void AGroupGoesBackToOneInstantOrNotAtAll() =>
        Run(async () =>
        {
            await CreateAsync("pool/a", 1);
            await CreateAsync("fast/b", 2);
            await Store.Groups.CreateGroupAsync(Name("guest"), [Name("a"), Name("fast/b")]);
            await _world.BackUpAsync(new CreateBackupRequest { Volumes = { "pool/a", "fast/b" } });
            await FailsAsync(ErrorCode.NotFound, RestoreAsync("pool/guest", isGroup: true));
            await _world.BackUpAsync(new CreateBackupRequest { Group = "pool/guest" });
            byte[][] backedUp = [await ReadAsync("pool/a"), await ReadAsync("fast/b")];
            await WriteAsync("pool/a", 0, 3);
            await WriteAsync("fast/b", 0, 4);
            await _world.BackUpAsync("pool/a");

            await Services.Attachments.AttachAsync(new() { Volume = "fast/b", Node = "host1" }, Caller.Self, default);
            byte[] replaced = await ReadAsync("pool/a");
            List<string> snapshots = await _world.Cluster.SnapshotsAsync("a");
            Assert.Contains("host1", await FailsAsync(ErrorCode.InUse, RestoreAsync("pool/guest", isGroup: true)));
            Assert.Equal(replaced, await ReadAsync("pool/a"));
            Assert.Equal(snapshots, await _world.Cluster.SnapshotsAsync("a"));

            await Services.Attachments.DetachAsync(new() { Volume = "fast/b", Node = "host1" }, Caller.Self, default);
            Assert.Equal(2, (await RestoreAsync("pool/guest", isGroup: true)).Restored.Volumes.Count);
            Assert.Equal(backedUp, [await ReadAsync("pool/a"), await ReadAsync("fast/b")]);
        });

    [Fact]
    [Trait("Length", "long")]
    public void AnEncryptedVolumeKeepsItsPassphrasesIfTheyOpenTheBackup() =>
        Run(async () =>
        {
            ByteString first = ByteString.CopyFromUtf8("first"),
                second = ByteString.CopyFromUtf8("second");
            foreach ((string name, ByteString key) in new[] { ("pool/disk", first), ("pool/other", second) })
            {
                await Services.Volumes.CreateAsync(
                    new()
                    {
                        Volume = name,
                        Size = Chunk,
                        Passphrase = key,
                    },
                    Caller.Self,
                    default
                );
            }

            await _world.BackUpAsync("pool/disk");
            var change = new AddKeyRequest
            {
                Volume = "pool/disk",
                Passphrase = first,
                NewPassphrase = second,
                Replace = true,
            };
            await Services.Keys.AddAsync(change, Caller.Self, default);
            Assert.Empty((await RestoreAsync("pool/disk")).Warnings);
            Assert.Equal((false, true), (await OpensAsync("pool/disk", first), await OpensAsync("pool/disk", second)));

            Job copy = await _world.RestoreAsync("pool/disk", "pool/copy");
            Assert.Contains("passphrase from the time of the backup", Assert.Single(copy.Warnings));

            Job other = await RestoreAsync("pool/disk", "pool/other");
            Assert.Contains("passphrases of the backup", Assert.Single(other.Warnings));
            Assert.True(await OpensAsync("pool/other", first));
            Assert.True(await OpensAsync(other.Restored.Volumes[0].Snapshot, second));

            await CreateAsync("pool/plain", 1);
            Assert.Contains("encrypted", await FailsAsync(ErrorCode.Invalid, RestoreAsync("pool/disk", "pool/plain")));

            Task<bool> OpensAsync(string volume, ByteString key) =>
                Services.Keys.OpensAsync(volume, key, Caller.Self, default);
        });

    [Fact]
    public void ATenantNeedsBothRightsAndRoomInItsQuota() =>
        _world.Run(async () =>
        {
            Caller shop = await _world.Cluster.AddTenantAsync("shop");
            await _world.AddTargetAsync("fast/shop");
            await CreateAsync("fast/shop/disk", 1);
            await CreateAsync("pool/secret", 2);
            await _world.BackUpAsync(new CreateBackupRequest { Volumes = { "fast/shop/disk", "pool/secret" } });
            await FailsAsync(ErrorCode.NotPermitted, RestoreAsync("pool/secret", "fast/shop/disk", caller: shop));
            await FailsAsync(ErrorCode.NotPermitted, RestoreAsync("fast/shop/disk", "pool/secret", caller: shop));
            await RestoreAsync("fast/shop/disk", caller: shop);

            await Store.ResizeAsync(Name("fast/shop/disk"), Chunk, allowShrink: true);
            await Store.Namespaces.ChangeNamespaceAsync("fast", "shop", one => one with { MostBytes = 2 * Chunk });
            await FailsAsync(ErrorCode.Full, RestoreAsync("fast/shop/disk", caller: shop));
            Assert.Equal(Chunk, (await ReadAsync("fast/shop/disk")).Length);
        });

    [Fact]
    public void ItIsRefusedUntilTheUpgradeIsFinished()
    {
        using var old = new BackupWorld(FormatLevel.RestoredDisks - 1);
        old.Run(async () =>
        {
            await old.AddTargetAsync();
            await old.Cluster.CreateAsync("disk", 7);
            await old.BackUpAsync("pool/disk");
            Task refused = RestoreAsync("pool/disk", services: old.Services);
            Assert.Contains("upgrade finish", await FailsAsync(ErrorCode.Invalid, refused));
        });
    }

    private void Run(Func<Task> test) =>
        _world.Run(async () =>
        {
            await _world.AddTargetAsync();
            await test();
        });

    private Task<Job> RestoreAsync(
        string backup,
        string volume = "",
        bool isGroup = false,
        Caller? caller = null,
        ClusterServices? services = null
    )
    {
        services ??= Services;
        var request = new RestoreBackupRequest
        {
            Target = "store",
            Backup = backup,
            Volume = volume,
            InPlace = true,
            Group = isGroup,
        };
        return services.Jobs.RunAsync(services.RestoreJobFor(request), request, caller ?? Caller.Self, default);
    }

    // Three chunks, of which the middle one is a hole.
    private async Task CreateAsync(string name, int seed)
    {
        await Store.CreateAsync(Name(name), 3 * Chunk, objectOrder: 20);
        await WriteAsync(name, 0, seed);
        await WriteAsync(name, 2 * Chunk, seed + 100);
    }

    private async Task WriteAsync(string name, long offset, int seed)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(4096);
        new Random(seed).NextBytes(buffer.Span);
        Assert.Equal(
            ResultCode.Ok,
            await (await Store.OpenAsync(Name(name))).WriteAsync(offset, buffer.Slice(0, 4096))
        );
        buffer.Release();
    }

    private async Task<byte[]> ReadAsync(string name)
    {
        using var image = new MemoryStream();
        await Store.Export.ExportAsync(Name(name), image);
        return image.ToArray();
    }
}
