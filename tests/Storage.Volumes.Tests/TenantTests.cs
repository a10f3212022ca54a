using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Tests.Kit.Block.TenantWorld;

namespace Storage.Volumes.Tests;

/// <summary>What identities with rights to one namespace can do against the OSDs directly.</summary>
public sealed class TenantTests
{
    private readonly TenantWorld _world = new();

    private VolumeStore Admin => _world.Admin;

    private VolumeStore Acme => _world.Acme;

    [Fact]
    public void ATenantTakesAVolumeFromCreationToRemoval() =>
        _world.Run(async () =>
        {
            await CreateAsync(_world.Rival, "rival/disk", 7);
            await CreateAsync(Admin, "plain", 8);
            VolumeInfo disk = await CreateAsync(Acme, "acme/disk", 1);
            await Acme.CreateSnapshotAsync(Name("acme/disk@a"));
            await WriteAsync(Acme, "acme/disk", 2);
            await Acme.Clones.CloneAsync(Name("acme/disk@a"), Name("acme/clone"));
            await Acme.CreateSnapshotAsync(Name("acme/clone@b"));
            await Acme.ResizeAsync(Name("acme/disk"), 64 << 20);
            await Acme.ResizeAsync(Name("acme/clone"), VolumeWorld.ObjectBytes, allowShrink: true);
            await Acme.RollBackAsync(Name("acme/disk@a"));
            await Acme.RemoveSnapshotAsync(Name("acme/disk@a"));
            await Acme.Flattener.FlattenAsync(Name("acme/clone"));
            await Acme.RenameAsync(Name("acme/disk"), Name("acme/other"));
            Assert.Equal((1, 1), (await ReadAsync(Acme, "acme/other"), await ReadAsync(Acme, "acme/clone@b")));
            Assert.Equal(Name("acme/other"), (await Acme.Lookup.FindAsync(disk.Uuid, default))!.Info.Name);
            Assert.Equal([Name("acme/clone"), Name("acme/other")], await Acme.ListAsync("pool"));
            Assert.Equal(2, (await Acme.UsageAsync("pool", "acme")).Volumes);
            Assert.Equal(
                [null, null, HeldAs.ParentCopy],
                (await Acme.Usage.MeasureAsync("pool")).Select(usage => usage.Owner?.HeldAs)
            );

            await Admin.Trash.TrashAsync(Name("rival/disk"), TimeSpan.FromDays(1));
            await Acme.Trash.TrashAsync(Name("acme/other"), TimeSpan.FromDays(1));
            TrashedVolume trashed = Assert.Single(await Acme.Trash.ListTrashAsync("pool"));
            await Acme.Trash.RestoreAsync(trashed);
            Assert.True(await new TrashReturns(Admin.Client).HasNotedAsync(disk.PoolId, trashed, default));
            await Acme.RemoveAsync(Name("acme/other"));
            await Acme.Trash.TrashOrRemoveAsync(Name("acme/clone"), null, withSnapshots: true);
            Assert.Equal([Name("plain")], await Admin.ListAsync("pool"));
            await foreach (ObjectId left in Admin.Client.EnumerateObjectsAsync(disk.PoolId))
            {
                Assert.DoesNotContain(disk.Id[..8], left.Name, StringComparison.Ordinal);
            }
        });

    [Fact]
    public void NoOperationReachesAnObjectOfOthers() =>
        _world.Run(async () =>
        {
            VolumeInfo own = await CreateAsync(Admin, "acme/disk", 1);
            VolumeInfo[] others = [await CreateAsync(Admin, "rival/disk", 2), await CreateAsync(Admin, "plain", 3)];
            string[] closed =
            [
                .. others.SelectMany(one => (string[])[one.HeaderObject, one.DataObject(0), ObjectMap.NameOf(one.Id)]),
                .. "directory jobs activity guarantees surplus probe.0 opened.nbd"
                    .Split(' ')
                    .Select(n => "volume_" + n),
                GatewayLife.ObjectOf("identity:rival/nbd"),
                "volume_opened.identity:acme2/nbd",
                "usage_ledger",
                "anything",
                own.HeaderObject + "0",
            ];
            VolumeStore auditor = _world.NewStore("auditor");
            foreach (OperationCode code in Enum.GetValues<OperationCode>())
            {
                foreach (string name in closed)
                {
                    Assert.False(await MayAsync(Acme, name, Step(code)), $"{code} on {name}");
                }

                bool isListing = code is OperationCode.ListObjects or OperationCode.ListStored;
                bool isRead = !isListing && !OperationStep.Changes(code);
                Assert.Equal(!isListing, await MayAsync(Acme, own.DataObject(1), Step(code)));
                Assert.Equal(isRead, await MayAsync(auditor, own.DataObject(1), Step(code)));
                Assert.Equal(isRead, await MayAsync(auditor, own.HeaderObject, Step(code)));
                Assert.Equal(code == OperationCode.ListOmap, await MayAsync(Acme, "volume_gateway.nbd", Step(code)));
            }

            await RefusedAsync(async () => await Acme.Client.ListObjectsAsync(own.PoolId, 0, null, 1));
            PoolInfo pool = Acme.Client.Map!.FindPool(own.PoolId)!;
            Assert.True(VolumeObjects.TryParseId(others[0].Id, out ulong rival));
            foreach (VolumeRange range in (VolumeRange[])[VolumeRange.All, new(rival, rival)])
            {
                await RefusedAsync(async () =>
                    await new UsageReader(Acme.Client, pool, _ => { }).ReadAsync(range, default)
                );
            }

            static ObjectOperation Step(OperationCode code) =>
                OperationStep.CarriesData(code)
                    ? new ObjectOperation().AddData(code, 0, [1])
                    : new ObjectOperation().Add(code);
        });

    [Fact]
    public void ATenantReachesOnlyItsOwnKeysOfTheDirectory() =>
        _world.Run(async () =>
        {
            VolumeInfo own = await CreateAsync(Acme, "acme/disk", 1);
            VolumeInfo other = await CreateAsync(Admin, "rival/disk", 2);
            VolumeInfo old = await CreateAsync(Admin, "old", 3);
            await Admin.RenameAsync(old.Name, Name("acme/old"));
            string[] closed =
            [
                .. "rival/disk acme acme2/x . .namespace/rival .namespace/acme2 .group/rival/g .trash/".Split(' '),
                ".trash/" + other.Id,
                ".kept/" + other.Id,
                ".creating/rival/x@" + own.Id,
            ];
            foreach (OperationCode code in Enum.GetValues<OperationCode>().Where(c => !OperationStep.CarriesData(c)))
            {
                foreach (byte[] key in closed.Select(Encoding.UTF8.GetBytes))
                {
                    ObjectOperation operation = new ObjectOperation().Add(code, 0, 1, key, key);
                    Assert.False(await MayAsync(Acme, VolumeObjects.Directory, operation));
                }
            }

            VolumeNamespace limits = await Acme.Namespaces.GetNamespaceAsync("pool", "acme", default);
            var trashed = new TrashedVolume(
                Name("rival/x"),
                own.Id,
                DateTimeOffset.UnixEpoch,
                DateTimeOffset.UnixEpoch
            );
            Assert.True(await MayReplaceAsync("acme/second", [], VolumeDirectory.EncodeEntry(own.Id)));
            Assert.False(await MayReplaceAsync("acme/x", [], VolumeDirectory.EncodeEntry(other.Id)));
            Assert.False(await MayReplaceAsync("acme/x/y", [], VolumeDirectory.EncodeEntry(own.Id)));
            Assert.False(await MayReplaceAsync("acme/old", VolumeDirectory.EncodeEntry(old.Id), null));
            Assert.False(await MayReplaceAsync(".creating/acme/x@" + other.Id, [], [1, 0]));
            Assert.False(await MayReplaceAsync(".group/acme/g", [], [1]));
            Assert.False(await MayReplaceAsync(trashed.Key.Name, [], trashed.Encode()));
            Assert.False(await MayReplaceAsync(".kept/" + own.Id, [], [1, .. "rival/x"u8]));
            Assert.False(
                await MayReplaceAsync(limits.Key, limits.Encode(), (limits with { MostBytes = null }).Encode())
            );
            Assert.False(await MayReplaceAsync(limits.Key, limits.Encode(), null));

            // A volume without a tag is listed, and says why it cannot be opened.
            ListedVolume listed = (await Acme.Listing.ReadAsync("pool", "acme/o", default)).Single();
            Assert.Contains("use a gateway", listed.Damage, StringComparison.Ordinal);

            Task<bool> MayReplaceAsync(string name, byte[] before, byte[]? after)
            {
                byte[] key = Encoding.UTF8.GetBytes(name);
                ObjectOperation operation = new ObjectOperation()
                    .Add(OperationCode.CompareOmap, key: key, value: before)
                    .Add(after is null ? OperationCode.RemoveOmap : OperationCode.SetOmap, key: key, value: after);
                return MayAsync(Acme, VolumeObjects.Directory, operation);
            }
        });

    [Fact]
    public void ATenantCannotWriteAHeaderThatLeadsToOthers() =>
        _world.Run(async () =>
        {
            await CreateAsync(_world.Rival, "rival/disk", 2);
            VolumeInfo other = await _world.Rival.CreateSnapshotAsync(Name("rival/disk@s"));
            VolumeInfo own = await CreateAsync(Acme, "acme/disk", 1);
            VolumeInfo second = await CreateAsync(Acme, "acme/second", 1);
            ulong foreign = Admin.Tags.NewOwner(other);
            ulong snapshot = other.Snapshot!.Id;
            var opener = new VolumeOpener("nbd", 1, 2, 0, 3, true, 0, []) { LockOwner = foreign };
            (string, byte[])[] forged =
            [
                ("parent", VolumeParent.Encode(new(own.PoolId, other.Id, snapshot, 4096))),
                ("parent", VolumeParent.Encode(new(2, second.Id, snapshot, 4096))),
                ("parent", VolumeParent.Encode(new(own.PoolId, second.Id, 0, 4096))),
                ("parent", VolumeParent.Encode(new(own.PoolId, second.Id, snapshot + 1, 4096))),
                ("former_parent", VolumeParent.Encode(new(own.PoolId, other.Id, 0, 4096))),
                ("rollback", new VolumeState.Moved(other.Place).Encode()),
                ("former_places", FormerPlaces.Encode([other.Place])),
                ("moved_from", FormerPlaces.Encode([other.Place])),
                ("snapshots", other.Snapshots.Encode()),
                ("snapshots", new VolumeSnapshots(snapshot + 1, []).Encode()),
                ("lock", new VolumeLockRecord(foreign, 1, 1, "x").Encode()),
                ("key_lock", new VolumeLockRecord(foreign, 1, 1, "x").Encode()),
                ("maker", HeaderNumber.Encode(foreign)),
                ("openers", VolumeOpeners.None.With(opener).Packed),
                ("limits", []),
                ("guarantee", HeaderNumber.Encode(1000)),
                ("mirror", [1]),
            ];
            foreach ((string attribute, byte[] value) in forged)
            {
                ObjectOperation set = new ObjectOperation().AddAttribute(OperationCode.SetAttribute, attribute, value);
                Assert.False(await MayAsync(Acme, own.HeaderObject, set), attribute);
            }

            // Gateways dial the address in a sign of life.
            foreach (string address in (string[])["", "192.0.2.1:10809"])
            {
                byte[] life = new GatewayLife(1, 1, 1, address).Encode();
                ObjectOperation beat = new ObjectOperation().Add(
                    OperationCode.SetOmap,
                    0,
                    0,
                    GatewayLife.KeyOf(1),
                    life
                );
                Assert.Equal(address.Length == 0, await MayAsync(Acme, "volume_gateway.identity:acme/nbd", beat));
            }
        });

    [Fact]
    public void OsdsSurviveRecordsThatAreCutOffOrDamaged() =>
        _world.Run(async () =>
        {
            VolumeInfo own = await CreateAsync(Acme, "acme/disk", 1);
            VolumeInfo at = await Acme.CreateSnapshotAsync(Name("acme/disk@s"));
            var trashed = new TrashedVolume(own.Name, own.Id, DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch);
            var opener = new VolumeOpener("nbd", 1, 2, 0, 3, true, 0, []);
            (string Object, string Key, byte[] Value)[] records =
            [
                (own.HeaderObject, "snapshots", at.Snapshots.Encode()),
                (own.HeaderObject, "parent", VolumeParent.Encode(new(own.PoolId, own.Id, at.Snapshot!.Id, 1))),
                (own.HeaderObject, "openers", VolumeOpeners.None.With(opener).Packed),
                (own.HeaderObject, "lock", new VolumeLockRecord(Acme.Tags.NewOwner(own), 1, 1, "x").Encode()),
                (VolumeObjects.Directory, trashed.Key.Name, trashed.Encode()),
                (VolumeObjects.Directory, ".creating/acme/x@" + own.Id, [1, 0]),
                ("volume_gateway.identity:acme/nbd", GatewayLife.NameOf(1), new GatewayLife(1, 1, 1, "").Encode()),
            ];
            var random = new Random(3);
            foreach ((string name, string text, byte[] value) in records)
            {
                byte[] key = Encoding.UTF8.GetBytes(text);
                (OperationCode compare, OperationCode set) =
                    name == own.HeaderObject
                        ? (OperationCode.CompareAttribute, OperationCode.SetAttribute)
                        : (OperationCode.CompareOmap, OperationCode.SetOmap);
                Assert.True(await MayAsync(Acme, name, new ObjectOperation().Add(set, key: key, value: value)), text);
                int refused = 0;
                for (int round = 0; round < 150; round++)
                {
                    ObjectOperation operation = new ObjectOperation()
                        .Add(compare, key: key, value: Damage(value))
                        .Add(set, key: round % 4 == 0 ? Damage(key) : key, value: Damage(value));
                    refused += await MayAsync(Acme, name, operation) ? 0 : 1;
                }

                Assert.NotEqual(0, refused);
            }

            byte[] Damage(byte[] whole)
            {
                byte[] damaged = whole[..(random.Next(2) == 0 ? whole.Length : random.Next(1, whole.Length))];
                damaged[random.Next(damaged.Length)] = (byte)random.Next(256);
                return damaged;
            }
        });

    [Fact]
    public void HeadersThatLeadInACircleEndAReadWithAnError() =>
        _world.Run(async () =>
        {
            await Acme.CreateAsync(Name("acme/disk"), 4096);
            VolumeInfo at = await Acme.CreateSnapshotAsync(Name("acme/disk@s"));
            VolumeInfo disk = await Acme.GetAsync(Name("acme/disk"));
            VolumeInfo circle = disk with
            {
                Parent = new VolumeParent(disk.PoolId, disk.Id, at.Snapshot!.Id, 4096),
                Snapshots = disk.Snapshots.With(at.Snapshot with { ParentOverlap = 4096 }),
            };
            await Acme.Headers.ReplaceHeaderAsync(disk, circle, null, default);
            Volume served = await Admin.OpenAsync(disk.Name);
            Assert.Equal(ResultCode.IoError, await served.ReadAsync(0, 4096, new VolumeRead()));
        });

    [Fact]
    public void ADamagedHeaderOfATenantHidesNoOtherNamespace() =>
        _world.Run(async () =>
        {
            VolumeInfo own = await CreateAsync(Acme, "acme/disk", 1);
            byte[] header = (own with { CreatedUnixMilliseconds = long.MaxValue }).EncodeHeader();
            await MayAsync(
                Acme,
                own.HeaderObject,
                new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "volume", header)
            );
            Assert.NotNull((await Admin.Listing.ReadAsync("pool", "", default)).Single().Damage);
            Assert.Equal(1, (await Admin.UsageAsync("pool", "acme")).Volumes);
        });

    [Theory]
    [Sweep]
    [InlineData("rename")]
    [InlineData("restore")]
    [InlineData("move")]
    public void AVolumeThatLeavesItsNamespaceIsClosedToItWhereverThatIsKilled(string how) =>
        _world.Run(async () =>
        {
            bool ended = false;
            for (int steps = 0; !ended; steps += Effort.Stride(3))
            {
                VolumeInfo disk = await CreateAsync(Acme, "acme/disk", steps + 1);
                VolumeName target = how == "move" ? VolumeName.Parse("fast/disk") : Name("rival/disk");
                ObjectOperation alias = new ObjectOperation()
                    .Add(OperationCode.CompareOmap, key: "acme/alias"u8)
                    .Add(OperationCode.SetOmap, key: "acme/alias"u8, value: VolumeDirectory.EncodeEntry(disk.Id));
                Assert.True(await MayAsync(Acme, VolumeObjects.Directory, alias));
                TrashedVolume? trashed =
                    how == "restore" ? await Acme.Trash.TrashAsync(disk.Name, TimeSpan.Zero) : null;
                try
                {
                    await LeaveAsync(_world.NewStore("admin", steps: steps));
                    ended = true;
                }
                catch (ObjectDisposedException)
                {
                    if (how == "move" || await Admin.GetAsync(target).OrNullAsync() is null)
                    {
                        await LeaveAsync(Admin);
                    }
                }

                Assert.Equal(steps + 1, await Numbers.ReadAsync(await Admin.OpenAsync(target), 0));
                Assert.False(await MayAsync(Acme, disk.DataObject(0), new ObjectOperation().Add(OperationCode.Stat)));
                Assert.Null(await Admin.GetAsync(Name("acme/alias")).OrNullAsync());
                TrashedVolume last = await Admin.Trash.TrashAsync(target, TimeSpan.Zero);
                Assert.Empty(await Acme.Trash.ListTrashAsync("pool"));
                await Admin.Trash.PurgeAsync(last);
                if (how == "move")
                {
                    await Admin.RemoveAsync(disk.Name);
                }

                Assert.DoesNotContain(_world.Cluster.Monitor.Map.Configuration.Keys, key =>
                    key.Contains(disk.Id, StringComparison.Ordinal)
                );

                Task LeaveAsync(VolumeStore store) =>
                    how == "move" ? store.Mover.MoveAsync(disk.Name, target).AsTask()
                    : trashed is null ? store.RenameAsync(disk.Name, target).AsTask()
                    : store.Trash.RestoreAsync(trashed, target).AsTask();
            }
        });

    [Fact]
    public void ARefusedRenameLeavesTheVolumeWithItsNamespace() =>
        _world.Run(async () =>
        {
            VolumeInfo disk = await CreateAsync(Acme, "acme/disk", 1);
            await CreateAsync(Admin, "taken", 2);
            await VolumeWorld.RefusalAsync(async () => await Admin.RenameAsync(disk.Name, Name("taken")));
            await RefusedAsync(async () => await Acme.RenameAsync(disk.Name, Name("free")));

            // A command of release 1.3 renames without releasing.
            ObjectOperation rename = new ObjectOperation().Add(
                OperationCode.SetOmap,
                key: "rival/disk"u8,
                value: VolumeDirectory.EncodeEntry(disk.Id)
            );
            Assert.False(await MayAsync(Admin, VolumeObjects.Directory, rename));
            Assert.Equal(1, await ReadAsync(Acme, "acme/disk"));
        });

    [Fact]
    public void WhatATenantCouldNotFinishIsRefusedBeforeItsFirstChange() =>
        _world.Run(async () =>
        {
            await CreateAsync(Admin, "image", 5);
            await Admin.CreateSnapshotAsync(Name("image@s"));
            await Admin.Clones.CloneAsync(Name("image@s"), Name("acme/clone"));
            await CreateAsync(Acme, "acme/disk", 1);
            await Admin.CreateSnapshotAsync(Name("acme/disk@nightly"));
            await Acme.CreateSnapshotAsync(Name("acme/disk@own"));
            await Acme.RemoveSnapshotAsync(Name("acme/disk@own"));
            await Acme.RollBackAsync(Name("acme/disk@nightly"));
            await RefusedAsync(async () => await Acme.RemoveSnapshotAsync(Name("acme/disk@nightly")));
            await RefusedAsync(async () => await Acme.Trash.TrashOrRemoveAsync(Name("acme/disk"), null, true));
            await RefusedAsync(async () => await Acme.RemoveAsync(Name("acme/clone")));
            await RefusedAsync(async () => await Acme.Clones.CloneAsync(Name("image@s"), Name("acme/second")));
            Volume clone = await Acme.OpenAsync(Name("acme/clone"));
            Assert.NotEqual(ResultCode.Ok, await clone.ReadAsync(0, 4096, new VolumeRead()));
            Assert.Equal((1, 5), (await ReadAsync(Admin, "acme/disk@nightly"), await ReadAsync(Admin, "acme/clone")));
            await Admin.Flattener.FlattenAsync(Name("acme/clone"));
            Assert.Equal(5, await ReadAsync(Acme, "acme/clone"));
        });

    [Theory]
    [InlineData("acme", "acme2")]
    [InlineData("acme", "admin")]
    [InlineData("admin", "acme")]
    public void GatewaysOfATenantAndOfTheClusterSeeEachOther(string serves, string removes) =>
        _world.Run(async () =>
        {
            VolumeInfo disk = await CreateAsync(Acme, "acme/disk", 1);
            VolumeStore first = _world.NewStore(serves);
            VolumeStore second = _world.NewStore(removes);
            Volume volume = await first.OpenAsync(disk.Name);
            VolumeGateway gateway = first.Openers.CreateGateway("nbd", "192.0.2.1:10809");
            await gateway.EnterAsync(volume, new VolumeClient("192.0.2.2:1", []));
            VolumeException refusal = await VolumeWorld.RefusalAsync(async () => await second.RemoveAsync(disk.Name));
            Assert.Equal(VolumeProblem.InUse, refusal.Problem);
            await second.ResizeAsync(disk.Name, 2 * disk.Size);
            ((ObjectClient)first.Places.Inner).Dispose();
            await second.RemoveAsync(disk.Name);
        });

    private static async Task RefusedAsync(Func<Task> command) =>
        Assert.Equal(ResultCode.NotPermitted, (await Assert.ThrowsAsync<ObjectOperationException>(command)).Result);
}
