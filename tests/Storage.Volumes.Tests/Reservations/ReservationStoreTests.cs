using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Wire;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests.Reservations;

/// <summary>Reservations in volumes' headers, beside what else happens to volumes.</summary>
public sealed class ReservationStoreTests
{
    private static readonly ReservationState s_held = ReservedUnit.HeldByA(ReservationType.ExclusiveAccess).State;

    [Fact]
    public void ReservationsStayWithTheVolumeAndPassToNothingThatIsMadeOfIt()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            VolumeStore store = world.Store;
            await world.CreateAsync("disk", 1);
            await store.CreateSnapshotAsync(Name("disk@before"));
            await ReserveAsync(store, Name("disk"));
            await store.CreateSnapshotAsync(Name("disk@after"));
            await store.Clones.CloneAsync(Name("disk@after"), Name("clone"));
            await store.CopyAsync(Name("disk"), Name("copy"));
            foreach (string name in (string[])["disk@after", "clone", "copy"])
            {
                Assert.Same(ReservationState.None, ReservationStore.Of((await store.OpenAsync(Name(name))).Info));
            }

            await world.RemoveAsync("clone");
            await store.RollBackAsync(Name("disk@before"));
            await store.RemoveSnapshotAsync(Name("disk@before"));
            await store.RemoveSnapshotAsync(Name("disk@after"));
            await store.RenameAsync(Name("disk"), Name("other"));
            VolumeInfo moved = await store.Mover.MoveAsync(Name("other"), Name("fast/other"));

            ReservationState kept = await new ReservationStore(store).ReadAsync(moved);
            Assert.Equal(ReservationRecord.Encode(s_held), ReservationRecord.Encode(kept));
            await world.WriteAsync("fast/other", 2); // reservations bind the hosts of targets only
        });
    }

    [Fact]
    public void AnOperatorsClearingIsNotLostInAMove()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            var reservations = new ReservationStore(world.Store);
            for ((int step, bool wasReached) = (0, true); wasReached; step++)
            {
                await world.CreateAsync($"disk{step}", 1);
                VolumeInfo disk = await ReserveAsync(world.Store, Name($"disk{step}"));
                (int seen, Task? clearing) = (0, null);
                VolumeStore mover = world.NewStore(
                    before: (_, _) =>
                        seen++ == step
                            ? Task.WhenAny(
                                clearing = reservations.ClearAsync(disk).AsTask(),
                                Task.Delay(TimeSpan.FromMilliseconds(50), world.Store.Time)
                            )
                            : Task.CompletedTask
                );
                VolumeInfo moved = await mover.Mover.RelocateAsync(disk, Name($"fast/disk{step}"), default);
                wasReached = clearing is not null;
                await (clearing ?? reservations.ClearAsync(disk).AsTask());
                Assert.Empty((await reservations.ReadAsync(moved)).Registrations);
            }
        });
    }

    [Fact]
    public void NeitherAFencedOwnerNorOneWithAnOldStateChangesThem()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            await world.CreateAsync("disk", 1);
            VolumeInfo disk = await ReserveAsync(world.Store, Name("disk"));
            var reservations = new ReservationStore(world.Store);
            ReservationState cleared = ReservationMachine.ClearAll(s_held);
            Epoch fenced = await new ClusterAuthority(world.Cluster).FenceAsync(77, default);
            await world.Store.Client.WaitForMapAsync(fenced, default);

            Assert.False(await reservations.TryReplaceAsync(disk, ReservationState.None, cleared, 78));
            ObjectOperationException refusal = await Assert.ThrowsAsync<ObjectOperationException>(async () =>
                await reservations.TryReplaceAsync(disk, s_held, cleared, 77)
            );
            Assert.Equal(ResultCode.Blocklisted, refusal.Result);
            Assert.Equal(s_held.Revision, (await reservations.ReadAsync(disk)).Revision);
        });
    }

    [Fact]
    public void ADamagedRecordStopsNoOtherUseAndAnOperatorClearsIt()
    {
        var world = new VolumeWorld();
        world.Run(async () =>
        {
            await world.CreateAsync("disk", 1);
            VolumeInfo disk = await ReserveAsync(world.Store, Name("disk"));
            var reservations = new ReservationStore(world.Store);
            await world.ChangeHeaderAsync(
                disk,
                new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "reservations", [1, 2, 3])
            );

            Assert.Equal(1, await world.ReadAsync("disk"));
            await Assert.ThrowsAsync<MalformedDataException>(async () => await reservations.ReadAsync(disk));
            await reservations.ClearAsync(disk);
            ReservationState after = await reservations.ReadAsync(disk);
            Assert.True(after.Revision > s_held.Revision && after.Registrations.IsEmpty);
        });
    }

    [Fact]
    public void NoneAreStoredBeforeTheUpgradeIsFinished()
    {
        var world = new VolumeWorld(FormatLevel.Reservations - 1);
        world.Run(async () =>
        {
            await world.CreateAsync("disk", 1);
            await RefusalAsync(() => ReserveAsync(world.Store, Name("disk")));
        });
    }

    [Fact]
    public void ATenantStoresThemForItsOwnVolumesOnly()
    {
        var world = new TenantWorld();
        world.Run(async () =>
        {
            await TenantWorld.CreateAsync(world.Acme, "acme/disk", 1);
            VolumeInfo disk = await ReserveAsync(world.Acme, Name("pool/acme/disk"));

            await Assert.ThrowsAsync<ObjectOperationException>(async () =>
                await new ReservationStore(world.Rival).TryReplaceAsync(
                    disk,
                    s_held,
                    ReservationMachine.ClearAll(s_held),
                    0
                )
            );
        });
    }

    private static async Task<VolumeInfo> ReserveAsync(VolumeStore store, VolumeName name)
    {
        VolumeInfo volume = await store.GetAsync(name);
        Assert.True(await new ReservationStore(store).TryReplaceAsync(volume, ReservationState.None, s_held, 0));
        return volume;
    }
}
