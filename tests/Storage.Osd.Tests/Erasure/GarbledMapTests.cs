using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Clients and recovery meet a shard whose block map is garbled, before any scrub has found it.</summary>
public sealed class GarbledMapTests
{
    private const int Block = 4096;
    private static readonly string s_name = TierWorld.NameOf(0);

    [Theory]
    [InlineData("read", false)]
    [InlineData("write", false)]
    [InlineData("write", true)]
    [InlineData("read the snapshot", true)]
    [InlineData("roll back", true)]
    [InlineData("list changes", true)]
    public void The_other_shards_answer_for_it(string work, bool isOfClone)
    {
        for (int member = 0; member < 3; member++)
        {
            var cluster = new OsdCluster(3, layout: new StripeLayout(2, 1, 2 * Block));
            cluster.WaitClean();
            byte[] old = new byte[9 * Block];
            new Random(member).NextBytes(old);
            byte[] live = [.. old[Block..(2 * Block)], .. old[Block..]];
            Assert.Equal(ResultCode.Ok, cluster.Write(s_name, old));
            cluster.EditPool(pool => pool with { SnapshotSequence = 1 });
            var after = new OperationContext(new SnapshotContext(0, [1]));
            Run(new ObjectOperation().AddData(OperationCode.Write, 0, live.AsSpan(0, Block)), after).Dispose();
            cluster.RunFor(1);
            Garble(cluster, member, Placement.ObjectOf(s_name).WithSnapshot(isOfClone ? 1 : ObjectId.NoSnapshot));

            if (work == "write")
            {
                Run(new ObjectOperation().AddData(OperationCode.Append, 0, old), after).Dispose();
                live = [.. live, .. old];
            }
            else if (work == "roll back")
            {
                Run(new ObjectOperation().Add(OperationCode.Rollback, 1), after).Dispose();
                live = old;
                IObjectStore primary = cluster.Store(cluster.Primary(cluster.Group));
                Assert.False(
                    BlockMap.IsGarbled(primary, new(cluster.Group), Placement.ObjectOf(s_name).WithSnapshot(1))
                );
            }
            else if (work == "read the snapshot")
            {
                using OperationResult read = Run(
                    new ObjectOperation().Add(OperationCode.Read, 0, old.Length),
                    new OperationContext(ReadSnapshot: 1)
                );
                Assert.Equal(old, read.DataOf(0).Span.ToArray());
            }
            else if (work == "list changes")
            {
                using OperationResult listed = Run(
                    new ObjectOperation().Add(OperationCode.ListChanges, 0, old.Length, BitConverter.GetBytes(1UL)),
                    default
                );
                var changes = new List<Client.ObjectExtent>();
                listed.ExtentsOf(0, changes);
                Assert.Equal(0, changes[0].Offset);
            }

            Assert.Equal(live, cluster.Read(s_name));
            cluster.WaitGroupsClean();

            OperationResult Run(ObjectOperation operation, OperationContext context)
            {
                OperationResult result = cluster.Execute(s_name, operation, context);
                Assert.Equal(ResultCode.Ok, result.Result);
                return result;
            }
        }
    }

    [Theory]
    [InlineData(0, 1, false)]
    [InlineData(0, 2, true)]
    [InlineData(0, 3, false)]
    [InlineData(2, 0, false)]
    [InlineData(3, 0, true)]
    public void A_new_disk_is_filled_all_the_same(int replaced, int garbled, bool isOfClone)
    {
        var cluster = new OsdCluster(4, layout: new StripeLayout(2, 2, 2 * Block));
        cluster.WaitClean();
        var snapshots = new SnapshotKit(cluster);
        string text = string.Join(' ', Enumerable.Range(0, 8000));
        snapshots.Write(s_name, text);
        ulong snapshot = snapshots.Take();
        Assert.Equal(
            ResultCode.Ok,
            snapshots.Run(s_name, new ObjectOperation().AddData(OperationCode.Write, 0, "x"u8))
        );
        int[] members = Array.ConvertAll(cluster.Monitor.Map.Locate(cluster.Group).Acting, osd => osd.Value);
        cluster.Crash(members[replaced]);
        cluster.RunFor(10);
        Garble(
            cluster,
            members[garbled],
            Placement.ObjectOf(s_name).WithSnapshot(isOfClone ? snapshot : ObjectId.NoSnapshot)
        );
        cluster.ReplaceDisk(members[replaced]);
        cluster.Start(members[replaced]);
        cluster.WaitClean();

        // The two shards that were never touched are not needed for the answer.
        ScrubTests.Scrub(cluster, deep: true, repair: true);
        cluster.WaitClean();
        Array.ForEach([.. members.Except([members[replaced], members[garbled]])], cluster.Crash);
        Assert.Equal((text, "x" + text[1..]), (snapshots.Read(s_name, snapshot), snapshots.Read(s_name)));
    }

    private static void Garble(OsdCluster cluster, int osd, ObjectId id)
    {
        var collection = new CollectionId(cluster.Group);
        Assert.True(
            cluster.Store(osd).TryGetAttribute(collection, id, BlockMap.Attribute, out ReadOnlyMemory<byte> map)
        );
        var transaction = new Transaction();
        transaction.SetAttribute(collection, id, BlockMap.Attribute, map.Span[..7]);
        cluster.Store(osd).Submit(transaction, null, 0);
    }
}
