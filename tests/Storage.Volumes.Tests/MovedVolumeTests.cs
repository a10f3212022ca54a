using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Moves together with groups, namespaces, the trash and further moves.</summary>
public sealed class MovedVolumeTests
{
    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    [Sweep]
    public void AGroupNeverTakesASnapshotWithoutItsMovedVolumeWhereverTheMoveIsKilled() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("data", 1);
            bool ended = false;
            for (int steps = 0; !ended; steps += Effort.Stride(3))
            {
                await _world.CreateAsync("log", 2);
                await Store.Groups.CreateGroupAsync(Name("slow/db"), [Name("data"), Name("log")]);
                ended = await _world.EndsWithinAsync(steps, store => MoveAsync(store, "log", "fast/log"));
                Assert.Equal(2, (await MembersAsync("slow/db")).Count);
                await MoveAsync(Store, "log", "fast/log");
                await _world.RemoveAsync("log");
                Assert.Equal(["pool/data", "fast/log"], await MembersAsync("slow/db"));
                if (ended)
                {
                    await Store.Groups.CreateGroupSnapshotAsync(Name("slow/db@s"));
                    Assert.Equal(2, await _world.ReadAsync("fast/log@s"));
                }

                await Store.Groups.RemoveGroupAsync(Name("slow/db"));
                await _world.RemoveAsync("fast/log");
            }
        });

    [Fact]
    public void AGroupFollowsAVolumeThatAnOlderReleaseMoved() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("log", 2);
            VolumePlace old = (await Store.GetAsync(Name("log"))).Place;
            await Store.Groups.CreateGroupAsync(Name("db"), [Name("log")]);
            await MoveAsync(Store, "log", "fast/log");
            await Store.Groups.ReplaceMemberAsync((await Store.GetAsync(Name("fast/log"))).Place, old, default);
            Assert.Equal(["fast/log"], await MembersAsync("db"));
            await _world.RemoveAsync("log");
            Assert.Equal(["fast/log"], await MembersAsync("db"));
        });

    [Theory]
    [InlineData("fast/missing/disk", VolumeProblem.NotFound)]
    [InlineData("fast/small/disk", VolumeProblem.Full)]
    public void AMoveIntoANamespaceWithoutRoomIsRefusedBeforeItsFirstWrite(string target, VolumeProblem problem) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await Store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("fast", "small", 4096, null));
            int writes = 0;
            VolumeStore watched = _world.NewStore(
                before: (_, operation) => Task.FromResult(writes += operation.IsWrite ? 1 : 0)
            );
            Assert.Equal(problem, (await RefusalAsync(() => MoveAsync(watched, "disk", target))).Problem);
            Assert.Equal((0, 1), (writes, await _world.ReadAsync("disk")));
        });

    [Fact]
    public void AMoveWhoseNewNameIsTakenMeanwhileLeavesTheVolumeWhereItWas() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            for (int step = 0; ; step++)
            {
                bool isTaken = false;
                (_, Task move) = await _world.SuspendAsync(
                    step,
                    store => MoveAsync(store, "disk", "fast/disk"),
                    async () => isTaken = !await IsRefusedAsync(_world.CreateAsync("fast/disk", 2))
                );
                Assert.Equal((isTaken, 1), (await IsRefusedAsync(move), await _world.ReadAsync("disk")));
                if (!isTaken)
                {
                    Assert.True(step > 10, $"the name was the move's after {step} steps");
                    break;
                }

                await _world.RemoveAsync("fast/disk");
            }
        });

    [Fact]
    public void TheOldNameDoesNotLeadToAnotherVolumeThatHasTakenTheNewOne() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await MoveAsync(Store, "disk", "fast/disk");
            TrashedVolume trashed = await Store.Trash.TrashAsync(Name("fast/disk"), TimeSpan.FromDays(1));
            await _world.CreateAsync("fast/disk", 2);
            await RefusalAsync(() => _world.ReadAsync("disk"));
            await Store.Trash.RestoreAsync(trashed, Name("fast/back"));
            Assert.Equal(1, await _world.ReadAsync("disk"));
        });

    [Fact]
    public void TheFirstNameOfAVolumeThatWasMovedTwiceOutlivesTheSecond() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await MoveAsync(Store, "disk", "fast/disk");
            Assert.Equal(
                VolumeProblem.Conflict,
                (await RefusalAsync(() => MoveAsync(Store, "disk", "slow/disk"))).Problem
            );
            await MoveAsync(Store, "fast/disk", "slow/disk");
            await _world.RemoveAsync("fast/disk");
            await MoveAsync(Store, "slow/disk", "fast/again");
            await _world.RemoveAsync("slow/disk");
            Assert.Equal(1, await _world.ReadAsync("disk"));
        });

    [Fact]
    public void SettingsAreRefusedUnderAnOldNameWhereTheyWouldHaveNoEffect() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await MoveAsync(Store, "disk", "fast/disk");
            await RefusalAsync(() => Store.Settings.SetCacheAsync(Name("disk"), 1 << 20).AsTask());
            await RefusalAsync(() => Store.Settings.ChangeLimitsAsync(Name("disk"), limits => limits).AsTask());
            await RefusalAsync(() => Store.Metadata.SetMetadataAsync(Name("disk"), "owner", "alice").AsTask());
        });

    [Fact]
    public void AnOldNameLeadsIntoNoOtherPoolForWhoeverHasRightsOnlyInItsOwn() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await Store.Moved.OpenInPlaceAsync(Name("disk"), default);
            await MoveAsync(Store, "disk", "fast/disk");
            await RefusalAsync(() => Store.Moved.OpenInPlaceAsync(Name("disk"), default).AsTask());
            await Store.Moved.OpenInPlaceAsync(Name("fast/disk"), default);
        });

    [Fact]
    public void AVolumeIsFoundByItsIdWithoutReadingTheDirectoryAndOnceWithItIfAnOlderReleaseNamedIt() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await MoveAsync(Store, "disk", "fast/disk");
            await Store.RenameAsync(Name("fast/disk"), Name("fast/new"));
            int listings = 0;
            VolumeStore watched = _world.NewStore(
                before: (name, operation) =>
                    Task.FromResult(
                        listings +=
                            name == VolumeObjects.Directory && HasStep(operation, OperationCode.ListOmap) ? 1 : 0
                    )
            );
            VolumeInfo moved = (await watched.OpenAsync(Name("disk"))).Info;
            Assert.Equal((Name("fast/new"), 0), (moved.Name, listings));

            await _world.CreateAsync("fast/other", 2);
            foreach (
                byte[] hint in (byte[][])
                    [
                        [],
                        "other"u8.ToArray(),
                    ]
            )
            {
                var change = new ObjectOperation();
                VolumeHeaders.Put(change, VolumeNames.Attribute, hint);
                await _world.ChangeHeaderAsync(moved, change);
                listings = 0;
                await watched.OpenAsync(Name("disk"));
                Assert.Equal((moved.Name, 1), ((await watched.OpenAsync(Name("disk"))).Info.Name, listings));
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AVolumeMovesUnderItsGuestThoughADeadGatewayIsStillListed(bool holdsLock) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 7);
            Task frozen = Task.CompletedTask;
            VolumeRegistration dead = await EnterAsync(
                _world.NewStore(before: (_, _) => frozen).Openers.CreateGateway("dead")
            );
            if (holdsLock)
            {
                Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(dead.Volume, 0, 7));
            }

            frozen = new TaskCompletionSource().Task;

            VolumeGateway gateway = Store.Openers.CreateGateway("alive");
            Task<VolumeRegistration> entry = Task.FromResult(await EnterAsync(gateway));
            gateway.LeaveAsked += _ => entry = LeaveForASecondAsync(entry);
            await MoveAsync(_world.NewStore(times: new VolumeLockTimes()), "disk", "fast/disk");
            Assert.Equal(Name("fast/disk"), (await entry).Volume.Info.Name);
            Assert.Equal(7, await _world.ReadAsync("fast/disk"));

            static async Task<VolumeRegistration> EnterAsync(VolumeGateway one) =>
                await one.EnterAsync(
                    await one.Store.OpenAsync(Name("disk"), one.Name),
                    new VolumeClient("192.0.2.1:1", [])
                );

            async Task<VolumeRegistration> LeaveForASecondAsync(Task<VolumeRegistration> before)
            {
                await (await before).LeaveAsync();
                await Task.Delay(TimeSpan.FromSeconds(1), Store.Time);
                return await EnterAsync(gateway);
            }
        });

    private static Task MoveAsync(VolumeStore store, string from, string to) =>
        store.Mover.MoveAsync(Name(from), Name(to)).AsTask();

    private async Task<List<string>> MembersAsync(string group) =>
        [
            .. (await Store.Groups.ReadGroupAsync(await Store.Groups.GetGroupAsync(Name(group)))).Select(one =>
                one.Name.ToString()
            ),
        ];
}
