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
        RestartAReplicaWithSlowMisses(cluster);

        Task<ResultCode> write = cluster.Loop.Invoke(() => AppendAsync(cluster.Client, "slow", 1));
        cluster.RunFor(6);
        Task<ResultCode> read = cluster.Loop.Invoke(() => StatAsync(cluster.Client, "other"));
        cluster.RunFor(0.1);
        Assert.False(write.IsCompleted);
        Assert.True(read.IsCompleted);
        cluster.RunUntil(() => write.IsCompleted, "the write");
    }

    [Fact]
    public void TooManyWaitingMessagesAreHandledAtOnceAndCostNoConnection()
    {
        var cluster = new OsdCluster(3, configure: options => options with { FetchingMessageBytes = 16 << 10 });
        RestartAReplicaWithSlowMisses(cluster);

        string[] names = [.. Enumerable.Range(0, 10).Select(i => $"o{i}")];
        byte[] data = [.. Enumerable.Repeat((byte)7, 4096)];
        Task<ResultCode>[] writes =
        [
            .. names.Select(name => cluster.Loop.Invoke(() => OsdCluster.WriteAsync(cluster.Client, name, data))),
        ];
        cluster.RunFor(0.1);
        Assert.Equal([.. Enumerable.Repeat(true, 8), false, false], writes.Select(write => write.IsCompleted));
        cluster.RunUntil(() => Array.TrueForAll(writes, write => write.IsCompleted), "the writes that wait");
        Assert.All(writes, write => Assert.Equal(ResultCode.Ok, write.Result));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void WritesThatWaitForACloneAndThenForMetadataKeepTheirOrder(int seed)
    {
        OsdCluster cluster = Start(seed, missShare: 0.1, TimeSpan.FromMilliseconds(1));
        var snapshots = new SnapshotKit(cluster);
        int replica = cluster.Monitor.Map.Locate(cluster.Group).Acting[1].Value;
        cluster.Crash(replica);
        snapshots.Write("a", "one");
        ulong snapshot = snapshots.Take();
        snapshots.Write("a", "two");

        // The replica lacks the clone until the first of the writes asks for it; its slow link lets all of them queue.
        cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.NoRecover);
        cluster.Start(replica);
        cluster.RunFor(10);
        cluster.Network.SlowDown($"host{cluster.Primary(cluster.Group)}", $"host{replica}", TimeSpan.FromSeconds(0.3));
        Task<PgVersion>[] writes = [.. Enumerable.Range(0, 30).Select(_ => cluster.Loop.Invoke(RollBackAsync))];
        cluster.RunUntil(() => Array.TrueForAll(writes, write => write.IsCompleted), "all writes");
        PgVersion[] versions = [.. writes.Select(write => write.Result)];
        Assert.Equal(versions.Distinct().Order(), versions);

        async Task<PgVersion> RollBackAsync()
        {
            ObjectOperation operation = new ObjectOperation().Add(OperationCode.Rollback, (long)snapshot);
            var context = new OperationContext(snapshots.Context);
            using OperationResult result = await cluster.Client.ExecuteAsync(OsdCluster.Pool, "a", operation, context);
            Assert.Equal(ResultCode.Ok, result.Result);
            return result.Version;
        }
    }

    [Fact]
    public void ReadsOfOneObjectAtANearCopyAreAnsweredInTheOrderOfTheirArrival()
    {
        OsdCluster cluster = Start(1, missShare: 0.3, TimeSpan.FromMilliseconds(5), spread: 0);
        cluster.Monitor.ChangeNow(increment =>
        {
            // The primary is one site, and all others are the client's.
            increment.Configuration[Stretch.Section + "sites"] = $"default,osd.{cluster.Primary(cluster.Group)}";
            increment.Configuration[Stretch.StateKey] = nameof(StretchState.Both);
        });
        ObjectClient near = cluster.NewClient(8, location: "default");
        var answered = new List<int>();
        for (int i = 0; i < 3; i++)
        {
            cluster.Loop.Run(() => OsdCluster.ReadAsync(near, "first"), TimeSpan.FromSeconds(60)); // connects
            cluster.RunFor(2);
        }

        long before = Reached(cluster, RarePath.DirectRead);
        Task<int>[] reads = [.. Enumerable.Range(0, 30).Select(i => cluster.Loop.Invoke(() => ReadAsync(i)))];
        cluster.RunUntil(() => Array.TrueForAll(reads, read => read.IsCompleted), "all reads");
        Assert.Equal(30, Reached(cluster, RarePath.DirectRead) - before);
        Assert.Equal(Enumerable.Range(0, 30), answered);

        async Task<int> ReadAsync(int number)
        {
            await OsdCluster.ReadAsync(near, "first");
            answered.Add(number);
            return number;
        }
    }

    private static void RestartAReplicaWithSlowMisses(OsdCluster cluster)
    {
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
    }

    private static OsdCluster Start(int seed, double missShare, TimeSpan latency, double spread = 0.4)
    {
        var cluster = new OsdCluster(3, seed: seed)
        {
            StoreOptions = _ => new MemoryStoreOptions
            {
                MissShare = missShare,
                ReadLatencyMin = latency * (1 - spread),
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
