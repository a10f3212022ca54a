using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Every member of an erasure-coded PG counts what volumes take as if it held whole objects.</summary>
public sealed class ShardUsageTests
{
    private const int Block = 4096;
    private const ulong Volume = 7;

    private readonly OsdCluster _cluster = new(5, layout: new StripeLayout(3, 2, 2 * Block));
    private readonly SnapshotKit _snapshots;

    public ShardUsageTests()
    {
        _cluster.WaitClean();
        _snapshots = new SnapshotKit(_cluster);
    }

    private VolumeSum[] Sums
    {
        get
        {
            UsageCounters[] members =
            [
                .. Enumerable.Range(0, 5).Select(osd => _cluster.Daemon(osd).FindGroup(_cluster.Group)!.Usage),
            ];
            VolumeSum[] first = [.. members[0].Current.List(VolumeRange.All, int.MaxValue).Sums];
            foreach (UsageCounters member in members)
            {
                Assert.True(member.State.IsCounted);
                Assert.Null(member.FindWrongCount());
                Assert.Equal(first, member.Current.List(VolumeRange.All, int.MaxValue).Sums);
            }

            return first;
        }
    }

    [Fact]
    public void HolesOverwritesSnapshotsAndRollbacksCountInBlocksOfTheObject()
    {
        Run(Write(0, 10 * Block));
        Run(Write((20 * Block) + 5, 10));
        Run(Write(Block, 3 * Block));
        Assert.Equal([Sum(ObjectId.NoSnapshot, 11)], Sums);

        ulong snapshot = _snapshots.Take();
        Run(Write(0, 1));
        Run(Write(9 * Block, 2 * Block));
        Run(new ObjectOperation().Add(OperationCode.Zero, 4 * Block, 2 * Block));
        Assert.Equal([Sum(snapshot, 4), Sum(ObjectId.NoSnapshot, 10)], Sums);

        Run(new ObjectOperation().Add(OperationCode.Rollback, (long)snapshot));
        Assert.Equal([Sum(snapshot, 0), Sum(ObjectId.NoSnapshot, 11)], Sums);

        Run(new ObjectOperation().Add(OperationCode.Remove));
        Assert.Equal([Sum(snapshot, 11)], Sums);

        _snapshots.Remove(snapshot);
        _cluster.RunFor(5);
        Assert.Empty(Sums);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void TheCountersStayRightWhenWritesAreUndoneAndShardsRebuilt(int seed)
    {
        var random = new Random(seed);
        var taken = new List<ulong>();
        long undone = 0;
        for (int step = 0; step < 120; step++)
        {
            if (step % 15 == 7)
            {
                taken.Add(_snapshots.Take());
            }
            else if (step % 40 == 39)
            {
                _snapshots.Remove(taken[1]);
                taken.RemoveAt(1);
            }

            (long offset, int length) = (random.Next(30 * Block), 1 + random.Next(9 * Block));
            ObjectOperation operation = random.Next(12) switch
            {
                0 => new ObjectOperation().Add(OperationCode.Truncate, offset),
                1 => new ObjectOperation().Add(OperationCode.Zero, offset, length),
                2 => new ObjectOperation().Add(OperationCode.Remove),
                3 when taken.Count > 0 => new ObjectOperation().Add(OperationCode.Rollback, (long)taken[^1]),
                _ => Write(offset, length),
            };
            if (step % 4 == 3)
            {
                undone += RunWithAMemberCutOff(operation, random);
            }
            else
            {
                _snapshots.Run(NameOf(0), operation);
            }

            _ = Sums;
        }

        Assert.True(undone > 0);
    }

    private static string NameOf(int number) => $"{VolumeObjects.DataPrefix}{VolumeObjects.IdOf(Volume)}.{number:x16}";

    private static VolumeSum Sum(ulong snapshot, int blocks) => new(Volume, snapshot, 1, blocks * Block);

    private static ObjectOperation Write(long offset, int length)
    {
        var data = new byte[length];
        new Random(length).NextBytes(data);
        return new ObjectOperation().AddData(OperationCode.Write, offset, data);
    }

    private void Run(ObjectOperation operation) => Assert.Equal(ResultCode.Ok, _snapshots.Run(NameOf(0), operation));

    // One member misses the write and another one dies. The first has the shortest log then, so the rest undo it.
    private long RunWithAMemberCutOff(ObjectOperation operation, Random random)
    {
        int[] members = [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];
        random.Shuffle(members.AsSpan(1));
        long before = _cluster.Reached(members[0], RarePath.WriteUndone);
        _cluster.Network.Partition($"host{members[0]}", $"host{members[1]}");
        Task<OperationResult> write = _cluster.Loop.Invoke(async () =>
            await _cluster.Client.ExecuteAsync(
                OsdCluster.Pool,
                NameOf(0),
                operation,
                new OperationContext(_snapshots.Context)
            )
        );
        _cluster.RunFor(0.1);
        _cluster.Crash(members[2]);
        _cluster.RunUntil(() => !_cluster.Monitor.Map.IsUp(new OsdId(members[2])), "it is down");
        _cluster.Network.HealAll();
        _cluster.Loop.Run(() => write, TimeSpan.FromSeconds(60)).Dispose();
        operation.Clear();
        _cluster.Start(members[2]);
        _cluster.WaitClean();
        _cluster.RunFor(1);
        return _cluster.Reached(members[0], RarePath.WriteUndone) - before;
    }
}
