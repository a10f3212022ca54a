using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>A volume's lasting identifier, and finding the volume by it.</summary>
public sealed class VolumeLookupTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void TheIdentifierFollowsFromWhatEveryReleaseHasStored()
    {
        var volume = new VolumeInfo(Name("disk"), "0123456789abcdef", 7, 4096, 22, 0x1_0234_5678, false);
        Assert.Equal("01234567-89ab-88d1-9678-cdef00000007", volume.Uuid.ToString());
        Assert.Equal(volume.Place, VolumeUuid.OriginOf(volume.Uuid));
        Assert.Null(VolumeUuid.OriginOf(Guid.Parse("01234567-89ab-48d1-9678-cdef00000007")));
    }

    [Fact]
    public void AVolumeIsFoundAfterRenamesTheTrashAndMovesWithoutReadingADirectory() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            VolumeInfo first = await Store.GetAsync(Name("disk"));
            List<VolumePlace> places = [first.Place];
            VolumeStore watched = _world.NewStore(
                before: (_, operation) =>
                {
                    Assert.NotEqual((byte)OperationCode.ListOmap, operation.EncodedSteps[0]);
                    return Task.CompletedTask;
                }
            );

            await Store.RenameAsync(Name("disk"), Name("a"));
            await ExpectAsync("a");
            TrashedVolume trashed = await Store.Trash.TrashAsync(Name("a"), TimeSpan.FromDays(1));
            await ExpectAsync("a", isInTrash: true);
            await Store.Trash.RestoreAsync(trashed, Name("b"));
            string name = "b";
            foreach (string next in (string[])["fast/c", "slow/d", "fast/e"])
            {
                places.Add((await Store.Mover.MoveAsync(Name(name), Name(next))).Place);
                await ExpectAsync(next);
                if (name != "fast/c")
                {
                    await _world.RemoveAsync(name);
                    await ExpectAsync(next);
                }

                name = next;
            }

            await _world.RemoveAsync("fast/c");
            await ExpectAsync("fast/e");
            await _world.RemoveAsync("fast/e");
            Assert.Null(await watched.Lookup.FindAsync(first.Uuid, default));
            foreach (long pool in places.Select(place => place.PoolId))
            {
                Assert.Empty(await Store.Client.ReadOmapAsync(pool, VolumeObjects.Directory, "list", default));
            }

            async Task ExpectAsync(string expected, bool isInTrash = false)
            {
                FoundVolume found = (await watched.Lookup.FindAsync(first.Uuid, default))!;
                Assert.Equal((Name(expected), isInTrash), (found.Info.Name, found.IsInTrash));
                foreach (VolumePlace place in places)
                {
                    Assert.Equal(found.Info.Place, (await watched.Lookup.FindAsync(place, default))!.Info.Place);
                }
            }
        });

    [Fact]
    [Sweep]
    public void AVolumeIsFoundWhereverItsMoveIsKilled() =>
        _world.Run(async () =>
        {
            bool ended = false;
            for (int steps = 0; !ended; steps += Effort.Stride(3))
            {
                (VolumeName from, VolumeName to) = (Name($"disk{steps}"), Name($"fast/disk{steps}"));
                Guid uuid = (await Store.CreateAsync(from, 4096)).Uuid;
                ended = await _world.EndsWithinAsync(steps, store => store.Mover.MoveAsync(from, to).AsTask());
                Assert.Contains((await Store.Lookup.FindAsync(uuid, default))!.Info.Name, (VolumeName[])[from, to]);
            }
        });

    [Fact]
    public void ACloneOfAMovedVolumeHasAnIdentifierOfItsOwn() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            VolumeInfo moved = await Store.Mover.MoveAsync(Name("disk"), Name("fast/disk"));
            await Store.CreateSnapshotAsync(Name("fast/disk@s"));
            VolumeInfo clone = await Store.Clones.CloneAsync(Name("fast/disk@s"), Name("clone"));
            await _world.RemoveAsync("fast/disk");
            Assert.Equal(Name("clone"), (await Store.Lookup.FindAsync(clone.Uuid, default))!.Info.Name);
            Assert.Null(await Store.Lookup.FindAsync(moved.Uuid, default));
        });
}
