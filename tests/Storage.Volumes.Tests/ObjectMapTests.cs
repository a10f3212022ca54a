using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Object maps of volumes on real OSDs in virtual time.</summary>
public sealed class ObjectMapTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private const int Objects = 40;
    private static readonly VolumeName s_disk = new("pool", "disk");
    private static readonly VolumeName s_monday = s_disk with { Snapshot = "monday" };

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;
    private ulong _clients = 100;

    public ObjectMapTests()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
    }

    [Fact]
    public void LostMarksHideNoDataAndStopNoWriter()
    {
        VolumeInfo info = null!;
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Objects * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume volume = await store.OpenAsync(s_disk);
            await WriteAsync(volume, 3, 17);
            info = volume.Info;
        });
        string map = ObjectMap.NameOf(info.Id);
        PgId group = _cluster.GroupOf(map);
        _cluster.DestroyBlock(map, 30);

        Assert.Throws<InvalidOperationException>(() => _cluster.Read(map));
        Assert.True(
            _cluster.Daemon(_cluster.Primary(group)).TryGiveUpUnfound(group, revert: true, out string text),
            text
        );
        _cluster.WaitClean();

        Run(async () =>
        {
            VolumeStore store = NewStore();
            Volume volume = await store.OpenAsync(s_disk);
            await WriteAsync(volume, 5);
            Assert.Equal(Objects, (await ReadAsync(volume)).ToList().Count);
            await new LostRangeRepair(store).RunAsync(info, map, 0, long.MaxValue, default);
            Assert.Equal(Objects, (await ReadAsync(volume)).ToList().Count);
        });
        Assert.Equal(Objects * sizeof(ulong), _cluster.Read(map)!.Length);
    }

    [Fact]
    public void NamesWhatMayExistAndWhatMayHaveChanged() =>
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Objects * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume volume = await store.OpenAsync(s_disk);
            await WriteAsync(volume, 0, 3, 17);
            ulong monday = (await store.CreateSnapshotAsync(s_monday)).Snapshot!.Id;
            await WriteAsync(volume, 3, 39);
            Assert.Equal(ResultCode.Ok, await volume.DiscardAsync(17 * ObjectBytes, ObjectBytes));
            Assert.Equal([0, 3, 17, 39], (await ReadAsync(volume)).ToList());
            Assert.Equal([3, 17, 39], (await ReadAsync(volume, monday)).ToList());

            // A rollback changes what has changed since, once more.
            ulong tuesday = (await store.CreateSnapshotAsync(s_disk with { Snapshot = "tuesday" })).Snapshot!.Id;
            Assert.Empty(await ReadAsync(volume, tuesday));
            await store.RollBackAsync(s_monday);
            Assert.Subset((await ReadAsync(volume, tuesday)).ToHashSet(), new HashSet<long> { 3, 17, 39 });
        });

    [Fact]
    public void AWriterWhoKnowsFewerSnapshotsTakesNoMarkBack() =>
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Objects * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume first = await store.OpenAsync(s_disk),
                second = await store.OpenAsync(s_disk);
            await WriteAsync(first, 1);

            // The snapshot is in the header, and nobody was told yet.
            _authority.Fails = true;
            await Assert.ThrowsAsync<IOException>(() => store.CreateSnapshotAsync(s_monday).AsTask());
            _authority.Fails = false;
            await store.RefreshAsync(first);
            await WriteAsync(first, 2);
            await WriteAsync(second, 2, 5);
            ulong monday = (await store.GetAsync(s_disk)).Snapshots.Newest;
            Assert.Equal([2, 5], (await ReadAsync(first, monday)).ToList());
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AVolumeOfAnOlderReleaseGetsAMapWhileItIsWrittenTo(bool isInterrupted) =>
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Objects * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            await TakeMapAwayAsync(await store.GetAsync(s_disk));
            Volume volume = await store.OpenAsync(s_disk);
            await WriteAsync(volume, 0, 3, 17);
            await store.CreateSnapshotAsync(s_monday);
            Assert.Equal(ResultCode.Ok, await volume.DiscardAsync(17 * ObjectBytes, ObjectBytes));
            Assert.Equal(ObjectMapState.None, volume.Info.Map);
            for (int steps = isInterrupted ? 0 : 1000; ; steps++)
            {
                try
                {
                    Task<bool> completing = NewStore(steps).Maps.CompleteMapAsync(s_disk).AsTask();
                    await WriteAsync(volume, 20 + (steps % 10));
                    await completing;
                    break;
                }
                catch (ObjectDisposedException)
                {
                    // The next one goes on.
                }
            }

            await WriteAsync(volume, 39);
            await store.RefreshAsync(volume);
            Assert.Equal(ObjectMapState.Whole, volume.Info.Map);
            long[] marked = await ReadAsync(volume);
            Assert.Subset(marked.ToHashSet(), new HashSet<long> { 0, 3, 17, 39 });
            await foreach (ObjectId id in _cluster.Client.EnumerateObjectsAsync(OsdCluster.Pool))
            {
                Assert.True(
                    !VolumeContent.TryParseIndex(id.Name, volume.Info, out long index) || marked.Contains(index)
                );
            }

            Assert.False(await store.Maps.CompleteMapAsync(s_disk));
        });

    // As the first release made volumes.
    private async Task TakeMapAwayAsync(VolumeInfo info)
    {
        var operation = new ObjectOperation().AddAttribute(
            OperationCode.SetAttribute,
            VolumeInfo.HeaderAttribute,
            (info with { Map = ObjectMapState.None }).EncodeHeader()
        );
        using OperationResult result = await _cluster.Client.ExecuteAsync(info.PoolId, info.HeaderObject, operation);
        Assert.True(result.IsOk);
    }

    private static async Task<long[]> ReadAsync(Volume volume, ulong since = 0)
    {
        ObjectIndexes? marked = await volume.ReadMapAsync(0, long.MaxValue, since);
        return [.. Enumerable.Range(0, 2 * Objects).Select(index => (long)index).Where(marked!.Contains)];
    }

    private static async Task WriteAsync(Volume volume, params int[] objects)
    {
        foreach (int index in objects)
        {
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(volume, (long)index * ObjectBytes, index + 1));
        }
    }

    private VolumeStore NewStore(int steps = int.MaxValue)
    {
        var client = new MortalClient(_cluster.NewClient(++_clients), _authority, steps);
        return new VolumeStore(client, _cluster.Loop.TimeProvider, _random, client);
    }

    private void Run(Func<Task> test) =>
        Assert.True(
            _cluster.Loop.Run(
                async () =>
                {
                    await test();
                    return true;
                },
                TimeSpan.FromHours(1)
            )
        );
}
