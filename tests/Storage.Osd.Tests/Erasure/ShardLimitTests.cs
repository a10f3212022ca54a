using System.Diagnostics;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Operations at their limits in an erasure-coded pool, and what they cost an OSD.</summary>
public sealed class ShardLimitTests
{
    private const int Block = StripeLayout.BlockBytes;
    private const string Name = "object";

    [Theory]
    [InlineData(2)]
    [InlineData(16)]
    public void TheLongestWriteAndReadMayBeginAnywhereAndNeedDecoding(int k)
    {
        OsdCluster cluster = Make(new StripeLayout(k, 1));
        byte[] content = Bytes(BufferPool.LargestBuffer - (2 * Block));
        long offset = StripeLayout.LargestObjectBytes - content.Length - 77;
        Assert.Equal(ResultCode.Ok, cluster.Write(Name, content, offset));
        cluster.Crash(Acting(cluster)[1]);
        using OperationResult read = Run(cluster, new ObjectOperation().Add(OperationCode.Read, offset, long.MaxValue));
        Assert.True(read.DataOf(0).Span.SequenceEqual(content));
    }

    [Theory]
    [InlineData(OperationCode.Zero)]
    [InlineData(OperationCode.Truncate)]
    public void AnObjectOfScatteredBlocksIsEmptiedAtOnce(OperationCode code)
    {
        // Each step carries the name, so a long one lets few blocks stand for many.
        string name = new('n', 900);
        OsdCluster cluster = Make(new StripeLayout(2, 1, Block));
        var kit = new SnapshotKit(cluster);
        for (int first = 0; first < 400; first += 100)
        {
            var write = new ObjectOperation();
            for (int i = first; i < first + 100; i++)
            {
                write.AddData(OperationCode.Write, i * 4L * Block, [1]);
            }

            Assert.Equal(ResultCode.Ok, kit.Run(name, write));
        }

        Assert.Equal(ResultCode.Ok, kit.Run(name, new ObjectOperation().Add(code, 1, long.MaxValue)));
        Assert.Equal([1], cluster.Read(name)!.Where(one => one != 0));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AReadOfManyStepsHasFewOfThemUnderWay(bool losesMember)
    {
        OsdCluster cluster = Make(new StripeLayout(2, 1, Block));
        byte[] content = Bytes(8 * Block);
        Assert.Equal(ResultCode.Ok, cluster.Write(Name, content));
        var read = new ObjectOperation();
        for (int i = 0; i < 1000; i++)
        {
            read.Add(OperationCode.Read, i * 31, 2);
        }

        // A write that follows must not show in the later steps.
        int[] acting = Acting(cluster);
        cluster.Network.Partition([$"host{acting[0]}"], acting[1..].Select(osd => $"host{osd}"));
        Task<OperationResult> reading = cluster.Loop.Invoke(() => StartAsync(cluster, read));
        Task write = cluster.Loop.Invoke(() => OsdCluster.WriteAsync(cluster.Client, Name, new byte[content.Length]));
        cluster.RunFor(0.05);
        Assert.InRange(Counters(cluster).ShardReads, 1, 200);

        if (losesMember)
        {
            cluster.Crash(acting[1]);
            cluster.RunUntil(() => Acting(cluster).Length == 2, "the member is down");
        }

        cluster.Network.HealAll();
        cluster.RunUntil(() => reading.IsCompleted && write.IsCompleted, "both operations");
        using OperationResult result = cluster.Loop.Run(() => reading, TimeSpan.FromSeconds(1));

        // For a new interval the client sends both again, and the first sending of the write may go ahead.
        content = losesMember && result.DataOf(0).Span[0] == 0 ? new byte[content.Length] : content;
        for (int i = 0; i < 1000; i++)
        {
            Assert.Equal(content.AsSpan(i * 31, 2), result.DataOf(i).Span);
        }
    }

    [Fact]
    public void ListingsOfLongSparseObjectsTakeLittleTime()
    {
        OsdCluster cluster = Make(new StripeLayout(2, 1));
        for (int i = 0; i < 64; i++)
        {
            Assert.Equal(
                ResultCode.Ok,
                cluster.Write(i == 0 ? Name : $"o{i}", [1], StripeLayout.LargestObjectBytes - 1)
            );
        }

        // Block by block, these take several seconds each time. A busy machine holds up only some of the turns.
        Assert.Contains(Enumerable.Range(0, 10), _ => ListSparseObjects(cluster).TotalSeconds <= 1);
    }

    private static TimeSpan ListSparseObjects(OsdCluster cluster)
    {
        var cursor = new WireWriter();
        ObjectId.FirstAt(0).Encode(cursor);
        (var stored, var extents) = (new ObjectOperation(), new ObjectOperation());
        for (int i = 0; i < OperationLimits.MostListingCost; i++)
        {
            extents.Add(OperationCode.ListExtents, 0, long.MaxValue);
            if (i % 16 == 0)
            {
                stored.Add(
                    OperationCode.ListStored,
                    OperationStep.MeasuresStored | uint.MaxValue,
                    256,
                    cursor.ToArray()
                );
            }
        }

        var clock = Stopwatch.StartNew();
        using OperationResult first = Run(cluster, stored);
        using OperationResult second = Run(cluster, extents);
        TimeSpan took = clock.Elapsed;
        Assert.Equal(64, BitConverter.ToInt32(first.InlineOf(63)));
        List<Client.ObjectExtent> found = [];
        second.ExtentsOf(1023, found);
        Assert.Equal([new(StripeLayout.LargestObjectBytes - Block, Block)], found);
        return took;
    }

    [Theory]
    [InlineData(1, 1, 3)]
    [InlineData(7, 0, 1)]
    public void ARowIsUpdatedInTheWayThatReadsLess(int blocks, int deltas, int reads)
    {
        OsdCluster cluster = Make(new StripeLayout(8, 2, Block));
        Assert.Equal(ResultCode.Ok, cluster.Write(Name, Bytes(8 * Block)));
        Assert.Equal(ResultCode.Ok, cluster.Write(Name, Bytes(blocks * Block), Block));
        Assert.Equal((deltas, reads), (Counters(cluster).DeltaRows, Counters(cluster).ShardReads));
    }

    [Fact]
    public void OldBlocksAreNotKeptForWritesThatWereRefused()
    {
        OsdCluster cluster = Make(new StripeLayout(2, 1, Block));
        Assert.Equal(ResultCode.Ok, cluster.Write(Name, Bytes(8 * Block)));
        ObjectOperation Patch() => new ObjectOperation().AddData(OperationCode.Write, 5, [1]);
        Task[] all = cluster.Loop.Invoke(() =>
            Enumerable
                .Range(0, 20)
                .Select(i => RunAndForgetAsync(cluster, i == 0 ? Patch() : Patch().Add(OperationCode.AssertMissing)))
                .ToArray()
        );
        cluster.RunUntil(() => Array.TrueForAll(all, task => task.IsCompleted), "all operations");
        for (int i = 0; i < 3; i++)
        {
            cluster.RunFor(0.5);
            long before = Counters(cluster).ShardReads;
            Run(cluster, Patch()).Dispose();
            Assert.True(Counters(cluster).ShardReads > before);
        }
    }

    private static OsdCluster Make(StripeLayout layout)
    {
        var cluster = new OsdCluster(layout.Shards, layout: layout);
        cluster.WaitClean();
        return cluster;
    }

    private static int[] Acting(OsdCluster cluster) =>
        [.. cluster.Monitor.Map.Locate(cluster.Group).Acting.Select(osd => osd.Value)];

    private static OsdCounters Counters(OsdCluster cluster) => cluster.Daemon(Acting(cluster)[0]).Host.Counters;

    private static Task<OperationResult> StartAsync(OsdCluster cluster, ObjectOperation operation) =>
        cluster.Client.ExecuteAsync(OsdCluster.Pool, Name, operation).AsTask();

    private static async Task RunAndForgetAsync(OsdCluster cluster, ObjectOperation operation)
    {
        (await StartAsync(cluster, operation)).Dispose();
        operation.Clear();
    }

    private static OperationResult Run(OsdCluster cluster, ObjectOperation operation)
    {
        OperationResult result = cluster.Loop.Run(() => StartAsync(cluster, operation), TimeSpan.FromSeconds(60));
        operation.Clear();
        Assert.Equal(ResultCode.Ok, result.Result);
        return result;
    }

    private static byte[] Bytes(int length)
    {
        byte[] bytes = new byte[length];
        new Random(length).NextBytes(bytes);
        return bytes;
    }
}
