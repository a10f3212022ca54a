using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore.Memory;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Operations and replicas' writes whose metadata is not in memory wait for it, and nothing else
/// changes.</summary>
public sealed class MissTests
{
    [Theory]
    [InlineData(1, "nothing")]
    [InlineData(2, "pause")]
    [InlineData(3, "pause")]
    [InlineData(4, "crash of a replica")]
    [InlineData(5, "split")]
    public void AppendsThatWaitForMetadataTakeEffectOnceAndInTheOrderOfTheirArrival(int seed, string meanwhile)
    {
        OsdCluster cluster = Start(seed, missShare: 0.4, TimeSpan.FromMilliseconds(20));
        string[] names = ["a", "b", "c"];
        var appends = new List<Task<ResultCode>>();
        for (int i = 0; i < 240; i++)
        {
            (string name, byte value) = (names[i % 3], (byte)(1 + (i / 3)));
            appends.Add(cluster.Loop.Invoke(() => AppendAsync(cluster.Client, name, value)));
            cluster.RunFor(0.002);
            if (meanwhile == "pause" && i % 40 == 10)
            {
                ClusterFlags flags = i % 80 == 10 ? ClusterFlags.Pause : ClusterFlags.None;
                cluster.Monitor.ChangeNow(increment => increment.Flags = flags);
            }
            else if (meanwhile == "split" && i == 100)
            {
                cluster.Split(4);
            }
            else if (meanwhile == "crash of a replica" && i == 100)
            {
                int replica = cluster.Monitor.Map.Locate(cluster.Group).Acting[1].Value;
                cluster.Crash(replica);
                cluster.Start(replica);
            }
        }

        cluster.RunUntil(() => appends.TrueForAll(append => append.IsCompleted), "all appends");
        Assert.All(appends, append => Assert.Equal(ResultCode.Ok, append.Result));
        cluster.WaitClean();
        foreach (string name in names)
        {
            Assert.Equal(Enumerable.Range(1, 80).Select(i => (byte)i), cluster.Read(name));
            cluster.AssertCopiesEqual(cluster.GroupOf(name), [name]);
        }

        Assert.True(Reached(cluster, RarePath.OperationWaitedForFetch) > 0);
        Assert.True(Reached(cluster, RarePath.MessageWaitedForFetch) > 0);
    }

    [Fact]
    public void ReadsOfOtherObjectsAreAnsweredWhileOneWaits()
    {
        OsdCluster cluster = Start(1, missShare: 0.1, TimeSpan.FromMilliseconds(200));
        long before = Reached(cluster, RarePath.OperationWaitedForFetch);
        Task<ResultCode>[] reads =
        [
            .. Enumerable.Range(0, 100).Select(i => cluster.Loop.Invoke(() => StatAsync(cluster.Client, $"o{i}"))),
        ];

        cluster.RunFor(0.1);
        long waiting = Reached(cluster, RarePath.OperationWaitedForFetch) - before;
        Assert.InRange(waiting, 1, 30);
        Assert.Equal(100 - waiting, reads.Count(read => read.IsCompleted));
        cluster.RunUntil(() => Array.TrueForAll(reads, read => read.IsCompleted), "the reads that waited");
    }

    [Fact]
    public void AWriteEndsEvenIfNothingStaysInTheCache()
    {
        OsdCluster cluster = Start(1, missShare: 1, TimeSpan.FromMilliseconds(1));
        Assert.Equal(ResultCode.Ok, cluster.Write("a", [1, 2, 3]));
        Assert.Equal([1, 2, 3], cluster.Read("a"));
        cluster.AssertCopiesEqual(cluster.Group, ["a"]);
    }

    [Fact]
    public void ThePrimaryKeepsItsLeaseWhileAReplicaWaitsForMetadata()
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        int replica = cluster.Monitor.Map.Locate(cluster.Group).Acting[1].Value;
        TimeSpan slow = TimeSpan.FromSeconds(2);
        cluster.StoreOptions = _ => new MemoryStoreOptions
        {
            MissShare = 1,
            ReadLatencyMin = slow,
            ReadLatencyMax = slow,
        };
        cluster.Crash(replica);
        cluster.Start(replica);
        cluster.RunFor(20);
        cluster.WaitClean(300);

        Task<ResultCode> write = cluster.Loop.Invoke(() => AppendAsync(cluster.Client, "slow", 1));
        cluster.RunFor(6);
        Task<ResultCode> read = cluster.Loop.Invoke(() => StatAsync(cluster.Client, "other"));
        cluster.RunFor(0.1);
        Assert.False(write.IsCompleted);
        Assert.True(read.IsCompleted);
        cluster.RunUntil(() => write.IsCompleted, "the write");
    }

    private static OsdCluster Start(int seed, double missShare, TimeSpan latency)
    {
        var cluster = new OsdCluster(3, seed: seed)
        {
            StoreOptions = _ => new MemoryStoreOptions
            {
                MissShare = missShare,
                ReadLatencyMin = latency * 0.6,
                ReadLatencyMax = latency,
            },
        };
        for (int osd = 0; osd < 3; osd++)
        {
            cluster.Crash(osd);
            cluster.Start(osd);
        }

        cluster.RunFor(20);
        cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, cluster.Write("first", [1]));
        return cluster;
    }

    private static long Reached(OsdCluster cluster, RarePath path) =>
        Enumerable.Range(0, 3).Sum(osd => cluster.Reached(osd, path));

    private static async Task<ResultCode> StatAsync(ObjectClient client, string name)
    {
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.Stat);
        using OperationResult result = await client.ExecuteAsync(OsdCluster.Pool, name, operation, default);
        return result.Result;
    }

    private static async Task<ResultCode> AppendAsync(ObjectClient client, string name, byte value)
    {
        ObjectOperation operation = new ObjectOperation().AddData(OperationCode.Append, 0, [value]);
        using OperationResult result = await client.ExecuteAsync(OsdCluster.Pool, name, operation, default);
        operation.Clear();
        return result.Result;
    }
}
