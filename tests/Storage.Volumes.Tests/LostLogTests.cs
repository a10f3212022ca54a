using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>A PG goes on although all OSDs that had its newest log were given up.</summary>
public sealed class LostLogTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private const int Written = 32;
    private const int Objects = 64;
    private const long Error = -1;
    private static readonly VolumeName s_disk = new("pool", "disk");
    private static readonly VolumeName s_monday = s_disk with { Snapshot = "monday" };

    private readonly HashSet<PgId> _lost = [];
    private OsdCluster _cluster = null!;
    private VolumeStore _store = null!;
    private VolumeInfo _info = null!;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void WhatWasInALostPgReadsAsAnErrorUntilItIsWrittenAgain(int size)
    {
        Begin(size);
        Lose(MembersBeside(_info.HeaderObject, ObjectMap.NameOf(_info.Id), VolumeObjects.Directory));
        Assert.Equal(Expect(IsLost), Read(s_disk));

        // A write before the inventory brings back its own bytes, and no others.
        int early = Enumerable.Range(0, Written).First(IsLost);
        Write([early], within: 4096);
        TakeInventory();
        long[] expected = Expect(index => index < Written && IsLost(index));
        Assert.Equal(expected, Read(s_disk));
        Assert.Equal(early + 1, Read(s_disk, within: 4096)[early]);

        Write(Enumerable.Range(0, Written));
        _cluster.Split(32);
        _cluster.RunFor(5);
        Assert.Equal(Expect(_ => false), Read(s_disk));
        Assert.Equal(expected, Read(s_monday));
        AssertRemovable();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void TheLossOfARecordsPgCostsOnlyTheBlocksInItAndBothPlacesAreWholeAfterwards(bool ofHeader)
    {
        Begin(1);
        string record = ofHeader ? _info.HeaderObject : VolumeObjects.Directory;
        foreach (string place in (string[])[SecondPlace.NameFor(record), record])
        {
            bool[] wasLost = [.. Read(s_disk).Select(number => number == Error)];
            _lost.Clear();
            Assert.NotEqual(MembersOf(record), MembersOf(SecondPlace.NameFor(record)));
            Lose(MembersOf(place));
            TakeInventory();
            long[] expected = Expect(index => wasLost[index] || IsLost(index))[..Written];
            Assert.Equal(expected, Read(s_disk)[..Written]);
            Assert.Equal(expected, Read(s_monday)[..Written]);
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnOlderCopyOfAHeaderNeverStandsInForTheNewerOne(bool isLogLost)
    {
        Begin(2);
        int[] members = MembersOf(_info.HeaderObject);
        _cluster.Crash(members[0]);
        Run(async () => await _store.ResizeAsync(s_disk, 2 * Objects * ObjectBytes));
        if (isLogLost)
        {
            Lose(members, returning: members[0]);
        }
        else
        {
            // The returning OSD learns of the change, and never gets it.
            PgId group = _cluster.GroupOf(_info.HeaderObject);
            _cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.NoRecover);
            _cluster.Start(members[0]);
            _cluster.RunFor(10);
            _cluster.Crash(members[1]);
            _cluster.RunUntil(() => !_cluster.Monitor.Map.IsUp(new OsdId(members[1])), "it is down");
            _cluster.Monitor.Edit(new OsdId(members[1]), info =>
                info with
                {
                    LostAt = _cluster.Monitor.Map.Epoch.Next,
                }
            );
            _cluster.RunFor(5);
            _cluster.Monitor.ChangeNow(increment => increment.Flags = default(ClusterFlags));
            _cluster.RunFor(10);
            Assert.True(PrimaryOf(group).TryGiveUpUnfound(group, revert: true, out _));
        }

        Run(async () => Assert.Equal(2 * Objects * ObjectBytes, (await _store.GetAsync(s_disk)).Size));
    }

    [Fact]
    public void ALostObjectMapHidesNoLoss()
    {
        Begin(1);
        Lose(MembersOf(ObjectMap.NameOf(_info.Id)));
        TakeInventory();
        Assert.Equal(Expect(IsLost), Read(s_disk));
        AssertRemovable();
    }

    [Fact]
    public void AVolumeGetsItsNameBackWhenBothPlacesOfTheDirectoryAreLost()
    {
        Begin(1);
        Lose([.. MembersOf(VolumeObjects.Directory).Union(MembersOf(SecondPlace.NameFor(VolumeObjects.Directory)))]);
        Assert.Throws<VolumeException>(() => Read(s_disk));
        TakeInventory();
        Assert.Equal(Expect(IsLost)[..Written], Read(s_disk)[..Written]);
    }

    [Fact]
    public void AVolumeThatAnOutdatedDirectoryLacksGetsItsNameBackUnlessThatIsTaken()
    {
        _cluster = new OsdCluster(3, size: 3, minSize: 2, pgCount: 4);
        _cluster.WaitClean();
        _store = new VolumeStore(
            _cluster.Client,
            _cluster.Loop.TimeProvider,
            new Random(5),
            new ClusterAuthority(_cluster)
        );
        VolumeName twice = s_disk with { Name = "twice" };
        OldDisks.Fork(
            _cluster,
            () =>
            {
                Create(s_disk);
                Write(Enumerable.Range(0, Written));
                _info = Create(twice);
            },
            () => Create(twice)
        );
        _cluster.RunFor(10);
        Assert.Throws<VolumeException>(() => Read(s_disk));

        PoolInfo pool = _cluster.Monitor.Map.FindPool(OsdCluster.Pool)!;
        var inventory = new VolumeInventory(_store, pool, OldDisks.ListOutdated(_cluster).Contains);
        Run(() => inventory.RepairRecordsAsync(default));

        Assert.Equal(Expect(_ => false), Read(s_disk));
        Run(async () =>
        {
            Assert.NotEqual(_info.Id, (await _store.GetAsync(twice)).Id);
            Assert.Equal(_info.Id, (await _store.GetAsync(twice with { Name = $"recovered-{_info.Id}" })).Id);
        });

        VolumeInfo Create(VolumeName name)
        {
            VolumeInfo info = null!;
            Run(async () =>
                info = await _store.CreateAsync(name, Objects * ObjectBytes, VolumeInfo.SmallestObjectOrder)
            );
            return info;
        }
    }

    [Fact]
    public void AVolumeWithoutItsHeaderIsRemovedWithItsData()
    {
        Begin(1);
        Lose([.. MembersOf(_info.HeaderObject).Union(MembersOf(SecondPlace.NameFor(_info.HeaderObject)))]);
        TakeInventory();
        AssertRemovable();
    }

    [Fact]
    public void AVolumeWithoutItsHeaderIsRemovedWhileOtherPgsAwaitTheirInventory()
    {
        Begin(1);
        Lose([.. MembersOf(_info.HeaderObject).Union(MembersOf(SecondPlace.NameFor(_info.HeaderObject)))]);
        PgId ofHeader = _cluster.GroupOf(_info.HeaderObject);
        Assert.True(PrimaryOf(ofHeader).TryEndInventory(ofHeader));
        Assert.Contains(_lost, group => group != ofHeader);
        AssertRemovable();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnOlderCopyIsShownOnlyIfTheOperatorSaysSo(bool revert)
    {
        Begin(2);
        int[] members = MembersBeside(_info.HeaderObject, ObjectMap.NameOf(_info.Id), VolumeObjects.Directory);
        _cluster.Crash(members[0]);
        Write(Enumerable.Range(0, Objects), within: 4096);
        Lose(members, returning: members[0]);
        Assert.Equal(Expect(IsLost), Read(s_disk));
        Assert.All(_lost, group => Assert.False(PrimaryOf(group).TryEndInventory(group)));

        // The doubt outlives the OSDs' memory.
        int[] alive = [.. Enumerable.Range(0, 6).Where(_cluster.IsAlive)];
        Array.ForEach(alive, _cluster.Crash);
        Array.ForEach(alive, _cluster.Start);
        _cluster.RunFor(20);
        Assert.All(_lost, group => Assert.True(PrimaryOf(group).TryGiveUpUnfound(group, revert, out _)));
        TakeInventory();
        Assert.Equal(Expect(index => IsLost(index) && (index >= Written || !revert)), Read(s_disk));
    }

    [Fact]
    public void ALostStubCostsNothingAndALostTierLeavesNoZeroes()
    {
        Begin(1);
        long tier = _cluster.AddTier();
        _cluster.Monitor.EditPool(tier, pool => pool with { Size = 1, MinSize = 1 });
        _cluster.RunFor(10);
        ObjectMover mover = _cluster.NewMover(50);
        Run(async () =>
        {
            for (int index = 0; index < Written; index++)
            {
                Assert.Equal(
                    MoveOutcome.Moved,
                    (await mover.MoveAsync(OsdCluster.Pool, _info.DataObject(index), OsdCluster.Pool, tier)).Outcome
                );
            }
        });

        // The header survives, and one of the tier's two PGs.
        int header = MembersOf(_info.HeaderObject)[0];
        int[] spared =
            header == _cluster.Primary(new PgId(tier, 1)) ? [header] : [header, _cluster.Primary(new PgId(tier, 0))];
        Lose([.. Enumerable.Range(0, 6).Except(spared)]);
        TakeInventory();
        Assert.Contains(Enumerable.Range(0, Written), index => IsLost(index) && !IsLostInTier(index));
        Assert.Contains(Enumerable.Range(0, Written), IsLostInTier);
        Assert.Equal(Expect(IsLostInTier)[..Written], Read(s_disk)[..Written]);

        bool IsLostInTier(int index) => _lost.Contains(GroupOf(tier, _info.DataObject(index)));
    }

    [Fact]
    public void NothingIsNotedBeforeTheUpgradeIsFinished()
    {
        Begin(1, FormatLevel.LostRanges - 1);
        Lose(MembersOf(_info.DataObject(0)));
        Assert.All(_lost, group => Assert.False(PrimaryOf(group).TryEndInventory(group)));
    }

    private static long[] Expect(Func<int, bool> isLost) =>
        [
            .. Enumerable
                .Range(0, Objects)
                .Select(index =>
                    isLost(index) ? Error
                    : index < Written ? index + 1
                    : 0
                ),
        ];

    private void Begin(int size, byte level = FormatLevel.Newest)
    {
        _cluster = new OsdCluster(6, size, minSize: 1, pgCount: 16, level: level);
        _cluster.WaitClean();
        _store = new VolumeStore(
            _cluster.Client,
            _cluster.Loop.TimeProvider,
            new Random(5),
            new ClusterAuthority(_cluster)
        );
        Run(CreateAsync);
        Write(Enumerable.Range(0, Written));
        Run(async () => await _store.CreateSnapshotAsync(s_monday));
    }

    // Draws ids until the header can outlive the object map, the directory and its own second place.
    private async Task CreateAsync()
    {
        _info = await _store.CreateAsync(s_disk, Objects * ObjectBytes, VolumeInfo.SmallestObjectOrder);
        int header = MembersOf(_info.HeaderObject)[0];
        string[] others = [ObjectMap.NameOf(_info.Id), VolumeObjects.Directory];
        if (
            others.Any(name => header == MembersOf(name)[0])
            || MembersOf(SecondPlace.NameFor(_info.HeaderObject)).Intersect(MembersOf(_info.HeaderObject)).Any()
        )
        {
            await new VolumeRemoval(_store).RemoveAsync(s_disk, withSnapshots: false, null, default);
            await CreateAsync();
        }
    }

    private OsdDaemon PrimaryOf(PgId group) => _cluster.Daemon(_cluster.Primary(group));

    private PgId GroupOf(long pool, string name) =>
        ClusterMap.GroupOf(_cluster.Monitor.Map.FindPool(pool)!, Placement.HashName(name));

    private bool IsLost(int index) => _lost.Contains(_cluster.GroupOf(_info.DataObject(index)));

    private int[] MembersOf(string name) =>
        [.. _cluster.Monitor.Map.Locate(_cluster.GroupOf(name)).Acting.Select(osd => osd.Value)];

    // The members of a PG with data whose loss some objects survive.
    private int[] MembersBeside(params string[] names) =>
        Enumerable
            .Range(0, Written)
            .Select(index => MembersOf(_info.DataObject(index)))
            .First(members => names.All(name => MembersOf(name).Except(members).Any()));

    private void Lose(int[] osds, int returning = -1)
    {
        ClusterMap map = _cluster.Monitor.Map;
        _lost.UnionWith(
            from pool in map.Pools
            from seed in Enumerable.Range(0, pool.PgCount)
            let id = new PgId(pool.Id, (uint)seed)
            where map.Locate(id).Acting.All(osd => osds.Contains(osd.Value))
            select id
        );
        Assert.NotEmpty(_lost);
        int[] dead = [.. osds.Except([returning])];
        Array.ForEach(dead, _cluster.Crash);
        _cluster.RunUntil(() => dead.All(osd => !_cluster.Monitor.Map.IsUp(new OsdId(osd))), "they are down");
        foreach (int osd in dead)
        {
            _cluster.Monitor.Edit(new OsdId(osd), info =>
                info with
                {
                    Weight = 0,
                    LostAt = _cluster.Monitor.Map.Epoch.Next,
                }
            );
        }

        Array.ForEach([.. osds.Except(dead)], _cluster.Start);
        _cluster.RunFor(20);
        _cluster.WaitGroupsClean();
    }

    private void TakeInventory()
    {
        var inventory = new VolumeInventory(_store, _cluster.Monitor.Map.FindPool(OsdCluster.Pool)!, name =>
            _lost.Any(group => group == GroupOf(group.Pool, name))
        );
        Run(() => inventory.RunAsync(default));
        Assert.All(_lost, group => Assert.True(PrimaryOf(group).TryEndInventory(group)));
    }

    private void Write(IEnumerable<int> objects, int within = 0) =>
        Run(async () =>
        {
            Volume volume = await _store.OpenAsync(s_disk);
            foreach (int index in objects)
            {
                Assert.Equal(
                    ResultCode.Ok,
                    await Numbers.WriteAsync(volume, (index * ObjectBytes) + within, index + 1)
                );
            }
        });

    private long[] Read(VolumeName name, int within = 0)
    {
        long[] numbers = new long[Objects];
        Run(async () =>
        {
            Volume volume = await _store.OpenAsync(name);
            var read = new VolumeRead();
            for (int index = 0; index < Objects; index++)
            {
                long offset = (index * ObjectBytes) + within;
                bool fails = await volume.ReadAsync(offset, sizeof(long), read) == ResultCode.IoError;
                read.Clear();
                numbers[index] = fails ? Error : await Numbers.ReadAsync(volume, offset);
            }
        });
        return numbers;
    }

    private void AssertRemovable() =>
        Run(async () =>
        {
            await new VolumeRemoval(_store).RemoveAsync(s_disk, withSnapshots: true, null, default);
            await foreach (ObjectId id in _cluster.Client.EnumerateObjectsAsync(OsdCluster.Pool))
            {
                Assert.DoesNotContain(_info.Id, id.Name, StringComparison.Ordinal);
            }
        });

    private void Run(Func<Task> step) =>
        _cluster.Loop.Run(
            async () =>
            {
                await step();
                return true;
            },
            TimeSpan.FromMinutes(3)
        );
}
