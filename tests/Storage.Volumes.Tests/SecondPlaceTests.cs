using System.Text;
using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Luks;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Headers, directories and key slots outlive the loss of the object that holds them.</summary>
public sealed class SecondPlaceTests
{
    private static readonly VolumeName s_disk = Name("disk");
    private static readonly LuksKeyCost s_cheap = LuksKeyCost.Read(
        JsonNode.Parse("""{"type":"pbkdf2","hash":"sha256","iterations":1,"salt":"c2FsdA=="}""")!
    );
    private static readonly byte[] s_key = [.. Enumerable.Range(1, LuksHeader.KeyLength).Select(i => (byte)i)];

    private VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void TheTwoPlacesLieInDifferentPgsWhateverTheirNumberIs()
    {
        for (int id = 0; id < 200; id++)
        {
            string first = $"{VolumeObjects.HeaderPrefix}{id:x16}";
            string second = SecondPlace.NameFor(first);
            Assert.Equal((first, first), (SecondPlace.FirstOf(second), SecondPlace.FirstOf(first)));
            Assert.All(Enumerable.Range(2, 300), count =>
                Assert.NotEqual(
                    PgSplit.AncestorOf(Placement.HashName(first), count),
                    PgSplit.AncestorOf(Placement.HashName(second), count)
                )
            );
        }
    }

    [Fact]
    public void SnapshotsClonesGroupsAndTheTrashOutliveEachPlaceInTurn() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.CreateAsync("old", 5);
            await Store.CreateSnapshotAsync(Name("disk@s"));
            VolumeInfo clone = await Store.Clones.CloneAsync(Name("disk@s"), Name("clone"));
            await Store.Groups.CreateGroupAsync(Name("both"), [s_disk, Name("clone")]);
            await Store.Trash.TrashOrRemoveAsync(Name("old"), TimeSpan.FromDays(1), withSnapshots: true);
            await _world.WriteAsync("disk", 2);
            string[] records =
            [
                VolumeObjects.Directory,
                clone.HeaderObject,
                (await Store.GetAsync(s_disk)).HeaderObject,
            ];
            foreach (string[] lost in (string[][])[records, [.. records.Select(SecondPlace.NameFor)], records])
            {
                await LoseAsync(lost);
                Assert.Equal((2, 1), (await _world.ReadAsync("disk"), await _world.ReadAsync("clone")));
                Assert.Equal(Name("clone"), Assert.Single(await Store.Clones.ListClonesAsync(s_disk)).Clone);
                Assert.Equal(2, (await Store.Groups.GetGroupAsync(Name("both"))).Members.Count);
                Assert.Equal(Name("old"), Assert.Single(await Store.Trash.ListTrashAsync("pool")).Name);
                await KeepUpAsync();
            }
        });

    [Fact]
    public void ClonesThatCameAndWentAreKnownAfterTheirParentsHeaderWasLost() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await Store.CreateSnapshotAsync(Name("disk@s"));
            await Task.WhenAll(
                ((string[])["a", "b", "c"]).Select(name => Store.Clones.CloneAsync(Name("disk@s"), Name(name)).AsTask())
            );
            await Store.Clones.CloneAsync(Name("disk@s"), Name("d"));
            await Store.RemoveAsync(Name("b"));

            await LoseAsync([(await Store.GetAsync(s_disk)).HeaderObject]);

            Assert.Equal(
                ["a", "c", "d"],
                (await Store.Clones.ListClonesAsync(s_disk)).Select(entry => entry.Clone!.Name).Order()
            );
        });

    [Fact]
    public void AProcessThatHasNoMapYetDoesNotTakeALostHeaderForARemovedOne() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            VolumeInfo info = await Store.GetAsync(s_disk);
            await LoseAsync(info.HeaderObject);
            Assert.Equal(s_disk, (await _world.NewStore().Lookup.FindAsync(info.Uuid, default))?.Info.Name);
        });

    [Fact]
    public void ANameIsNotGivenAwayWhileTheDirectoryIsLost() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await LoseAsync(VolumeObjects.Directory);
            Assert.Equal(VolumeProblem.Exists, (await RefusalAsync(() => _world.CreateAsync("disk", 2))).Problem);
            Assert.Equal(1, await _world.ReadAsync("disk"));
        });

    [Fact]
    public void WhatAReaderHasSeenOfAKilledChangeOutlivesTheFirstPlace() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                long size = (steps + 5L) * ObjectBytes;
                hasEnded = await _world.EndsWithinAsync(steps, store => store.ResizeAsync(s_disk, size).AsTask());
                VolumeInfo seen = await Store.GetAsync(s_disk);
                await LoseAsync(seen.HeaderObject);
                Assert.Equal(seen.Size, (await Store.GetAsync(s_disk)).Size);
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AWriterThatStoodStillAtAnyStepUndoesNoLaterChangeAndBringsNoVolumeBack(bool removes) =>
        _world.Run(async () =>
        {
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                await _world.CreateAsync("disk", 1);
                VolumeInfo info = await Store.GetAsync(s_disk);
                await LoseAsync(step % 2 == 0 ? info.HeaderObject : SecondPlace.NameFor(info.HeaderObject));
                (wasSuspended, Task slow) = await _world.SuspendAsync(
                    step / 2,
                    store => store.ResizeAsync(s_disk, 5 * ObjectBytes).AsTask(),
                    () => removes ? _world.RemoveAsync("disk") : Store.ResizeAsync(s_disk, 9 * ObjectBytes).AsTask()
                );
                await IsRefusedAsync(slow);
                if (!removes && wasSuspended)
                {
                    await LoseAsync(info.HeaderObject);
                    Assert.Equal(9 * ObjectBytes, (await Store.GetAsync(s_disk)).Size);
                }

                await (removes && wasSuspended ? Task.CompletedTask : _world.RemoveAsync("disk"));
                Assert.Equal(DirectoryObjects, await ListObjectsAsync());
            }
        });

    [Fact]
    public void AChangeIsNotAcknowledgedIfItsFirstPlaceIsLostBeforeItWasCopied() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            (bool wasSuspended, int refusals) = (true, 0);
            for (int step = 0; wasSuspended; step++)
            {
                VolumeInfo info = await Store.GetAsync(s_disk);
                (wasSuspended, Task growth) = await _world.SuspendAsync(
                    step,
                    store => store.ResizeAsync(s_disk, info.Size + ObjectBytes).AsTask(),
                    async () =>
                    {
                        await LoseAsync(info.HeaderObject);
                        await Store.GetAsync(s_disk);
                    }
                );
                refusals += growth.IsFaulted ? 1 : 0;
                Assert.True(growth.IsFaulted || (await Store.GetAsync(s_disk)).Size == info.Size + ObjectBytes);
            }

            Assert.NotEqual(0, refusals);
        });

    [Fact]
    public void ARenamingAndANewVolumeUnderTheOldNameOutliveTheDirectory() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.CreateAsync("gone", 3);
            await Task.WhenAll(
                _world.NewStore().RenameAsync(s_disk, Name("other")).AsTask(),
                _world.NewStore().RemoveAsync(Name("gone")).AsTask()
            );
            await _world.CreateAsync("disk", 2);
            await LoseAsync(VolumeObjects.Directory);

            Assert.Equal([s_disk, Name("other")], await Store.ListAsync("pool"));
            Assert.Equal((2, 1), (await _world.ReadAsync("disk"), await _world.ReadAsync("other")));
        });

    [Fact]
    public void AVolumeWithoutBothPlacesIsListedAsDamagedAndNothingOfItIsRemoved() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            VolumeInfo info = await Store.GetAsync(s_disk);
            await LoseAsync(info.HeaderObject, SecondPlace.NameFor(info.HeaderObject));
            var upkeep = new VolumeUpkeep(Store, Assert.Fail);
            await upkeep.RunAsync(Assert.Fail);
            await upkeep.RunAsync(Assert.Fail);

            ListedVolume listed = Assert.Single(await Store.Listing.ReadAsync("pool", "", default));
            Assert.Contains("has lost its header", listed.Damage, StringComparison.Ordinal);
            Assert.Contains("pool/disk", Assert.Single(upkeep.Problems), StringComparison.Ordinal);
            Assert.Contains(info.DataObject(0), await ListObjectsAsync());
        });

    [Fact]
    public void RecordsGetTheirSecondPlacesOnlyAfterTheUpgradeIsFinished()
    {
        _world = new VolumeWorld(FormatLevel.SecondPlaces - 1);
        _world.Run(async () =>
        {
            VolumeInfo info = await CreateEncryptedAsync();
            await KeepUpAsync();
            Assert.DoesNotContain(await ListObjectsAsync(), name => SecondPlace.FirstOf(name) != name);

            _world.Cluster.Monitor.FinishUpgrade();
            await Store.Client.WaitForMapAsync(_world.Cluster.Monitor.Map.Epoch);
            await KeepUpAsync();
            Assert.Equal(2, (await ListObjectsAsync()).Count(name => SecondPlace.FirstOf(name) != name));
            await LoseAsync(VolumeObjects.Directory, info.HeaderObject);
            _world.Cluster.DestroyBlock(info.DataObject(0), 40_000);

            Assert.Equal("a", await OpeningAsync(s_disk));
        });
    }

    [Fact]
    public void LostKeySlotsComeFromTheirCopyAndARemovedOneDoesNot() =>
        _world.Run(async () =>
        {
            VolumeInfo info = await CreateEncryptedAsync();
            await Store.CreateSnapshotAsync(Name("disk@s"));
            await Store.Passphrases.ApplyAsync(await ReplacementAsync("a", "b"));
            _world.Cluster.DestroyBlock(info.DataObject(0), 300_000);
            Assert.Equal("b", await OpeningAsync(s_disk));

            await new LostRangeRepair(Store).RunAsync(info, info.DataObject(0), 299_008, 303_104, default);

            Volume volume = await Store.OpenAsync(s_disk);
            Assert.Equal(ResultCode.Ok, await volume.ReadAsync(0, new byte[1 << 20]));
            Assert.Equal("b", await OpeningAsync(s_disk));
        });

    [Fact]
    [Trait("Length", "long")]
    public void TheCopyOfTheKeysNeverDiffersFromTheSlotsWhereverAKeyCommandIsKilled() =>
        _world.Run(async () =>
        {
            VolumeInfo info = await CreateEncryptedAsync();
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps += 3) // each try reads the container of 16 MiB several times
            {
                string known = await OpeningAsync(s_disk);
                KeySlotChange change = await ReplacementAsync(known, known == "a" ? "b" : "a");
                hasEnded = await _world.EndsWithinAsync(steps, store => store.Passphrases.ApplyAsync(change).AsTask());
                known = await OpeningAsync(s_disk);
                byte[]? copy = await Store.SavedKeys.TryReadAsync(info, default);
                Assert.Equal(known, copy is null && !hasEnded ? known : Opening(copy!));
                await KeepUpAsync();
                Assert.Equal(known, Opening((await Store.SavedKeys.TryReadAsync(info, default))!));
            }
        });

    [Fact]
    public void ATenantKeepsBothPlacesOfItsVolumesAndNoneOfOthers()
    {
        var tenants = new TenantWorld();
        tenants.Run(async () =>
        {
            VolumeInfo info = await TenantWorld.CreateAsync(tenants.Acme, "acme/disk", 4);
            await tenants.Acme.CreateSnapshotAsync(info.Name with { Snapshot = "s" });
            var read = new ObjectOperation().Add(OperationCode.GetAttributes);
            Assert.False(await TenantWorld.MayAsync(tenants.Rival, SecondPlace.NameFor(info.HeaderObject), read));
            foreach (string name in (string[])[info.HeaderObject, VolumeObjects.Directory])
            {
                var remove = new ObjectOperation().Add(OperationCode.Remove);
                Assert.Equal(ResultCode.Ok, await tenants.Admin.Places.Inner.TryRunAsync(1, name, remove, default));
            }

            Assert.Equal(4, await TenantWorld.ReadAsync(tenants.Acme, "acme/disk@s"));
        });
    }

    private static string Opening(byte[] area) =>
        string.Concat(
            ((string[])["a", "b"]).Where(one =>
                LuksHeader.Read(area).TryUnlock(Encoding.UTF8.GetBytes(one), area)?.SequenceEqual(s_key) == true
            )
        );

    private async Task<string> OpeningAsync(VolumeName name) =>
        Opening(await LuksContainers.ReadContainerAsync(await Store.OpenAsync(name)));

    private async Task<KeySlotChange> ReplacementAsync(string known, string added) =>
        (await Store.Passphrases.ReadAsync(s_disk, s_cheap)).PrepareAddition(
            Encoding.UTF8.GetBytes(known),
            () => Encoding.UTF8.GetBytes(added),
            replaces: true
        );

    private ValueTask<VolumeInfo> CreateEncryptedAsync() =>
        Store.Containers.CreateEncryptedAsync(
            s_disk,
            1 << 20,
            VolumeInfo.DefaultObjectOrder,
            LuksHeader.Create(s_key, "a"u8, s_cheap)
        );

    private Task KeepUpAsync() => new VolumeUpkeep(Store, Assert.Fail).RunAsync(Assert.Fail);

    // As the loss of a PG does it, past the store.
    private async Task LoseAsync(params string[] names)
    {
        foreach (string name in names)
        {
            var remove = new ObjectOperation().Add(OperationCode.Remove);
            Assert.Equal(
                ResultCode.Ok,
                await _world.Cluster.Client.TryRunAsync(OsdCluster.Pool, name, remove, default)
            );
        }
    }

    private async Task<string[]> ListObjectsAsync() =>
        [
            .. (await _world.Cluster.Client.EnumerateObjectsAsync(OsdCluster.Pool).ToListAsync())
                .Select(id => id.Name)
                .Order(StringComparer.Ordinal),
        ];
}
