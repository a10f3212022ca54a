using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Storage.Block;
using Storage.Coding;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Luks;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

public sealed class VolumeKeyServiceTests
{
    private const string Disk = "fast/shop/disk";

    private static readonly ByteString s_old = ByteString.CopyFromUtf8("old");
    private static readonly ByteString s_new = ByteString.CopyFromUtf8("new");

    private readonly VolumeWorld _world = new();

    private VolumeKeyService Keys => field ??= _world.NewServices().Keys;

    [Trait("Length", "long")]
    [Fact]
    public void ARepeatedReplacementLeavesOneSlot() =>
        _world.Run(async () =>
        {
            Caller tenant = await CreateAsync(ServiceWorld.CheapKey);
            var rotate = new AddKeyRequest
            {
                Volume = Disk,
                Passphrase = s_old,
                NewPassphrase = s_new,
                Replace = true,
            };
            KeyChange first = await Keys.AddAsync(rotate, tenant, default);
            Assert.Equal((1, 0), (first.AddedSlot, Assert.Single(first.RemovedSlots)));
            Assert.Equal(1, (await Keys.AddAsync(rotate, tenant, default)).AddedSlot);
            Assert.Empty((await Keys.RemoveAsync(new() { Volume = Disk, Slot = 0 }, tenant, default)).RemovedSlots);
            await FailsAsync(ErrorCode.Invalid, Keys.RemoveAsync(new() { Volume = Disk }, tenant, default));
            Assert.Equal([1], (await Keys.ListAsync(new() { Volume = Disk }, tenant, default)).Slots);
        });

    [Trait("Length", "long")]
    [Fact]
    public void ARotationAndARollbackSayThatSnapshotsKeepTheFormerPassphrase() =>
        _world.Run(async () =>
        {
            List<string> told = [];
            Caller tenant = await CreateAsync(ServiceWorld.CheapKey) with { Warn = told.Add };
            await _world.Store.CreateSnapshotAsync(VolumeWorld.Name($"{Disk}@before"));
            var rotate = new AddKeyRequest
            {
                Volume = Disk,
                Passphrase = s_old,
                NewPassphrase = s_new,
                Replace = true,
            };
            await Keys.AddAsync(rotate, tenant, default);
            Assert.Contains("keep the former passphrase", Assert.Single(told));
            await _world.Store.CreateSnapshotAsync(VolumeWorld.Name($"{Disk}@after"));

            Caller cautious = tenant with { Announce = outage => throw new OperatorException(outage.Effects[0]) };
            await RollBackAsync("after", cautious);
            await Assert.ThrowsAsync<OperatorException>(() => RollBackAsync("before", cautious));
            Assert.True(await Keys.OpensAsync(Disk, s_new, tenant, default));

            await RollBackAsync("before", tenant);
            Assert.Contains("only with the passphrases that it had at snapshot before", told[^1]);
            Assert.True(await Keys.OpensAsync(Disk, s_old, tenant, default));

            Task RollBackAsync(string snapshot, Caller caller)
            {
                ClusterServices services = _world.NewServices();
                return services.Jobs.RunAsync(
                    services.Rollback,
                    new() { Snapshot = $"{Disk}@{snapshot}" },
                    caller,
                    default
                );
            }
        });

    [Fact]
    public void ASlotCanBeRemovedByTheVolumesIdentifierAndAHangUpLeavesNoLock() =>
        _world.Run(async () =>
        {
            Caller tenant = await CreateAsync(ServiceWorld.CheapKey, ServiceWorld.CheapKey);
            VolumeInfo disk = await _world.Store.GetAsync(VolumeWorld.Name(Disk));
            var remove = new RemoveKeyRequest { Volume = $"id:{disk.Uuid}", Slot = 1 };
            for (
                int step = 0;
                !await _world.EndsBeforeHangUpAsync(step, (services, left) =>
                    services.Keys.RemoveAsync(remove, tenant, left)
                );
                step++
            )
            {
                Assert.Null((await new VolumeLockSteps(_world.Store.Client, disk).ReadAsync(default)).KeyLock);
            }

            Assert.Equal(Disk, (await Keys.RemoveAsync(remove, tenant, default)).Volume);
            Assert.Equal([0], (await Keys.ListAsync(new() { Volume = Disk }, tenant, default)).Slots);
        });

    [Fact]
    public void ARefusalDoesNotSayWhereAVolumeWasMovedTo() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("shop");
            await _world.CreateAsync(Disk, 7);
            await _world.Store.Mover.MoveAsync(VolumeWorld.Name(Disk), VolumeWorld.Name("slow/secret"));
            Assert.DoesNotContain(
                "slow",
                await FailsAsync(ErrorCode.NotPermitted, Keys.ListAsync(new() { Volume = Disk }, tenant, default))
            );
        });

    [Fact]
    public void ASlotThatCostsTooMuchIsNotTriedButCanBeRemoved() =>
        _world.Run(async () =>
        {
            Caller tenant = await CreateAsync(ServiceWorld.CheapKey, new CostlySlot());
            var add = new AddKeyRequest
            {
                Volume = Disk,
                Passphrase = s_old,
                NewPassphrase = s_old,
            };
            Assert.Contains("2048 MiB", await FailsAsync(ErrorCode.Refused, Keys.AddAsync(add, tenant, default)));
            await Keys.RemoveAsync(new() { Volume = Disk, Slot = 1 }, tenant, default);
            Assert.Equal(0, (await Keys.AddAsync(add, tenant, default)).AddedSlot);
        });

    [Fact]
    public void TheOldNameOfAMovedVolumeGivesNoRightsToItsKeys() =>
        _world.Run(async () =>
        {
            Caller tenant = await CreateAsync(ServiceWorld.CheapKey);
            await _world.Store.Mover.MoveAsync(VolumeName.Parse(Disk), VolumeName.Parse("slow/disk"));
            await FailsAsync(ErrorCode.NotPermitted, Keys.ListAsync(new() { Volume = Disk }, tenant, default));
            await FailsAsync(
                ErrorCode.NotPermitted,
                Keys.RemoveAsync(new() { Volume = Disk, Slot = 0 }, tenant, default)
            );
            Assert.Equal([0], (await Keys.ListAsync(new() { Volume = Disk }, Caller.Self, default)).Slots);
        });

    [Fact]
    public void ATenantCannotHideDataFromItsQuotaInALongHeader() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("shop");
            var name = VolumeName.Parse(Disk);
            await _world.Store.CreateAsync(name, 33 << 20);
            LuksChange container = LuksHeader.Create(LuksHeader.NewKey(), s_old.Span, ServiceWorld.CheapKey);
            foreach ((_, byte[] copy) in container.Writes.Where(write => write.Data.AsSpan().IndexOf("segments"u8) > 0))
            {
                // The data begins at 32 MiB instead of 16, and the copy's checksum is made anew.
                "33554432"u8.CopyTo(copy.AsSpan(copy.AsSpan().IndexOf("16777216"u8)));
                copy.AsSpan(448, 64).Clear();
                SHA256.HashData(copy).CopyTo(copy, 448);
            }

            await LuksContainers.ChangeContainerAsync(await _world.Store.OpenAsync(name), container);
            var adopt = new AdoptContainerRequest { Volume = Disk };
            await FailsAsync(ErrorCode.NotPermitted, Keys.AdoptAsync(adopt, tenant, default));
            Assert.Equal(1 << 20, (await Keys.AdoptAsync(adopt, Caller.Self, default)).Size);
            Assert.True((await Keys.AdoptAsync(adopt, Caller.Self, default)).Encrypted);
        });

    [Fact]
    public void ACallerWithManyRequestsHoldsUpNobodyElse() =>
        _world.Run(async () =>
        {
            var passphrases = new Passphrases(CpuWorker.Inline);
            Caller busy = _world.AddCaller("busy", "volumes rw");
            var end = new TaskCompletionSource<int>();
            Task<int>[] waiting =
            [
                .. Enumerable
                    .Range(0, Passphrases.MostWaiting)
                    .Select(_ => passphrases.InTurnAsync(busy, () => end.Task)),
            ];

            await FailsAsync(ErrorCode.Busy, passphrases.MakeContainerAsync(s_new, busy, default));
            Assert.Equal(1, await passphrases.InTurnAsync(Caller.Self, () => Task.FromResult(1)));
            end.SetResult(2);
            await Task.WhenAll(waiting);
            Assert.Equal(3, await passphrases.InTurnAsync(busy, () => Task.FromResult(3)));
        });

    // Each slot opens with the old passphrase.
    private async Task<Caller> CreateAsync(LuksKeyCost first, LuksKeyCost? second = null)
    {
        Caller tenant = await _world.AddTenantAsync("shop");
        var name = VolumeName.Parse(Disk);
        LuksChange container = LuksHeader.Create(LuksHeader.NewKey(), s_old.Span, first);
        await _world.Store.Containers.CreateEncryptedAsync(name, 1 << 20, VolumeInfo.DefaultObjectOrder, container);
        if (second is not null)
        {
            KeySlots slots = await _world.Store.Passphrases.ReadAsync(name, second);
            await _world.Store.Passphrases.ApplyAsync(
                slots.PrepareAddition(s_old.ToByteArray(), s_old.ToByteArray, replaces: false)
            );
        }

        return tenant;
    }

    // Claims 2 GiB in the header, and takes nothing to make.
    private sealed record CostlySlot : LuksKeyCost
    {
        public override LuksEffort Effort => default;

        public override LuksKeyCost Renewed() => this;

        public override void Derive(ReadOnlySpan<byte> passphrase, Span<byte> key) =>
            ServiceWorld.CheapKey.Derive(passphrase, key);

        public override JsonObject Write() =>
            JsonNode
                .Parse("""{"type":"argon2id","time":1,"memory":2097152,"cpus":1,"salt":"c2FsdHNhbHQ="}""")!
                .AsObject();
    }
}
