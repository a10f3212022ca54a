using Storage.Contracts;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

public sealed class GroupServiceTests
{
    private readonly VolumeWorld _world = new();

    private GroupService Groups => field ??= _world.NewServices().Groups;

    [Fact]
    public void ARepeatedRequestGetsTheSameGroupAndTheSameSnapshot() =>
        _world.Run(async () =>
        {
            await CreateAsync("pool/db", "pool/data", "fast/log");
            GroupSnapshot first = await SnapshotAsync("pool/db@monday", Caller.Self);
            await _world.WriteAsync("data", 9);

            Assert.Equal(first, await SnapshotAsync("pool/db@monday", Caller.Self));
            Assert.Equal(
                first,
                await Groups.GetSnapshotAsync(new() { Snapshot = "pool/db@monday" }, Caller.Self, default)
            );
            Assert.Equal(["pool/data@monday", "fast/log@monday"], first.Members.Select(member => member.Snapshot));
            Assert.Equal(7, await _world.ReadAsync(first.Members[0].Snapshot));
            await FailsAsync(
                ErrorCode.Exists,
                Groups.CreateSnapshotAsync(
                    new() { Snapshot = "pool/db@monday", Exclusive = true },
                    Caller.Self,
                    default
                )
            );

            var again = new CreateGroupRequest { Group = "pool/db", Volumes = { "fast/log", "pool/data" } };
            Assert.Equal(
                "monday",
                Assert.Single((await Groups.CreateAsync(again, Caller.Self, default)).Snapshots).Name
            );
            again.Volumes.RemoveAt(0);
            await FailsAsync(ErrorCode.Exists, Groups.CreateAsync(again, Caller.Self, default));
        });

    [Fact]
    public void AnIdentifierNamesAMemberAndNeverAGroup() =>
        _world.Run(async () =>
        {
            await CreateAsync("pool/data", "pool/data", "fast/log");
            string id = $"id:{(await _world.Store.GetAsync(VolumeWorld.Name("data"))).Uuid}";
            await FailsAsync(ErrorCode.Invalid, Groups.RemoveAsync(new() { Group = id }, Caller.Self, default));

            await _world.RemoveAsync("data");
            var leave = new RemoveGroupVolumesRequest { Group = "pool/data", Volumes = { id } };
            Assert.Equal(["fast/log"], (await Groups.RemoveVolumesAsync(leave, Caller.Self, default)).Volumes);
        });

    [Fact]
    public void ATenantCanMakeAThousandGroups() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("shop");
            await EnterGroupsAsync(999, []);
            await Groups.CreateAsync(new() { Group = "fast/shop/last" }, tenant, default);
            await Groups.CreateAsync(new() { Group = "fast/shop/last" }, tenant, default);
            await FailsAsync(ErrorCode.Full, Groups.CreateAsync(new() { Group = "fast/shop/more" }, tenant, default));
            await Groups.CreateAsync(new() { Group = "fast/shop/more" }, Caller.Self, default);
        });

    [Fact]
    public void PagesOfLargeGroupsStayWithinWhatGrpcClientsTake() =>
        _world.Run(async () =>
        {
            await EnterGroupsAsync(
                30,
                [
                    .. Enumerable
                        .Range(0, 1000)
                        .Select(i => new VolumeGroupSnapshot($"{i}".PadLeft(128, 's'), 1, true, [])),
                ]
            );
            List<ListGroupsReply> pages = await Pages.AllAsync(
                token =>
                    Groups.ListAsync(
                        new()
                        {
                            Pool = "fast",
                            Namespace = "shop",
                            PageToken = token,
                        },
                        Caller.Self,
                        default
                    ),
                page => page.NextPageToken
            );
            Assert.Equal(30, pages.Sum(page => page.Groups.Count));
            Assert.All(pages, page => Assert.InRange(page.CalculateSize(), 0, 4 << 20));
        });

    [Fact]
    public void TwoCallsAtOnceGetOneSnapshot() =>
        _world.Run(async () =>
        {
            await CreateAsync("pool/db", "pool/data", "fast/log");
            GroupSnapshot[] both = await Task.WhenAll(
                SnapshotAsync("pool/db@now", Caller.Self),
                SnapshotAsync("pool/db@now", Caller.Self)
            );
            Assert.Equal(both[0], both[1]);
            Assert.Equal(["now"], await _world.SnapshotsAsync("data"));
        });

    [Fact]
    public void ASnapshotAndItsRemovalCanBeRepeatedAfterAKillAtAnyStep() =>
        _world.Run(async () =>
        {
            await CreateAsync("pool/db", "pool/data", "fast/log");
            var take = new CreateGroupSnapshotRequest { Snapshot = "pool/db@now" };
            var remove = new RemoveGroupSnapshotRequest { Snapshot = take.Snapshot };
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                hasEnded = await EndsAsync(
                    _world.NewServices(steps).Groups.CreateSnapshotAsync(take, Caller.Self, default)
                );
                Assert.Equal(2, (await Groups.CreateSnapshotAsync(take, Caller.Self, default)).Members.Count);
                hasEnded &= await EndsAsync(
                    _world.NewServices(steps).Groups.RemoveSnapshotAsync(remove, Caller.Self, default)
                );
                await Groups.RemoveSnapshotAsync(remove, Caller.Self, default);
                Assert.Empty(await _world.SnapshotsAsync("data"));
                Assert.Empty(await _world.SnapshotsAsync("fast/log"));
            }

            static async Task<bool> EndsAsync(Task call)
            {
                try
                {
                    await call;
                    return true;
                }
                catch (ObjectDisposedException)
                {
                    return false;
                }
            }
        });

    [Fact]
    public void ASnapshotThatHasLostAPartIsNotCalledWhole() =>
        _world.Run(async () =>
        {
            await CreateAsync("pool/db", "pool/data", "fast/log");
            await SnapshotAsync("pool/db@monday", Caller.Self);
            await _world.RemoveAsync("fast/log");

            GroupSnapshot rest = await Groups.GetSnapshotAsync(
                new() { Snapshot = "pool/db@monday" },
                Caller.Self,
                default
            );
            Assert.Equal((false, "pool/data"), (rest.Whole, Assert.Single(rest.Members).Volume));
            await FailsAsync(ErrorCode.Exists, SnapshotAsync("pool/db@monday", Caller.Self));
        });

    [Fact]
    public void AGroupGivesItsTenantNoWayToAnothersVolume() =>
        _world.Run(async () =>
        {
            Caller tenant = await _world.AddTenantAsync("shop");
            await _world.AddTenantAsync("bank");
            await CreateAsync("fast/shop/db", "fast/shop/data", "fast/bank/ledger");
            await SnapshotAsync("fast/shop/db@monday", Caller.Self);
            await _world.WriteAsync("fast/bank/ledger", 9);

            string[] refusals =
            [
                await FailsAsync(ErrorCode.NotPermitted, SnapshotAsync("fast/shop/db@mine", tenant)),
                await FailsAsync(
                    ErrorCode.NotPermitted,
                    Groups.RollBackAsync(new() { Snapshot = "fast/shop/db@monday" }, tenant, default)
                ),
                await FailsAsync(
                    ErrorCode.NotPermitted,
                    Groups.RemoveSnapshotAsync(new() { Snapshot = "fast/shop/db@monday" }, tenant, default)
                ),
                (await Groups.ListAsync(new() { Pool = "fast", Namespace = "shop" }, tenant, default)).ToString(),
                (await Groups.GetSnapshotAsync(new() { Snapshot = "fast/shop/db@monday" }, tenant, default)).ToString(),
            ];
            Assert.All(refusals, text => Assert.DoesNotMatch("bank|ledger", text));
            Assert.Equal(9, await _world.ReadAsync("fast/bank/ledger"));
            Assert.Equal(["monday"], await _world.SnapshotsAsync("fast/shop/data"));
            await FailsAsync(ErrorCode.NotPermitted, Groups.ListAsync(new() { Pool = "fast" }, tenant, default));
            await FailsAsync(
                ErrorCode.NotPermitted,
                Groups.CreateAsync(
                    new() { Group = "fast/shop/other", Volumes = { "fast/bank/ledger" } },
                    tenant,
                    default
                )
            );

            await Groups.RemoveVolumesAsync(
                new() { Group = "fast/shop/db", Volumes = { "fast/bank/ledger" } },
                Caller.Self,
                default
            );
            Assert.True((await SnapshotAsync("fast/shop/db@mine", tenant)).Whole);
        });

    [Fact]
    public void GroupsComeInPagesAndRemovalsOfWhatIsGoneSucceed() =>
        _world.Run(async () =>
        {
            foreach (string name in (string[])["c", "a", "b"])
            {
                await CreateAsync("pool/" + name);
            }

            List<ListGroupsReply> pages = await Pages.AllAsync(
                token =>
                    Groups.ListAsync(
                        new()
                        {
                            Pool = "pool",
                            PageSize = 2,
                            PageToken = token,
                        },
                        Caller.Self,
                        default
                    ),
                page => page.NextPageToken
            );
            Assert.Equal(["ab", "c"], pages.Select(page => string.Concat(page.Groups.Select(group => group.Name))));

            await Groups.RemoveVolumesAsync(
                new() { Group = "pool/a", Volumes = { "pool/gone" } },
                Caller.Self,
                default
            );
            await Groups.RemoveAsync(new() { Group = "pool/a" }, Caller.Self, default);
            await Groups.RemoveAsync(new() { Group = "pool/a" }, Caller.Self, default);
            await FailsAsync(
                ErrorCode.NotFound,
                Groups.RemoveAsync(new() { Group = "pool/a", MustExist = true }, Caller.Self, default)
            );
        });

    private async Task CreateAsync(string group, params string[] volumes)
    {
        foreach (string volume in volumes)
        {
            await _world.CreateAsync(volume, 7);
        }

        await Groups.CreateAsync(new() { Group = group, Volumes = { volumes } }, Caller.Self, default);
    }

    private Task<GroupSnapshot> SnapshotAsync(string name, Caller caller) =>
        Groups.CreateSnapshotAsync(new() { Snapshot = name }, caller, default);

    // Writes groups without volumes into the namespace fast/shop, much faster than calls would.
    private async Task EnterGroupsAsync(int count, VolumeGroupSnapshot[] snapshots)
    {
        foreach (int[] some in Enumerable.Range(0, count).Chunk(snapshots.Length == 0 ? 200 : 1))
        {
            var enter = new ObjectOperation();
            foreach (
                VolumeGroup group in some.Select(i => new VolumeGroup(
                    VolumeWorld.Name($"fast/shop/g{i}"),
                    [],
                    snapshots
                ))
            )
            {
                enter.Add(OperationCode.SetOmap, key: VolumeGroup.KeyOf(group.Name), value: group.Encode());
            }

            Assert.Equal(
                ResultCode.Ok,
                await _world.Store.Client.TryRunAsync(2, Cluster.VolumeObjects.Directory, enter, default)
            );
        }
    }
}
