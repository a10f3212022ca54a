using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.TenantWorld;

namespace Storage.Volumes.Tests;

/// <summary>What a tenant that talks to the OSDs itself can do with restored volumes.</summary>
public sealed class TenantRestoreTests
{
    private readonly TenantWorld _world = new();

    [Fact]
    public void ATenantFindsAndRemovesItsHeirButCannotMakeOne() =>
        _world.Run(async () =>
        {
            VolumeName name = Name("acme/disk");
            Guid uuid = (await CreateAsync(_world.Acme, "acme/disk", 1)).Uuid;
            await _world.Acme.RemoveAsync(name);
            VolumeInfo heir = await CreateAsync(_world.Acme, "acme/disk", 2);
            var given = new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "uuid", uuid.ToByteArray());
            Assert.False(await MayAsync(_world.Acme, heir.HeaderObject, given));
            Assert.True(
                await new UuidSuccession(_world.Admin).TryTakeAsync(
                    await _world.Admin.OpenAsync(name),
                    uuid,
                    name,
                    default
                )
            );

            byte[] key = System.Text.Encoding.UTF8.GetBytes(PassedUuids.KeyOf(uuid));
            Assert.False(await MayAsync(_world.Rival, VolumeObjects.Directory, RemovalOf(key, heir)));
            Assert.Equal(name, (await _world.Acme.Lookup.FindAsync(uuid, default))!.Info.Name);
            Assert.Equal("own", VolumeSerials.Of(await new VolumeSerials(_world.Acme).SetAsync(heir, "own", default)));
            await _world.Acme.RemoveAsync(name);
            Assert.Null(
                await _world.Admin.Directory.TryFindEntryAsync(
                    heir.PoolId,
                    name with
                    {
                        Name = PassedUuids.KeyOf(uuid),
                    },
                    default
                )
            );
        });

    [Fact]
    public void ATenantsStoppedRestoreIsNamedWithARollbackThatWorks() =>
        _world.Run(async () =>
        {
            VolumeInfo info = await CreateAsync(_world.Acme, "acme/disk", 1);
            var overwrite = new VolumeOverwrite(_world.Acme);
            var source = new Hole(info.Size);
            string snapshot = await overwrite.BeginAsync(info, source, overwrite.NameSnapshot([info]), default);
            Assert.True(await overwrite.TryFillAsync(info, source, snapshot, default));

            var upkeep = new VolumeUpkeep(_world.Admin, Assert.Fail);
            await upkeep.RunAsync(Assert.Fail);
            await upkeep.RunAsync(Assert.Fail);
            Assert.Contains($"rollback pool/acme/disk@{snapshot}'", Assert.Single(upkeep.Problems));
            await _world.Acme.RollBackAsync(Name($"acme/disk@{snapshot}"));
            Assert.False(await overwrite.TryOpenAsync(info, source, snapshot, Assert.Fail, default));
            Assert.Equal(1, await ReadAsync(_world.Acme, "acme/disk"));
        });

    [Fact]
    public void ARestoreIsNotTakenForTheOneBeforeItInTheSameSecond() =>
        _world.Run(async () =>
        {
            VolumeStore store = _world.Acme;
            VolumeInfo info = await CreateAsync(store, "acme/disk", 1);
            var overwrite = new VolumeOverwrite(store);
            var source = new Hole(info.Size);
            string first = await overwrite.BeginAsync(info, source, overwrite.NameSnapshot([info]), default);
            Assert.True(await overwrite.TryFillAsync(info, source, first, default));
            Assert.True(await overwrite.TryOpenAsync(info, source, first, Assert.Fail, default));
            await store.RemoveSnapshotAsync(Name($"acme/disk@{first}"));
            info = await store.GetAsync(info.Name);

            string second = overwrite.NameSnapshot([info]);

            Assert.Equal($"{first}-2", second);
            Assert.False(await overwrite.HasChangedAsync(info, second, default));
        });

    private static ObjectOperation RemovalOf(byte[] key, VolumeInfo volume) =>
        new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: key, value: VolumeDirectory.EncodeEntry(volume.Id))
            .Add(OperationCode.RemoveOmap, key: key);

    private sealed record Hole(long Size) : IImportSource
    {
        public string Identity => "hole";

        public long DataOffset => 0;

        public Task ReadAsync(
            long start,
            Func<long, ReadOnlyMemory<byte>, Task> take,
            CancellationToken cancellation
        ) => Task.CompletedTask;

        public Task CompareAsync(Volume volume, CancellationToken cancellation) => Task.CompletedTask;
    }
}
