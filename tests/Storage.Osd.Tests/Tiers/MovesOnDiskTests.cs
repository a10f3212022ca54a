using System.Buffers.Binary;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Osd.Tests;

/// <summary>Moves between OSDs on the production store, whose clones do not share what is still in the
/// journal.</summary>
public sealed class MovesOnDiskTests : IDisposable
{
    private const string Name = "object";
    private const int Block = 4096;
    private const int Snapshots = 4;
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(60);
    private readonly DiskStores _stores = new(3);

    public void Dispose() => _stores.Dispose();

    [Fact]
    public void Scattered_blocks_stay_shared_with_clones_on_every_member_and_after_a_crash()
    {
        var cluster = new OsdCluster(_stores.All.Length, openStore: _stores.Create);
        cluster.EditPool(pool => pool with { SnapshotSequence = Snapshots });
        for (int version = 0; version <= Snapshots; version++)
        {
            WriteVersion(cluster, version);
            Checkpoint(cluster);
        }

        string changes = DescribeChanges(cluster);
        long copied = SumOfData(Pool);
        long copies = cluster.AddTier();
        long coded = cluster.AddTier(new StripeLayout(2, 1, 8192));
        ObjectMover mover = cluster.NewMover(20);

        Move(cluster, mover, Pool, coded);
        Assert.Equal(changes, DescribeChanges(cluster));
        Assert.InRange(SumOfData(coded), copied / 2, copied * 2 / 3); // the parity of a lone block is a copy of it
        Move(cluster, mover, coded, copies);
        Assert.Equal(changes, DescribeChanges(cluster));
        Assert.Equal(copied, SumOfData(copies));

        for (int osd = 0; osd < _stores.All.Length; osd++)
        {
            cluster.Crash(osd);
            _stores.All[osd].Abandon();
        }

        for (int osd = 0; osd < _stores.All.Length; osd++)
        {
            _stores.Open(cluster.Loop, osd);
        }

        Assert.Equal(copied, SumOfData(copies));
    }

    private static void WriteVersion(OsdCluster cluster, int version)
    {
        var write = new ObjectOperation();
        for (int block = 0; block <= 40; block += version == 0 ? 4 : 41)
        {
            // The object ends within a block, which is never written again.
            byte[] data = new byte[block == 40 ? 100 : Block];
            new Random(block + version).NextBytes(data);
            write.AddData(OperationCode.Write, (block + (version * 4L)) * Block, data);
        }

        ulong[] snapshots = [.. Enumerable.Range(1, version).Reverse().Select(id => (ulong)id)];
        using OperationResult result = cluster.Execute(Name, write, new(new SnapshotContext(0, snapshots)));
        Assert.Equal(ResultCode.Ok, result.Result);
    }

    private static string DescribeChanges(OsdCluster cluster) =>
        string.Join(
            '\n',
            Enumerable
                .Range(1, Snapshots)
                .Select(since =>
                {
                    byte[] key = new byte[8];
                    BinaryPrimitives.WriteInt64LittleEndian(key, since);
                    ObjectOperation question = new ObjectOperation().Add(OperationCode.ListChanges, 0, 1 << 20, key);
                    using OperationResult result = cluster.Execute(Name, question);
                    List<Client.ObjectExtent> extents = [];
                    result.ExtentsOf(0, extents);
                    Assert.Equal(Snapshots + 1 - since, extents.Count);
                    return string.Join(' ', extents);
                })
        );

    private static void Move(OsdCluster cluster, ObjectMover mover, long from, long to) =>
        Assert.Equal(MoveOutcome.Moved, cluster.Loop.Run(() => mover.MoveAsync(Pool, Name, from, to), s_limit).Outcome);

    private void Checkpoint(OsdCluster cluster) =>
        Array.ForEach(_stores.All, store => cluster.Loop.Run(store.CheckpointAsync, s_limit));

    private long SumOfData(long pool) =>
        _stores.All.Sum(store =>
            store.ListCollections().Where(one => one.Group.Pool == pool).Sum(one => store.GetUse(one).DataBytes)
        );
}
