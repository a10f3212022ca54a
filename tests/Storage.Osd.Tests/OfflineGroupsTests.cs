using Storage.Cluster;
using Storage.Coding;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.ObjectStore.Offline;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>An operator moves and removes shards in the stores of stopped OSDs.</summary>
public sealed class OfflineGroupsTests
{
    private readonly OsdCluster _cluster = new(7, layout: new StripeLayout(3, 1, 4096), configure: options =>
        options with
        {
            LogEntries = 10,
        }
    );
    private readonly byte[] _content = new byte[50_000];
    private readonly int[] _members;
    private readonly int[] _others;

    public OfflineGroupsTests()
    {
        _cluster.WaitClean();
        new Random(1).NextBytes(_content);
        Assert.Equal(ResultCode.Ok, _cluster.Write("a", _content));
        _cluster.RunFor(1);
        _members = [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];
        _others = [.. Enumerable.Range(0, 7).Except(_members)];
    }

    private CollectionId Collection => new(_cluster.Group);

    [Theory]
    [InlineData(0, false, true)]
    [InlineData(1, true, true)]
    [InlineData(3, false, true)]
    [InlineData(0, false, false)]
    [InlineData(1, true, false)]
    public void AShardFromADeadOsdBringsThePgBack(int member, bool isInUpSet, bool isOld)
    {
        Age(isOld);
        (int saved, int gone) = (_members[member], _members[(member + 1) % 4]);
        GiveUp(saved, gone);
        Assert.EndsWith(isOld ? "incomplete" : "unfound", _cluster.StateOf(_cluster.Group), StringComparison.Ordinal);
        using MemoryStream file = Export(saved);
        int target = _others.First(osd =>
            _cluster.Monitor.Map.Locate(_cluster.Group).Up.Contains(new(osd)) == isInUpSet
        );

        _cluster.Crash(target);
        Offline(target, async store =>
        {
            if (store.ListCollections().Contains(Collection))
            {
                await OfflineGroups.RemoveAsync(store, Collection);
            }

            await OfflineGroups.ImportAsync(store, file);
            Assert.Equal(member, StoredShards.ShardOf(store, Collection));
            Assert.Equal(
                $"shard {member} of an object of 50000 bytes",
                StoredShards.Describe(store, Collection, Placement.ObjectOf("a"))
            );
        });
        _cluster.Start(target);

        _cluster.WaitClean();
        Assert.Equal(_content, _cluster.Read("a"));
        ScrubTests.Scrub(_cluster, deep: true);
        Assert.Equal(0, ScrubTests.Status(_cluster).Errors);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public void APgWithTooFewShardsBeginsEmptyOnceTheRestIsRemoved(int firstSurvivor)
    {
        Age(true);
        int[] survivors = _members[firstSurvivor..(firstSurvivor + 2)];
        GiveUp([.. _members.Except(survivors)]);

        // One after the other, so that the OSDs' other PGs go on.
        foreach (int osd in survivors)
        {
            Assert.Equal("incomplete", _cluster.StateOf(_cluster.Group));
            _cluster.Crash(osd);
            _cluster.RunFor(10);
            Offline(osd, store => OfflineGroups.RemoveAsync(store, Collection));
            _cluster.Start(osd);
            _cluster.RunFor(10);
        }

        _cluster.WaitClean();
        Assert.Null(_cluster.Read("a"));
        Assert.Equal(ResultCode.Ok, _cluster.Write("a", _content[..9000]));

        // A volume's data is not taken for a hole, neither before nor after a part of it is written again.
        const string Data = "volume_data.00000000000000a1.0000000000000000";
        Assert.Equal(ResultCode.IoError, ReadAt(0));
        Assert.Equal(ResultCode.Ok, _cluster.Write(Data, _content[..100]));
        Assert.True(_cluster.Daemon(_cluster.Primary(_cluster.Group)).TryEndInventory(_cluster.Group));
        Assert.Equal((ResultCode.Ok, ResultCode.IoError), (ReadAt(0), ReadAt(100)));

        // The OSDs that were given up bring nothing back.
        foreach (int osd in _members.Except(survivors))
        {
            _cluster.Start(osd);
            _cluster.Monitor.Edit(new OsdId(osd), one =>
                one with
                {
                    Weight = _cluster.Monitor.Map.FindOsd(new(_others[0]))!.Weight,
                }
            );
        }

        _cluster.RunFor(20);
        _cluster.WaitClean();
        Assert.Equal(_content[..9000], _cluster.Read("a"));
        Assert.Null(_cluster.Read("other"));
        ScrubTests.Scrub(_cluster, deep: true);
        Assert.Equal(0, ScrubTests.Status(_cluster).Errors);

        ResultCode ReadAt(int offset) =>
            new SnapshotKit(_cluster).Run(Data, new ObjectOperation().Add(OperationCode.Read, offset, 100));
    }

    [Fact]
    public void APgThatIsRemovedFromAllItsOsdsKnowsThatItHasLostItsLog()
    {
        Array.ForEach(_members, _cluster.Crash);
        Array.ForEach(_members, osd => Offline(osd, store => OfflineGroups.RemoveAsync(store, Collection)));
        Array.ForEach(_members, _cluster.Start);
        _cluster.RunFor(10);
        _cluster.WaitClean();

        const string Data = "volume_data.00000000000000a1.0000000000000000";
        ObjectOperation read = new ObjectOperation().Add(OperationCode.Read, 0, 100);
        Assert.Equal(ResultCode.IoError, new SnapshotKit(_cluster).Run(Data, read));
    }

    [Fact]
    public void AnImportThatWouldHarmTheOsdIsRefused()
    {
        _cluster.Crash(_others[0]);
        _cluster.Crash(_members[2]);
        _cluster.RunFor(10);
        _cluster.Crash(_members[1]);
        using MemoryStream file = Export(_members[1]);

        Assert.Contains("only one copy or shard", RefusalOf(_members[2]), StringComparison.Ordinal);
        Assert.Contains("has not seen yet", RefusalOf(_others[0]), StringComparison.Ordinal);

        string RefusalOf(int osd) =>
            Assert
                .Throws<OperatorException>(() => Offline(osd, store => OfflineGroups.ImportAsync(store, file)))
                .Message;
    }

    [Fact]
    public void AnImportThatIsCutOffLeavesNoShard()
    {
        for (int i = 0; i < 3; i++)
        {
            Assert.Equal(
                ResultCode.Ok,
                _cluster.Write($"large{i}", [.. Enumerable.Repeat(_content, 70).SelectMany(x => x)])
            );
        }

        _cluster.Crash(_members[1]);
        _cluster.RunFor(10);
        _cluster.Crash(_others[0]);
        using MemoryStream file = Export(_members[1]);
        var store = new MemoryObjectStore(_cluster.Loop, new Random(1), _cluster.Disk(_others[0]));
        Task import = _cluster.Loop.Invoke(() => OfflineGroups.ImportAsync(store, file));
        _cluster.Loop.RunUntil(() => file.Position == file.Length, TimeSpan.FromSeconds(10));
        Assert.False(import.IsCompleted);
        store.Crash();

        _cluster.Start(_others[0]);
        Assert.Equal(1, _cluster.Reached(_others[0], RarePath.RemovalResumed));
        Assert.Null(_cluster.Daemon(_others[0]).ViewOf(_cluster.Group));
    }

    // While the log reaches back to the PG's beginning, empty OSDs join by it, and the objects are unfound.
    private void Age(bool isOld)
    {
        for (int i = 0; i < 60 && isOld; i++)
        {
            Assert.Equal(ResultCode.Ok, _cluster.Write("other", _content[i..100]));
        }

        _cluster.RunFor(1);
    }

    private void GiveUp(params int[] osds)
    {
        Array.ForEach(osds, _cluster.Crash);
        _cluster.RunUntil(() => osds.All(osd => !_cluster.Monitor.Map.IsUp(new OsdId(osd))), "they are down");
        foreach (int osd in osds)
        {
            _cluster.Monitor.Edit(new OsdId(osd), one =>
                one with
                {
                    Weight = 0,
                    LostAt = _cluster.Monitor.Map.Epoch.Next,
                }
            );
        }

        _cluster.RunFor(20);
    }

    private MemoryStream Export(int osd)
    {
        var file = new MemoryStream();
        Offline(osd, store => CollectionArchive.ExportAsync(store, Collection, file));
        file.Position = 0;
        return file;
    }

    private void Offline(int osd, Func<IObjectStore, Task> work)
    {
        var store = new MemoryObjectStore(_cluster.Loop, new Random(1), _cluster.Disk(osd));
        _cluster.Loop.Run(
            async () =>
            {
                await work(store);
                return true;
            },
            TimeSpan.FromSeconds(10)
        );
        store.Close();
    }
}
