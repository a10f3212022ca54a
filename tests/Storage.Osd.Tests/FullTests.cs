using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore.Memory;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>What goes on when a disk is full or a pool at its quota, and what does not.</summary>
public sealed class FullTests
{
    private const int Size = 60_000; // 15 blocks

    private static readonly StripeLayout s_code = new(2, 1, StripeLayout.BlockBytes);

    [Fact]
    public void AnOsdSaysThatItIsFullWhenItRefusesAndWhatFitsUntilThen()
    {
        (OsdCluster cluster, int member) = Make();
        long room = cluster.Monitor.Statistics[new OsdId(member)].RoomBytes!.Value;
        int written = Fill(cluster);
        Assert.InRange(written * 15L * 4096, room - 1, room + (15 * 4096));
        cluster.RunFor(1);
        Assert.Equal(0, cluster.Monitor.Statistics[new OsdId(member)].RoomBytes);
        PgStatistics group = cluster.Monitor.Statistics[new OsdId(cluster.Primary(cluster.Group))].Groups.Single();
        Assert.Equal((written, written * 15L * 4096), (group.Objects, group.Bytes));
        Assert.Equal([(OsdCluster.Pool, written * 15L * 4096)], cluster.Monitor.Statistics[new OsdId(member)].Pools);

        // It takes more once there is room for some time, not after each deletion.
        Assert.Equal(ResultCode.Ok, Run(cluster, "object0", new ObjectOperation().Add(OperationCode.Remove)));
        cluster.RunFor(3);
        Assert.True(cluster.Monitor.Statistics[new OsdId(member)].RoomBytes > 0);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void WhatIsThereIsWrittenOverInPlaceOnAFullCluster(bool isCoded)
    {
        (OsdCluster cluster, _) = Make(isCoded);
        var snapshots = new SnapshotKit(cluster);
        Assert.Equal(
            ResultCode.Ok,
            Run(cluster, "object0", new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "x", "12"u8))
        );
        Fill(cluster);
        for (int i = 0; i < 50 && Write(cluster, $"rest{i}", 0, 8192) == ResultCode.Ok; i++)
        {
            cluster.RunFor(1);
        }

        Assert.Equal(ResultCode.Ok, Write(cluster, "object1", 0, Size));
        Assert.Equal(ResultCode.Ok, Write(cluster, "object1", 4096, 100));
        Assert.Equal(ResultCode.NoSpace, Write(cluster, "object1", 15 * 4096, 100));
        Assert.Equal(ResultCode.NoSpace, Run(cluster, "new", new ObjectOperation().Add(OperationCode.Create)));
        Assert.Equal(
            ResultCode.Ok,
            Run(cluster, "object0", new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "x", "34"u8))
        );
        Assert.Equal(
            ResultCode.NoSpace,
            Run(cluster, "object0", new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "x", "345"u8))
        );

        // What was discarded is a hole; what a snapshot keeps is not written over.
        Assert.Equal(ResultCode.Ok, Run(cluster, "object1", new ObjectOperation().Add(OperationCode.Zero, 0, 4096)));
        Assert.Equal(ResultCode.NoSpace, Write(cluster, "object1", 0, 100));
        snapshots.Take();
        Assert.Equal(
            ResultCode.NoSpace,
            snapshots.Run("object2", new ObjectOperation().AddData(OperationCode.Write, 0, new byte[100]))
        );
        Assert.Equal(ResultCode.Ok, snapshots.Run("object2", new ObjectOperation().Add(OperationCode.Remove)));
        cluster.AssertCopiesEqual(cluster.Group, isCoded ? ["new"] : ["object0", "object1", "object2", "new"]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void APoolAtItsQuotaIsWrittenOverAndEmptied(bool isCoded)
    {
        var cluster = new OsdCluster(3, layout: isCoded ? s_code : null);
        cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, Write(cluster, "a", 0, Size));
        cluster.EditPool(pool => pool with { IsFull = true });
        cluster.RunFor(1);
        Assert.Equal(ResultCode.Ok, Write(cluster, "a", 0, Size));
        Assert.Equal(ResultCode.NoSpace, Write(cluster, "a", 0, Size + 4096));
        Assert.Equal(ResultCode.NoSpace, Write(cluster, "b", 0, 1));
        Assert.Equal(
            ResultCode.NoSpace,
            Run(cluster, "a", new ObjectOperation().Add(OperationCode.SetOmap, key: "k"u8, value: "v"u8))
        );
        Assert.Equal(
            ResultCode.Ok,
            Run(
                cluster,
                "a",
                new ObjectOperation().Add(OperationCode.SetOmap, key: "k"u8, value: "v"u8),
                evenIfFull: true
            )
        );
        Assert.Equal(ResultCode.Ok, Run(cluster, "a", new ObjectOperation().Add(OperationCode.Remove)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AtItsQuotaAPoolTakesWritesOverWhatSnapshotsKeep(bool isCoded)
    {
        var cluster = new OsdCluster(3, layout: isCoded ? s_code : null);
        cluster.WaitClean();
        var snapshots = new SnapshotKit(cluster);
        snapshots.Write("journal", new string('a', Size));
        ulong snapshot = snapshots.Take();
        snapshots.Change(pool => pool with { IsFull = true });

        Assert.Equal([ResultCode.Ok, ResultCode.Ok, ResultCode.NoSpace], [Put(0), Put(8191), Put((15 * 4096) - 1)]);
        Assert.Equal(new string('a', Size), snapshots.Read("journal", snapshot));

        ResultCode Put(long offset) =>
            snapshots.Run("journal", new ObjectOperation().AddData(OperationCode.Write, offset, "bb"u8.ToArray()));
    }

    [Fact]
    public void AConversionTakesNothingAwayFromWhatAFullClusterDoes()
    {
        (OsdCluster cluster, _) = Make(isCoded: true);
        cluster.AddTier();
        cluster.WaitClean();
        cluster.EditTiers(tiering =>
            tiering with
            {
                Tiers = [tiering.Tiers[0] with { IsDraining = true }, tiering.Tiers[1]],
            }
        );
        cluster.RunFor(1);
        Fill(cluster);
        Write(cluster, "object1", Size, Size); // takes the room that was too little for a new object
        cluster.RunFor(2);

        var note = new ObjectOperation().Add(OperationCode.SetOmap, key: "k"u8, value: "v"u8);
        var guarded = new ObjectOperation().Add(OperationCode.AssertExists).Add(OperationCode.Remove);
        Assert.Equal(ResultCode.NoSpace, Run(cluster, "presence", note));
        Assert.Equal(ResultCode.Ok, Run(cluster, "presence", note, evenIfFull: true));
        Assert.Equal(ResultCode.NotFound, Run(cluster, "header", guarded));
        Assert.Equal(ResultCode.Ok, Run(cluster, "object0", guarded));
    }

    [Fact]
    public void AMoveStopsAtTheLimitForBackgroundWorkUnlessAClientWaits()
    {
        var cluster = new OsdCluster(3);
        long tier = cluster.AddTier();
        cluster.WaitClean();
        var snapshots = new SnapshotKit(cluster);
        for (char letter = 'a'; letter < 'k'; letter++)
        {
            snapshots.Take();
            snapshots.Write("history", new string(letter, Size));
        }

        // The live object fits below the limit, and the last of its clones do not.
        cluster.Disk(1).CapacityBytes = (long)(cluster.Disk(1).UsedBytes * 2 / 0.93);
        ObjectMover mover = cluster.NewMover(20);
        Assert.Equal(MoveOutcome.Refused, Move(MoveReason.Ordered));
        Assert.Equal([OsdCluster.Pool], cluster.TiersWith("history"));
        Assert.Equal(MoveOutcome.Moved, Move(MoveReason.Urgent));

        MoveOutcome Move(MoveReason reason)
        {
            cluster.RunFor(3);
            return cluster
                .Loop.Run(
                    () => mover.MoveAsync(OsdCluster.Pool, "history", OsdCluster.Pool, tier, new MoveClaim(reason)),
                    TimeSpan.FromSeconds(60)
                )
                .Outcome;
        }
    }

    [Fact]
    public void WritesThatPassThePrimarysShardByDoNotUseUpAnotherMembersReserve()
    {
        (OsdCluster cluster, int member) = Make(isCoded: true);

        // The primary has shard 0, and the second block of an object lies in shard 1.
        int written = 0;
        while (written < 2000 && Write(cluster, $"object{written}", 4096, 4096) == ResultCode.Ok)
        {
            written++;
        }

        Assert.InRange((double)cluster.Disk(member).UsedBytes / cluster.Disk(member).CapacityBytes, 0.9, 0.96);
    }

    [Fact]
    public void DeletionsAndTheirNotesGoOnAndSmallDataUntilTheReserveIsGone()
    {
        (OsdCluster cluster, int member) = Make();
        int written = Fill(cluster);
        var note = new ObjectOperation()
            .Add(OperationCode.RemoveOmap, key: "o:key"u8)
            .Add(OperationCode.SetOmap, key: "g:key"u8, value: new byte[500]);
        Assert.Equal(ResultCode.NoSpace, Run(cluster, "index", note));
        Assert.Equal(ResultCode.Ok, Run(cluster, "index", note, evenIfFull: true));

        // 2 % of the disk are for such data; after that nothing comes to it any more, and all the rest goes on.
        int more = 0;
        while (
            more < 100
            && Run(
                cluster,
                $"more{more}",
                new ObjectOperation().AddData(OperationCode.Write, 0, new byte[4096]),
                evenIfFull: true
            ) == ResultCode.Ok
        )
        {
            more++;
        }

        long capacity = cluster.Disk(member).CapacityBytes;
        Assert.InRange(more * 4096L, (capacity / 50) - (15 * 4096) - 4096, capacity / 50);
        Assert.True(cluster.Disk(member).UsedBytes < capacity * 0.97);
        Assert.Equal(
            ResultCode.Ok,
            Run(
                cluster,
                "index",
                new ObjectOperation().Add(OperationCode.SetOmap, key: "g:other"u8, value: new byte[500]),
                evenIfFull: true
            )
        );
        for (int i = 0; i < written; i++)
        {
            Assert.Equal(ResultCode.Ok, Run(cluster, $"object{i}", new ObjectOperation().Add(OperationCode.Remove)));
        }
    }

    // Where metadata lies others write too. With no room there, not even a removal could be written down: so the last
    // of it is for removals.
    [Fact]
    public void WithoutRoomForMetadataOnlyRemovalsGoOn()
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, Write(cluster, "a", 0, Size));
        int member = cluster.Monitor.Map.Locate(cluster.Group).Acting[2].Value;
        ObjectOperation note = new ObjectOperation().Add(OperationCode.SetOmap, key: "k"u8, value: "v"u8);
        cluster.Disk(member).MetadataRoomBytes = 500L << 20;
        cluster.RunFor(13); // these monitors do not let it step aside
        OsdStatistics statistics = cluster.Monitor.Statistics[new OsdId(member)];
        Assert.Equal((0L, true), (statistics.RoomBytes, statistics.LacksMetadataRoom));
        Assert.Equal(ResultCode.NoSpace, Write(cluster, "b", 0, 10));
        Assert.Equal(ResultCode.Ok, Write(cluster, "a", 0, Size));
        Assert.Equal(ResultCode.Ok, Run(cluster, "index", note, evenIfFull: true));
        cluster.Disk(member).MetadataRoomBytes = 100L << 20;
        cluster.RunFor(3);
        Assert.Equal(ResultCode.NoSpace, Run(cluster, "other", note, evenIfFull: true));
        Assert.Equal(ResultCode.Ok, Run(cluster, "a", new ObjectOperation().Add(OperationCode.Remove)));
    }

    // A disk writes to new space first: what is written over is free only after its next checkpoint.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AnOverwriteWaitsForTheRoomOfWhatWasWrittenOverBefore(bool isCoded)
    {
        (OsdCluster cluster, _) = Make(isCoded, freedAfter: 0.4);
        int written = Fill(cluster);
        cluster.RunFor(2);

        // Shards overwrite one reserve for each ping, and the reserve of these small disks holds three objects.
        written = isCoded ? 40 : written;
        Task<ResultCode>[] all = cluster.Loop.Invoke(() =>
            Enumerable
                .Range(0, written)
                .Select(i => OsdCluster.WriteAsync(cluster.Client, $"object{i}", new byte[Size]))
                .ToArray()
        );
        cluster.RunUntil(() => all.All(write => write.IsCompleted), "all are written over", 60);
        Assert.All(all, write =>
            Assert.Equal(
                ResultCode.Ok,
                write.IsCompletedSuccessfully
                    ? cluster.Loop.Run(() => write, TimeSpan.FromSeconds(1))
                    : ResultCode.IoError
            )
        );
        cluster.WaitClean();
        cluster.AssertCopiesEqual(cluster.Group, Enumerable.Range(0, isCoded ? 0 : written).Select(i => $"object{i}"));
    }

    private static (OsdCluster Cluster, int Member) Make(bool isCoded = false, double freedAfter = 0)
    {
        var cluster = new OsdCluster(3, layout: isCoded ? s_code : null);
        cluster.WaitClean();
        int member = cluster.Monitor.Map.Locate(cluster.Group).Acting[1].Value;
        if (freedAfter > 0)
        {
            cluster.StoreOptions = _ => new MemoryStoreOptions { FreedAfter = TimeSpan.FromSeconds(freedAfter) };
            for (int osd = 0; osd < 3; osd++)
            {
                cluster.Crash(osd);
                cluster.Start(osd);
                cluster.WaitClean();
            }
        }

        for (int osd = 0; osd < 3; osd++)
        {
            cluster.Disk(osd).CapacityBytes = osd == member ? 4 << 20 : 5 << 20;
        }

        cluster.RunFor(3);
        return (cluster, member);
    }

    private static int Fill(OsdCluster cluster)
    {
        int written = 0;
        while (Write(cluster, $"object{written}", 0, Size) == ResultCode.Ok)
        {
            written++;
            Assert.True(written < 200);
        }

        cluster.RunFor(1);
        return written;
    }

    private static ResultCode Write(OsdCluster cluster, string name, long offset, int length) =>
        cluster.Write(name, new byte[length], offset);

    private static ResultCode Run(
        OsdCluster cluster,
        string name,
        ObjectOperation operation,
        bool evenIfFull = false
    ) =>
        cluster.Loop.Run(
            async () =>
            {
                using OperationResult result = await cluster.Client.ExecuteAsync(
                    OsdCluster.Pool,
                    name,
                    operation,
                    new OperationContext(EvenIfFull: evenIfFull)
                );
                return result.Result;
            },
            TimeSpan.FromSeconds(60)
        );
}
