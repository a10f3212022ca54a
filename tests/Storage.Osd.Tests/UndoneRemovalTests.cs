using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>A removal reaches both OSDs that have an object, but not the full one that misses it.</summary>
public sealed class UndoneRemovalTests
{
    private const string Name = "object";

    private static readonly byte[] s_content = [.. Enumerable.Range(0, 400_000).Select(at => (byte)(at % 251))];

    private readonly OsdCluster _cluster = new(3);
    private int[] _members = [];

    [Theory]
    [InlineData(0, "member")]
    [InlineData(1, "member")]
    [InlineData(0, "stray")]
    [InlineData(1, "split")]
    public void EitherHolderBringsTheObjectBackAfterTheFullOsdHasGoneOnAlone(int holder, string returnsAs)
    {
        TearRemoval();
        Array.ForEach(_members[..2], _cluster.Crash);
        _cluster.Monitor.MarkDown(new OsdId(_members[0]));
        _cluster.Disk(_members[2]).CapacityBytes = 1 << 30;
        AwaitState("unfound");
        _cluster.Network.HealAll();
        Assert.Equal(ResultCode.Ok, _cluster.Write("other", [1]));
        if (returnsAs == "stray")
        {
            _cluster.Monitor.Edit(new OsdId(_members[holder]), osd => osd with { Weight = 0 });
            _cluster.RunFor(2);
        }
        else if (returnsAs == "split")
        {
            _cluster.Split(8);
            Assert.NotEqual(_cluster.Group, _cluster.GroupOf(Name));
        }

        _cluster.Start(_members[holder]);
        Assert.Equal(s_content, _cluster.Read(Name));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheSpaceIsFreedOnceTheRemovalStands(bool restarts)
    {
        TearRemoval();
        if (restarts)
        {
            Array.ForEach(_members, _cluster.Crash);
            Array.ForEach(_members, _cluster.Start);
        }

        _cluster.Network.HealAll();
        _cluster.RunUntil(() => _members.All(osd => _cluster.Disk(osd).UsedBytes == 0), "all disks are empty");
        Assert.Null(_cluster.Read(Name));
    }

    private void TearRemoval()
    {
        _cluster.WaitClean();
        _members = [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];

        // The write stalls on the full disk, and a new interval takes it over. So that OSD misses the object although
        // it has been a member all the time, and may later go on without the others.
        _cluster.Disk(_members[2]).CapacityBytes = s_content.Length / 2;
        Task<ResultCode> write = _cluster.Loop.Invoke(() => OsdCluster.WriteAsync(_cluster.Client, Name, s_content));
        _cluster.RunUntil(() => _cluster.Reached(_members[2], RarePath.ReplicaWriteStalled) > 0, "the write stalls");
        _cluster.EditPool(pool => pool with { MinSize = 1 });
        Assert.Equal(ResultCode.Ok, _cluster.Loop.Run(() => write, TimeSpan.FromSeconds(60)));
        AwaitState("recovery_toofull");
        _cluster.RunFor(1);

        ObjectClient remover = _cluster.NewClient(9);
        _cluster.Loop.Run(() => OsdCluster.ReadAsync(remover, Name), TimeSpan.FromSeconds(10));
        _cluster.Network.Partition([$"host{_members[0]}"], [$"host{_members[2]}"]);
        Task removal = _cluster.Loop.Invoke(() =>
            remover.ExecuteAsync(OsdCluster.Pool, Name, new ObjectOperation().Add(OperationCode.Remove)).AsTask()
        );
        _cluster.RunFor(0.3);
        Assert.False(removal.IsCompleted);
        Assert.DoesNotContain(_members, osd =>
            _cluster.Store(osd).TryStat(new CollectionId(_cluster.Group), Placement.ObjectOf(Name), out _)
        );
        _cluster.Loop.Invoke(() =>
        {
            remover.Dispose();
            return 0;
        });
    }

    private void AwaitState(string word) =>
        _cluster.RunUntil(() => _cluster.StateOf(_cluster.Group).Contains(word, StringComparison.Ordinal), word);
}
